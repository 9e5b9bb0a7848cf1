"""The table of the last twelve weeks."""

from datetime import datetime, timedelta
from typing import Any

import pytest

from nanny_ops.control.db.database import Database
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.control.guest_state import nights, seen
from nanny_ops.control.schedules import schedule_service
from tests.fakes.packaged_fleet import PackagedFleet
from tests.support.overview import overview_of
from tests.unit.control.schedules.site import DAY, HOUR, ScheduledFleet, schedule_request


def table(fleet: ScheduledFleet, **settings: Any) -> dict[str, dict[int, str]]:
    """Return the marks of each guest by the day of the month; the fleet begins on 31 January."""
    history = overview_of(fleet, **settings).history
    found = fleet.database.read_now(lambda tx: nights.table(tx, history, nights.in_order(history, [])))
    days = [day for week in found.weeks.values() for day in week]
    return {one.name: {day.day: cells[day].mark for day in days if day in cells} for one, cells in found.rows.items()}


def test_each_night_has_its_mark_and_troubled_guests_come_first(night: ScheduledFleet) -> None:
    night.add(rings=[{"max_failure_percent": 100}])
    night.machines["web2"].outcome = "rolled_back"
    night.run(6 * HOUR)
    night.now += timedelta(days=1)  # an outage
    night.run(0)
    assert list(table(night).items()) == [
        ("web2", {31: "rolled back", 1: "missed"}),
        ("web1", {31: "patched", 1: "missed"}),
        ("db1", {}),
    ]
    assert nights.in_words(overview_of(night).history) == "2 runs, 1 of them missed; rolled back: web2"
    assert table(night, operation_retention_days=1)["web1"] == {1: "missed"}
    night.call(seen.mark, overview_of(night).states)
    assert overview_of(night).states == []
    assert table(night)["web2"][31] == "rolled back"

    newcomer = guests.update().filter_by(name="web2").values(created_at=night.now)
    night.database.write_now(lambda tx: tx.connection.execute(newcomer))
    assert table(night)["web2"] == {}


@pytest.mark.parametrize(("change", "missed"), [("before", ["db1"]), ("after", ["web1", "web2"])])
def test_a_missed_run_has_the_guests_of_its_time(night: ScheduledFleet, change: str, missed: list[str]) -> None:
    key, other = night.add(), schedule_request(select={"names": ["db1"]})
    night.run(6 * HOUR)
    if change == "before":
        night.call(schedule_service.change, key, other)
    night.now += timedelta(days=1)
    night.run(0)
    night.call(schedule_service.change, key, other)
    assert sorted(name for name, cells in table(night).items() if cells.get(1) == "missed") == missed


@pytest.mark.parametrize("is_ordered", [True, False])
def test_an_undone_patch_stays_rolled_back_after_its_hold(database: Database, now: datetime, is_ordered: bool) -> None:
    fleet = PackagedFleet(database, now, {"wiki": ["app"], "git": ["app"]})
    fleet.publish("app")
    fleet.schedule()
    fleet.run(6 * HOUR)
    if is_ordered:
        fleet.roll_back("wiki")
    else:
        fleet.guests["wiki"].has["app"] = 1
        fleet.check()
    fleet.publish("app")
    fleet.run(7 * DAY)
    assert table(fleet) == {"wiki": {31: "rolled back", 7: "patched"}, "git": {31: "patched", 7: "patched"}}
    assert nights.in_words(overview_of(fleet).history) == "2 runs; rolled back: wiki"


def test_a_run_across_midnight_is_one_night_in_the_zone_of_its_schedule(night: ScheduledFleet) -> None:
    night.change_window(cron="59 23 * * *", time_zone="America/New_York")
    night.add(rings=[{"percent": 50, "bake_seconds": 600}, {}])
    night.run(DAY / 2)
    assert table(night) == {"web1": {30: "patched"}, "web2": {30: "patched"}, "db1": {}}


def test_a_halt_leaves_one_guest_broken_and_the_other_missed(night: ScheduledFleet) -> None:
    night.add(rings=[{"percent": 50}, {}])
    night.machines["web1"].outcome = "unhealthy"
    night.run(DAY + 6 * HOUR)
    marks = table(night)
    assert marks["web1"] == {31: "left broken", 1: "missed"}
    assert marks["web2"] == {31: "missed", 1: "missed"}
