"""A simulated fleet with a scheduler. Tests begin on Saturday, 31 January 2026 at 02:00 UTC."""

from collections.abc import Callable
from datetime import datetime
from functools import partial
from typing import Any

import msgspec
from sqlalchemy import func, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import events
from nanny_ops.control.db.tables.schedule import INDEFINITELY, schedules
from nanny_ops.control.schedules import conflict, schedule_service
from nanny_ops.control.schedules import run as schedule_run
from nanny_ops.control.schedules import view as schedule_view
from nanny_ops.control.windows import occurrence, window_service
from nanny_ops.control.windows.occurrence import Occurrences
from nanny_ops.protocol.schedule import Schedule, ScheduleRequest, ScheduleRun
from nanny_ops.protocol.window import WindowRequest
from tests.fakes.simulated_fleet import PERSON, SimulatedFleet
from tests.unit.control.sqlite_store import NOW

HOUR, DAY = 3600, 86_400


def window_request(**fields: Any) -> WindowRequest:
    """Return a window, by default every night from 03:00 to 05:00."""
    rule = {} if fields.keys() & set(occurrence.RULES) else {"cron": "0 3 * * *"}
    return msgspec.convert({"name": "night", "duration_seconds": 2 * HOUR, **rule, **fields}, WindowRequest)


def schedule_request(**fields: Any) -> ScheduleRequest:
    usual = {"name": "web", "window": "night", "select": {"tags": ["web"]}, "policy": {"mode": "apply"}}
    return msgspec.convert(usual | fields, ScheduleRequest)


def checked(**fields: Any) -> Occurrences:
    """Return the occurrences of a window that has passed the checks of the API."""
    occurrence.check(request := window_request(**fields), NOW)
    occurrence.check_opens(found := Occurrences(request), NOW)
    return found


def starts(count: int = 3, **fields: Any) -> list[str]:
    """Return the next starts of a window in local time."""
    return [item.local_start[:16] for item in window_service.preview(checked(**fields), NOW, count).occurrences]


class ScheduledFleet(SimulatedFleet):
    """Setting ``now`` instead of calling ``run`` is an outage of the control plane, or a jump of its clock."""

    def control(self, tx: Tx) -> datetime:
        schedule_run.advance_due(tx, self.now)
        following = super().control(tx)
        due = tx.connection.execute(
            select(func.min(schedules.c.due_at)).where(schedules.c.due_at < INDEFINITELY)
        ).scalar()
        return min(following, due) if due else following

    def call(self, function: Callable[..., Any], *arguments: Any) -> Any:
        """Call a service as an operator."""
        return self.database.write_now(lambda tx: function(tx, PERSON, *arguments, self.now))

    def add(self, **fields: Any) -> str:
        return self.call(schedule_service.create, schedule_request(**fields)).id

    def change_window(self, **fields: Any) -> None:
        self.call(partial(window_service.change, check=conflict.check_window), "night", window_request(**fields))

    def show(self, name: str = "web") -> Schedule:
        return self.database.read_now(lambda tx: schedule_view.page(tx, PERSON, 1, 0, name, self.now))[0][0]

    def runs(self, name: str = "web") -> list[ScheduleRun]:
        """Return the runs of a schedule, oldest first."""
        found = self.database.read_now(
            lambda tx: schedule_view.page_of_runs(tx, schedule_service.visible(tx, PERSON, name), 500, 0)
        )
        return found[0][::-1]

    def states(self) -> list[str]:
        return [run.state for run in self.runs()]

    def told(self, noun: str = "schedule") -> list[str]:
        """Return the events about a noun in order, without their prefix."""
        query = select(events.c.kind).where(events.c.kind.like(f"{noun}.%")).order_by(events.c.seq)
        kinds = self.database.read_now(lambda tx: tx.connection.execute(query).scalars().all())
        return [kind.partition(".")[2] for kind in kinds]
