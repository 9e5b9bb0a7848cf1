"""When the end of a symptom confirms a downgraded update."""

from datetime import datetime, timedelta

import pytest

from nanny_ops.control.failures.downgrade_effect import Downgraded
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.failures.known_regression import KnownRegression
from nanny_ops.control.failures.version_table import VersionTable
from nanny_ops.control.observation import confirmation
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
    own = FailureHistory(versions=VersionTable().undoing([(name, "2") for name in ("old", "app", "lib")], "downgrade"))
    assert [one.name for one in confirmation.at_end(own, known, done)] == confirmed
