"""Runs that only look missed, because the database has gone back to a time before them."""

from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.schedules import run as schedule_run
from nanny_ops.control.schedules.store import schedule_run_store, schedule_store
from nanny_ops.control.windows import definition

REASON = "A control plane ran in this window, but its record of the run was lost, as by a restore from a backup."


def correct(tx: Tx, order_id: str, now: datetime) -> None:
    """Mark the missed runs during which a recovered order began: a control plane has given that order out."""
    order = order_store.find(tx, order_id)
    if order is None or order.started_at is None:
        return
    definition.lock(tx, order.team_id)
    for stored in schedule_store.filter_by(tx, team_id=order.team_id):
        schedule = schedule_run.advance_if_due(tx, stored, now)  # the agent may be back before the scheduler's step
        for run in schedule_run_store.between(tx, schedule.id, order.started_at, order.started_at, 1):
            if run.state == "missed":
                schedule_run_store.change(tx, run, state=schedule_run_store.LOST, reason=REASON)
                schedule_store.change(tx, schedule, missed=schedule.missed - 1)
