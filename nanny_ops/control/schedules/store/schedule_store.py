"""Schedules."""

from collections.abc import Collection
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Any, NamedTuple

import msgspec
from sqlalchemy import bindparam, delete, func, insert, select, union_all, update

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.schedule import schedules as rows
from nanny_ops.control.db.tables.schedule import windows
from nanny_ops.control.db.transaction import total_of
from nanny_ops.protocol.schedule import ScheduleRequest

#: Time by which the clocks of control planes may differ before it counts as a jump back.
SKEW = timedelta(minutes=1)
#: Schedules that one query returns as due.
BATCH_SIZE = 100
_BY_ID = select(rows).where(rows.c.id == bindparam("key"))
_CHANGE = update(rows).where(rows.c.id == bindparam("key"))
_DUE = union_all(
    select(rows.c.id).where(rows.c.due_at <= bindparam("now")),
    select(rows.c.id).where(rows.c.checked_at > bindparam("future")),
).limit(BATCH_SIZE)


@dataclass(frozen=True, kw_only=True)
class Schedule:
    """A schedule; its orders are placed in the name of ``updated_by``."""

    id: str
    team_id: str
    name: str
    window_id: str
    request: dict[str, Any]
    revision: int
    offline: bool
    created_by: str
    created_at: datetime
    updated_by: str
    updated_at: datetime
    #: When the scheduler last checked it, and when the next check is due.
    checked_at: datetime
    due_at: datetime | None = None
    #: The next start of its window, the next that is neither paused nor skipped, and its last run.
    start_at: datetime | None = None
    next_at: datetime | None = None
    last_at: datetime | None = None
    #: The start that is to be skipped, and the one for which approval was requested.
    skip_at: datetime | None = None
    prepared_for: datetime | None = None
    paused_until: datetime | None = None
    missed: int = 0

    @property
    def definition(self) -> ScheduleRequest:
        """Return ``request`` as a record; its ``window`` is an ID."""
        return msgspec.convert(self.request, ScheduleRequest)


class Figures(NamedTuple):
    """What metrics show of a schedule."""

    id: str
    team_id: str
    name: str
    next_at: datetime | None
    last_at: datetime | None
    missed: int
    paused: bool


def add(tx: Tx, schedule: Schedule) -> None:
    """Store a new schedule."""
    tx.execute(insert(rows), vars(schedule))


def change(tx: Tx, schedule: Schedule, **values: Any) -> Schedule:
    """Change columns of a schedule and return it."""
    tx.connection.execute(_CHANGE, {"key": schedule.id, **values})
    return replace(schedule, **values)


def remove(tx: Tx, key: str) -> None:
    """Delete a schedule; its runs stay, as reports, until retention deletes them."""
    tx.connection.execute(delete(rows).where(rows.c.id == key))


def get(tx: Tx, key: str) -> Schedule | None:
    """Find a schedule of any team by its ID."""
    row = tx.connection.execute(_BY_ID, {"key": key}).first()
    return None if row is None else Schedule(**row._mapping)


def find(tx: Tx, key: str, teams: Collection[str]) -> list[Schedule]:
    """Return the schedules of these teams that have this ID or name."""
    by_id = get(tx, key)
    if by_id is not None and by_id.team_id in teams:
        return [by_id]
    return page(tx, teams, 2, 0, key)[0] if key else []


def page(tx: Tx, teams: Collection[str], limit: int, offset: int, name: str = "") -> tuple[list[Schedule], int]:
    """Return a page by name, and the total."""
    chosen = rows.c.team_id.in_(teams) & (rows.c.name == name if name else True)
    query = select(rows).where(chosen).order_by(rows.c.name, rows.c.id).limit(limit).offset(offset)
    found = [Schedule(**row._mapping) for row in tx.connection.execute(query)]
    return found, total_of(tx, rows, chosen, len(found), limit, offset)


def filter_by(tx: Tx, **values: Any) -> list[Schedule]:
    """Return all schedules with these values of columns, by name."""
    query = select(rows).filter_by(**values).order_by(rows.c.name)
    return [Schedule(**row._mapping) for row in tx.connection.execute(query)]


def due(tx: Tx, now: datetime) -> list[str]:
    """Return some schedules that are due, or were last checked before the clock jumped back."""
    return list(tx.connection.execute(_DUE, {"now": now, "future": now + SKEW}).scalars())


def make_due(tx: Tx, window_id: str, now: datetime) -> None:
    """Make the scheduler check the schedules of a window that has changed."""
    tx.connection.execute(update(rows).where(rows.c.window_id == window_id).values(due_at=now))


def revision_of_team(tx: Tx, team_id: str) -> int:
    """Return a number that changes with the definition of any window or schedule of a team."""
    sums = (select(func.sum(table.c.revision)).where(table.c.team_id == team_id) for table in (rows, windows))
    return sum(tx.connection.execute(query).scalar() or 0 for query in sums)


def figures(tx: Tx, teams: Collection[str]) -> list[Figures]:
    """Return the figures of all schedules of these teams."""
    columns = [*(rows.c[name] for name in Figures._fields[:-1]), rows.c.paused_until.is_not(None)]
    query = select(*columns).where(rows.c.team_id.in_(teams)).order_by(rows.c.name)
    return [Figures(*row) for row in tx.connection.execute(query)]
