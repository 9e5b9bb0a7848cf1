"""A node that leaves keeps no indexes of its checks for updates."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from nanny_ops.cli.node.join import leave


def test_the_cache_of_apt_is_removed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    cache = tmp_path / "nanny-apt-cache"
    (cache / "lists").mkdir(parents=True)
    monkeypatch.setattr(leave, "APT_CACHE", cache)
    steps = leave._plan(SimpleNamespace(url=""), None, None)
    (removal,) = [step for step in steps if str(cache) in step.text]
    removal.make()
    assert not cache.exists()
