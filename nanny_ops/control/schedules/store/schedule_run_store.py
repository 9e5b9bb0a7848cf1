"""Runs of schedules: the result of each occurrence."""

from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

from sqlalchemy import ColumnElement, bindparam, delete, insert, select, update

from nanny_ops.control.db.database import DELETE_BATCH, Tx, oldest
from nanny_ops.control.db.tables.schedule import offline_orders
from nanny_ops.control.db.tables.schedule import schedule_runs as rows
from nanny_ops.control.db.transaction import total_of

#: The state of a run whose record a restore has lost.
LOST = "lost"
_OF_SCHEDULE = select(rows).where(rows.c.schedule_id == bindparam("key"))
_OPEN = _OF_SCHEDULE.where(rows.c.is_open)
_OF_OCCURRENCE = _OF_SCHEDULE.where(rows.c.occurrence == bindparam("start"))


@dataclass(frozen=True, kw_only=True)
class Run:
    """A run; ``occurrence`` is None if a user started it, ``order_id`` is its rollout or node maintenance."""

    id: str
    team_id: str
    schedule_id: str
    #: The name of its schedule, which may have been deleted.
    name: str
    occurrence: datetime | None
    start_at: datetime
    end_at: datetime
    state: str
    is_open: bool = False
    reason: str = ""
    order_id: str = ""

    @property
    def public_state(self) -> str:
        """Return the state as one of those that released programs know."""
        return "closed" if self.state == LOST else self.state


def add(tx: Tx, run: Run) -> None:
    """Store a new run."""
    tx.connection.execute(insert(rows), vars(run))


def change(tx: Tx, run: Run, **values: Any) -> Run:
    """Change columns of a run and return it."""
    tx.connection.execute(update(rows).where(rows.c.id == run.id).values(**values))
    return replace(run, **values)


def rename(tx: Tx, schedule_id: str, name: str) -> None:
    """Give the runs of a schedule its new name."""
    tx.connection.execute(update(rows).where(rows.c.schedule_id == schedule_id, rows.c.name != name).values(name=name))


def get_open(tx: Tx, schedule_id: str) -> Run | None:
    """Find the run whose window is open; a schedule has at most one."""
    row = tx.connection.execute(_OPEN, {"key": schedule_id}).first()
    return None if row is None else Run(**row._mapping)


def of_occurrence(tx: Tx, schedule_id: str, start: datetime) -> Run | None:
    """Find the run of an occurrence."""
    row = tx.connection.execute(_OF_OCCURRENCE, {"key": schedule_id, "start": start}).first()
    return None if row is None else Run(**row._mapping)


def between(tx: Tx, schedule_id: str, since: datetime, until: datetime, limit: int) -> list[Run]:
    """Return runs that end after ``since`` and start by ``until``, newest first."""
    return _newest(
        tx, (rows.c.schedule_id == schedule_id) & (rows.c.end_at > since) & (rows.c.start_at <= until), limit
    )


def last(tx: Tx, schedule_id: str) -> Run | None:
    """Find the newest run."""
    return next(iter(_newest(tx, rows.c.schedule_id == schedule_id, 1)), None)


def last_order(tx: Tx, schedule_id: str) -> str:
    """Return the ID of the newest rollout or node maintenance of a schedule, or an empty text."""
    return "".join(
        run.order_id for run in _newest(tx, (rows.c.schedule_id == schedule_id) & (rows.c.order_id != ""), 1)
    )


def page(tx: Tx, schedule_id: str, limit: int, offset: int) -> tuple[list[Run], int]:
    """Return a page, newest first, and the total."""
    chosen = rows.c.schedule_id == schedule_id
    found = _newest(tx, chosen, limit, offset)
    return found, total_of(tx, rows, chosen, len(found), limit, offset)


def remove_future(tx: Tx, schedule_id: str, now: datetime) -> None:
    """Delete what was recorded as missed or skipped while the clock was ahead."""
    unopened = rows.c.state.in_(("missed", "skipped")) & (rows.c.start_at > now)
    tx.connection.execute(delete(rows).where((rows.c.schedule_id == schedule_id) & unopened))


def delete_old(tx: Tx, before: datetime) -> int:
    """Delete some old runs and offline orders; return how many."""
    old = select(rows.c.id).where((rows.c.end_at < before) & ~rows.c.is_open).limit(DELETE_BATCH)
    runs = tx.connection.execute(delete(rows).where(rows.c.id.in_(old)))
    orders = tx.connection.execute(delete(offline_orders).where(oldest(offline_orders.c.occurrence, before)))
    return runs.rowcount + orders.rowcount


def _newest(tx: Tx, chosen: ColumnElement[bool], limit: int, offset: int = 0) -> list[Run]:
    query = select(rows).where(chosen).order_by(rows.c.start_at.desc(), rows.c.is_open.desc(), rows.c.id)
    return [Run(**row._mapping) for row in tx.connection.execute(query.limit(limit).offset(offset))]
