"""The report of a run has only that run's work. The agents' results are synthetic."""

from datetime import datetime

from nanny_ops.control.db.database import Database
from tests.fakes.packaged_fleet import PackagedFleet
from tests.unit.control.rollouts.test_careful import report_of


def test_a_report_only_refers_to_the_failure_of_a_later_patch(database: Database, now: datetime) -> None:
    fleet = PackagedFleet(database, now, {"shop": ["libssl", "tzdata"]})
    fleet.publish("libssl")
    key = fleet.start(careful=True, all=True)
    fleet.run()
    fleet.publish("tzdata", breaks=("shop",))
    fleet.start(careful=True, all=True)
    fleet.run()
    report = report_of(fleet, key)
    assert report.title.endswith(": 1 guest updated")
    assert "A later patch has failed on shop; see its report" in [
        item.name for one in report.sections for item in one.items
    ]


def test_a_run_of_some_packages_does_not_report_the_holds_of_others(database: Database, now: datetime) -> None:
    fleet = PackagedFleet(database, now, {"shop": ["libssl", "tzdata"]})
    fleet.publish("tzdata", breaks=("shop",))
    fleet.start(careful=True, all=True)
    fleet.run()
    assert list(fleet.suspects()) == ["tzdata"]
    fleet.publish("libssl")
    key = fleet.start(careful=True, all=True, policy={"mode": "apply", "only": ["libssl"]})
    fleet.run()
    assert report_of(fleet, key).title.endswith(": 1 guest updated")
