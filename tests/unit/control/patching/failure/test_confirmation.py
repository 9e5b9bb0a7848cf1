"""When the end of a symptom confirms a downgraded update."""

from datetime import datetime, timedelta

import msgspec
import pytest

from nanny_ops.control.patching.failure import confirmation, stored_symptoms
from nanny_ops.control.patching.failure.downgrade_effect import Downgraded
from nanny_ops.control.patching.failure.failure_history import FailureHistory
from nanny_ops.control.patching.failure.known_regression import KnownRegression
from nanny_ops.protocol.downgrade import RecentUpdate, ReplacedPackage
from nanny_ops.protocol.regression import Regression
from nanny_ops.protocol.text.clock import stamp

HOUR = timedelta(hours=1)


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("signal", "downgrades", "failed_for", "confirmed"),
    [
        ("job", {"app": 1}, 0, ["app"]),
        ("job", {"old": -1, "app": 1}, 0, ["app"]),
        ("job", {"app": 1, "lib": 1}, 0, []),
        ("job", {"app": 1}, 2, []),
        ("job", {"automatic": 1}, 0, []),
        ("process", {"app": 1}, 0, []),
        ("error_line", {"app": 1}, 0, []),
    ],
)
def test_only_a_success_after_one_ordered_downgrade_confirms_the_update(
    now: datetime, signal: str, downgrades: dict[str, int], failed_for: int, confirmed: list[str]
) -> None:
    symptom = Regression(key="k", signal=signal, subject="s", state="ended", last_at=stamp(now + failed_for * HOUR))
    known = KnownRegression(symptom=symptom, found_at=now, last_seen_at=now)
    done = [
        Downgraded(
            RecentUpdate(source=name, packages=[ReplacedPackage(name=name, old_version="1", version="2")]),
            now + hours * HOUR,
        )
        for name, hours in downgrades.items()
    ]
    own = FailureHistory(downgraded=[(name, "2") for name in ("old", "app", "lib")])
    assert [one.name for one in confirmation.at_end(own, known, done)] == confirmed


@pytest.mark.parametrize(
    ("state", "downgraded", "held"),
    [("fails", [], []), ("ended", [["app", "2"]], [("app", "2")]), ("ended", [["app", "2"], ["lib", "7"]], [])],
)
def test_a_hold_of_an_earlier_release_stays_only_if_a_downgrade_has_confirmed_it(
    now: datetime, state: str, downgraded: list[list[str]], held: list[tuple[str, str]]
) -> None:
    suspect = {"name": "app", "version": "2", "why": "unit", "is_installed": not downgraded}
    symptom = {"key": "k", "signal": "job", "subject": "s", "state": state, "is_defect": False, "suspects": [suspect]}
    known = {"symptom": symptom, "found_at": stamp(now), "last_seen_at": stamp(now), "ordinary": [["app", "2"]]}
    stored = stored_symptoms.in_history({"regressions": [known], "downgraded": downgraded})
    assert msgspec.convert(stored, FailureHistory).regressions[0].held == held


@pytest.mark.parametrize(
    ("why", "is_weak", "held"), [("named", False, [("till", "2")]), ("named", True, []), ("library", False, [])]
)
def test_a_stored_regression_keeps_its_hold_only_if_its_error_names_a_file_of_the_update(
    why: str, is_weak: bool, held: list[tuple[str, str]]
) -> None:
    symptom = {"key": "k", "signal": "request", "subject": "GET /", "is_weak": is_weak}
    symptom["suspects"] = [{"name": "till", "version": "2", "why": why}]
    known = {"symptom": symptom, "found_at": "2027-01-03T00:00:00Z", "last_seen_at": "2027-01-03T00:00:00Z"}
    (stored,) = stored_symptoms.in_history({"regressions": [known]})["regressions"]
    assert msgspec.convert(stored, KnownRegression).held == held
