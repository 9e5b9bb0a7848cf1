"""The next run of a guest that an earlier failure keeps from being patched."""

from datetime import datetime

import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.guests.store import record_store
from nanny_ops.control.schedules import next_run
from tests.fakes.packaged_fleet import PackagedFleet
from tests.fakes.simulated_fleet import TEAM


@pytest.mark.parametrize(("after_failure", "skipped"), [("continue", {"a", "b"}), ("wait", set())])
def test_a_run_says_that_it_skips_a_broken_guest_and_its_partner(
    database: Database, now: datetime, after_failure: str, skipped: set[str]
) -> None:
    fleet = PackagedFleet(database, now, {name: ["shop"] for name in "abc"}, a="service-x", b="service-x", c="web")
    fleet.schedule(after_failure=after_failure)
    fleet.guests["a"].has_snapshots = False
    fleet.publish("shop", breaks=("a",))
    fleet.order("a")
    runs = database.read_now(lambda tx: next_run.by_target(tx, TEAM, fleet.now))
    guests = database.read_now(lambda tx: record_store.names(tx, TEAM))
    assert {guest.name for guest in guests if "skipped until" in runs[guest.id][0].name} == skipped
