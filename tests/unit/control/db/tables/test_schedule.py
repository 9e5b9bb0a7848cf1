"""The database itself refuses a second run of an occurrence."""

from dataclasses import replace

import pytest
from sqlalchemy import text
from sqlalchemy.exc import IntegrityError

from nanny_ops.control.db.tables.schedule import INDEFINITELY
from nanny_ops.control.schedules.store import schedule_run_store, schedule_store
from nanny_ops.protocol.text.clock import EPOCH, TICK
from tests.fakes.simulated_fleet import TEAM
from tests.unit.control.schedules.site import ScheduledFleet


def test_an_occurrence_has_one_run(night: ScheduledFleet) -> None:
    run = schedule_run_store.Run(
        team_id=TEAM,
        name="web",
        id="first",
        schedule_id=night.add(),
        occurrence=EPOCH,
        start_at=EPOCH,
        end_at=EPOCH + TICK,
        state="closed",
    )
    night.database.write_now(lambda tx: schedule_run_store.add(tx, run))
    with pytest.raises(IntegrityError):
        night.database.write_now(lambda tx: schedule_run_store.add(tx, replace(run, id="second")))


def test_a_pause_without_an_end_keeps_the_number_of_earlier_releases(night: ScheduledFleet) -> None:
    key = night.add()
    stored = night.database.read_now(lambda tx: schedule_store.get(tx, key))
    night.database.write_now(lambda tx: schedule_store.change(tx, stored, paused_until=INDEFINITELY))
    query = text("SELECT paused_until FROM schedules")
    assert night.database.read_now(lambda tx: tx.connection.execute(query).scalar()) == 2**62
    assert night.database.read_now(lambda tx: schedule_store.get(tx, stored.id)).paused_until == INDEFINITELY
