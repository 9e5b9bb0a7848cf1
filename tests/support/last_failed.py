"""Keeps ``--lf`` complete when several calls of pytest run at once: each would overwrite the list of the others."""

from collections.abc import Generator

import pytest

KEY = "cache/lastfailed"
_AT_START = pytest.StashKey[set[str]]()


def pytest_sessionstart(session: pytest.Session) -> None:
    """Note which tests had failed before this run."""
    session.stash[_AT_START] = _saved(session.config)


@pytest.hookimpl(wrapper=True)
def pytest_sessionfinish(session: pytest.Session) -> Generator[None, None, None]:
    """Let pytest save its list, then apply only this run's changes to the list that it has replaced."""
    replaced = _saved(session.config)
    yield
    before, own = session.stash[_AT_START], _saved(session.config)
    if (merged := (replaced - (before - own)) | (own - before)) != own:
        session.config.cache.set(KEY, dict.fromkeys(sorted(merged), True))


def _saved(config: pytest.Config) -> set[str]:
    return set(config.cache.get(KEY, {})) if hasattr(config, "cache") else set()
