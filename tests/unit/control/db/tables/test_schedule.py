"""The database itself refuses a second run of an occurrence."""

from dataclasses import replace

import pytest
from sqlalchemy.exc import IntegrityError

from nanny_ops.control.schedules.store import schedule_run_store
from tests.unit.control.schedules.site import ScheduledFleet, night

__all__ = ["night"]


def test_an_occurrence_has_one_run(night: ScheduledFleet) -> None:
    run = schedule_run_store.Run(
        id="first", schedule_id=night.add(), occurrence=1, start_at=1, end_at=2, state="closed"
    )
    night.database.write_now(lambda tx: schedule_run_store.add(tx, run))
    with pytest.raises(IntegrityError):
        night.database.write_now(lambda tx: schedule_run_store.add(tx, replace(run, id="second")))
