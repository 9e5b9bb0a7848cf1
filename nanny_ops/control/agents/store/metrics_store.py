"""Host metrics, kept for two days by default."""

import zlib
from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime
from functools import cache

from sqlalchemy import ColumnElement, Executable, delete, func, select

from nanny_ops.control.db.columns import upsert
from nanny_ops.control.db.database import Tx, oldest
from nanny_ops.control.db.tables.core import metrics


@dataclass(frozen=True)
class Reading:
    """One stored reading; ``body`` is the JSON text as received."""

    at: datetime
    received_at: datetime
    body: bytes


def packed(body: bytes) -> bytes:
    """Compress a body to a third of its size, which takes ten microseconds; the write-ahead log is the bottleneck."""
    return zlib.compress(body, 1)


@cache
def insert_statement(*, on_sqlite: bool) -> Executable:
    """Return the statement that inserts a row, unless the agent already has one for the same time."""
    return upsert(metrics, "sqlite" if on_sqlite else "postgresql").on_conflict_do_nothing()


def page(
    tx: Tx,
    agent_id: str,
    teams: Collection[str],
    between: tuple[datetime | None, datetime | None],
    limit: int,
    offset: int,
) -> tuple[list[Reading], int]:
    """Return a page of an agent's readings, newest first, and the total number.

    ``between`` has the start (inclusive) and the end (exclusive) of the period.
    """
    chosen = _of(agent_id, teams)
    since, until = between
    if since is not None:
        chosen &= metrics.c.at >= since
    if until is not None:
        chosen &= metrics.c.at < until
    newest = select(metrics.c.at, metrics.c.received_at, metrics.c.body).where(chosen).order_by(metrics.c.at.desc())
    rows = tx.connection.execute(newest.limit(limit).offset(offset))
    total = tx.connection.execute(select(func.count()).select_from(metrics).where(chosen)).scalar_one()
    return [Reading(row.at, row.received_at, zlib.decompress(row.body)) for row in rows], total


def delete_old(tx: Tx, before: datetime) -> int:
    """Delete readings received before a time, a bounded number at once; return their number."""
    return tx.connection.execute(delete(metrics).where(oldest(metrics.c.received_at, before))).rowcount


def _of(agent_id: str, teams: Collection[str]) -> ColumnElement[bool]:
    return (metrics.c.agent_id == agent_id) & metrics.c.team_id.in_(teams)
