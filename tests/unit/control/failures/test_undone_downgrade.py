"""Which holds and failures a guest has once a downgraded version is back."""

from datetime import timedelta
from typing import Any

import pytest

from nanny_ops.control.failures import failure_history, searches, undone_downgrade
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.failures.known_regression import KnownRegression
from nanny_ops.control.failures.version_table import VersionTable
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.protocol.regression import ENDED, Regression, SuspectedUpdate
from tests.unit.control.downgrades.stored_guest import APP, PLACE, TLS, Guest
from tests.unit.protocol.test_downgrade import NOW

pytestmark = pytest.mark.safeguard
ALL = [("app", "2"), ("lib", "2"), ("tls", "2"), ("vim", "2")]


def ended(name: str) -> KnownRegression:
    cause = SuspectedUpdate(name=name, version="2", is_installed=False)
    symptom = Regression(key=name, signal="service", subject=name, state=ENDED, suspects=[cause])
    return KnownRegression(symptom=symptom, found_at=NOW, last_seen_at=NOW, confirmed=[cause])


@pytest.fixture
def guest(monkeypatch: pytest.MonkeyPatch) -> Guest:
    """Return a guest with four downgraded packages, of which vim and app have each caused a failure."""
    made = Guest(monkeypatch)
    table = VersionTable().undoing(ALL, "downgrade")
    stored = [FailureHistory(regressions=[ended("vim"), ended("app")], versions=table, undone_at=NOW)]
    monkeypatch.setattr(patch_status_store, "find", lambda *_: made.status)
    monkeypatch.setattr(patch_status_store, "put", lambda *_: None)
    monkeypatch.setattr(failure_history, "at", lambda *_: stored[-1])
    monkeypatch.setattr(failure_history, "put", lambda _tx, _status, history: stored.append(history))
    return made


def open_failures() -> list[str]:
    return [one.symptom.key for one in failure_history.at(None, PLACE).regressions if one.symptom.is_open]


@pytest.mark.usefixtures("guest")
def test_a_rollback_reopens_only_the_failure_of_a_version_that_is_back_and_keeps_that_version_held() -> None:
    undone_downgrade.reopen_after_rollback(None, PLACE, [TLS, APP])
    table = failure_history.at(None, PLACE).versions
    assert (open_failures(), table.held, table.undone) == (["app"], [("app", "2"), ("vim", "2")], [("vim", "2")])


@pytest.mark.parametrize(
    ("installed", "seconds", "searched", "reopened"),
    [
        ({"app": "2", "vim": "1"}, 0, [], ["app"]),
        ({"app": "2", "vim": "2"}, 0, [PLACE._replace(scope="other")], ["vim", "app"]),
        ({"app": "3"}, 0, [], []),
        (None, 0, [], []),
        ({"app": "2"}, -1, [], []),
        ({"app": "2"}, 0, [PLACE], []),
    ],
)
def test_a_check_reopens_a_failure_only_if_it_has_seen_its_version_since_the_downgrade_and_outside_a_search(
    guest: Guest,
    monkeypatch: pytest.MonkeyPatch,
    installed: Any,
    seconds: int,
    searched: list[Any],
    reopened: list[str],
) -> None:
    monkeypatch.setattr(searches, "running", lambda *_: set(searched))
    if installed is not None:
        guest.install(**installed)
    undone_downgrade.reopen_after_check(None, PLACE, NOW + timedelta(seconds=seconds))
    assert open_failures() == reopened
