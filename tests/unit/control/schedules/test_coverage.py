"""What plans, reports and the patch status say of automatic updates, unchecked software, pins and hooks."""

from dataclasses import replace
from datetime import datetime

from nanny_ops.control.db.database import Database
from nanny_ops.protocol.logic import plan_words
from nanny_ops.protocol.patch import ResultMetadata
from nanny_ops.protocol.patch_report import (
    ALREADY_FAILED,
    AUTOMATIC_UPDATES,
    NOT_CHECKED,
    REFRESH_HOOK,
    Caution,
    RemainingPackage,
)
from tests.fakes.packaged_fleet import PackagedFleet
from tests.fakes.simulated_fleet import Job
from tests.unit.control.fleet.test_left_alone import row_of
from tests.unit.control.rollouts.test_plan import plan

AUTOMATIC = Caution(code=AUTOMATIC_UPDATES, subject="cron-apt", text="It runs cron-apt.")
SNAPS = Caution(code=NOT_CHECKED, subject="snaps", text="It has snaps.")
HOOK = Caution(code=REFRESH_HOOK, text="No database.")
FAILED = Caution(code=ALREADY_FAILED, text="nginx.service had failed.")
PINNED = RemainingPackage(name="vim", old_version="1", version="2", why="pinned", security=False)


class Fleet(PackagedFleet):
    """Three guests, of which those in ``untidy`` report all of these."""

    def __init__(self, database: Database, now: datetime) -> None:
        super().__init__(database, now, {name: ["libssl"] for name in ("a", "b", "c")})
        self.untidy = {"a", "b"}

    def _result(self, job: Job) -> ResultMetadata:
        done = super()._result(job)
        if job.machine.name not in self.untidy:
            return done
        return replace(done, report=replace(done.report, cautions=[AUTOMATIC, SNAPS, HOOK, FAILED], left=[PINNED]))


def test_a_schedule_names_automatic_updates_once_and_the_rest_each_time(database: Database, now: datetime) -> None:
    fleet = Fleet(database, now)
    fleet.schedule()
    fleet.publish("libssl")
    first = fleet.night()
    assert "Automatic updates on a, b" in first
    assert first.count(AUTOMATIC.text) == 1
    assert "Nothing needs attention" not in first
    assert "On a, b a service had failed before the patch. Nothing else needs attention" in fleet.last_report().lead
    assert FAILED.text in first
    second = fleet.night()
    assert "Automatic updates" not in second
    assert "Failing hook on a, b" in second
    assert "snaps on a, b" in second
    assert "package manager of a, b: vim" in second
    fleet.untidy.add("c")
    assert "Automatic updates on c" in fleet.night()


def test_plan_and_status_of_a_guest_that_is_up_to_date_name_them_while_they_last(
    database: Database, now: datetime
) -> None:
    fleet = Fleet(database, now)
    fleet.check()
    assert " ".join(plan_words.exceptions(plan(fleet))).count(AUTOMATIC.text) == 1
    fleet.run(0)  # the agents send a heartbeat
    row = row_of(fleet, "a")
    assert row.state == "up_to_date"
    assert (row.unchecked, row.pinned, row.automatic_updates) == (["snaps"], ["vim"], ["cron-apt"])
    assert "snaps" in row.why
    fleet.untidy.clear()
    fleet.check()
    fleet.run(0)
    assert row_of(fleet, "a").why == ""
