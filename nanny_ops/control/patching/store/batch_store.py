"""Batches of patch orders."""

from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from sqlalchemy import ColumnElement, Row, func, insert, select, text, update

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import operations
from nanny_ops.control.db.tables.patch import patch_batches as rows
from nanny_ops.control.db.transaction import has_prefix
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.protocol.operation import OPEN


@dataclass(frozen=True)
class Batch:
    """Orders that were placed together; ``skipped`` holds the skipped targets."""

    id: str
    team_id: str
    request: dict[str, Any]
    skipped: list[dict[str, Any]]
    placed: int
    created_by: str
    created_at: datetime
    cancelled_at: datetime | None = None
    request_key: str | None = None
    request_digest: str | None = None


def add(tx: Tx, batch: Batch) -> None:
    """Write a new batch."""
    tx.connection.execute(insert(rows).values(**vars(batch)))


def get(tx: Tx, key: str, teams: Collection[str]) -> Batch | None:
    """Find a batch of these teams."""
    return _batch(tx.connection.execute(select(rows).where((rows.c.id == key) & rows.c.team_id.in_(teams))).first())


def by_request_key(tx: Tx, key: str, since: datetime) -> Batch | None:
    """Find the newest batch with this key since an instant, and lock the key against concurrent requests."""
    if tx.connection.dialect.name == "postgresql":
        tx.connection.execute(text("SELECT pg_advisory_xact_lock(hashtextextended(:key, 0))"), {"key": key})
    chosen = (rows.c.request_key == key) & (rows.c.created_at >= since)
    return _batch(tx.connection.execute(select(rows).where(chosen).order_by(rows.c.created_at.desc())).first())


def page(tx: Tx, teams: Collection[str], limit: int, offset: int, id_prefix: str = "") -> tuple[list[Batch], int]:
    """Return a page, newest first, and how many there are."""
    chosen: ColumnElement[bool] = rows.c.team_id.in_(teams)
    if id_prefix:
        chosen &= has_prefix(rows.c.id, "batch", id_prefix)
    newest = select(rows).where(chosen).order_by(rows.c.created_at.desc(), rows.c.id).limit(limit).offset(offset)
    found = [Batch(**row._mapping) for row in tx.connection.execute(newest)]
    return found, tx.connection.execute(select(func.count()).select_from(rows).where(chosen)).scalar_one()


def orders(tx: Tx, batch_id: str, targets: set[str] | None = None) -> list[StoredOrder]:
    """Return a batch's orders, oldest first; with ``targets`` such as ``lxc:101``, only theirs."""
    query = select(operations).where(operations.c.batch_id == batch_id)
    if targets is not None:
        query = query.where(operations.c.target.in_(targets))
    rows = tx.connection.execute(query.order_by(operations.c.created_at, operations.c.id))
    return [StoredOrder(**row._mapping) for row in rows]


def open_orders(tx: Tx, batch_id: str, limit: int) -> list[StoredOrder]:
    """Return and lock a batch's open orders, oldest first."""
    query = select(operations).where((operations.c.batch_id == batch_id) & operations.c.status.in_(OPEN))
    oldest = query.order_by(operations.c.created_at, operations.c.id).limit(limit)
    return [StoredOrder(**row._mapping) for row in tx.connection.execute(tx.held(oldest))]


def summaries(tx: Tx, ids: Collection[str]) -> dict[str, list[tuple[str, str | None, int]]]:
    """Return for each batch how many of its orders have which status and outcome."""
    columns = (operations.c.batch_id, operations.c.status, operations.c.outcome)
    counted = select(*columns, func.count().label("number")).where(operations.c.batch_id.in_(ids)).group_by(*columns)
    found: dict[str, list[tuple[str, str | None, int]]] = {key: [] for key in ids}
    for row in tx.connection.execute(counted):
        found[row.batch_id].append((row.status, row.outcome, row.number))
    return found


def levels(tx: Tx, ids: Collection[str]) -> dict[str, dict[str, int]]:
    """Return for each batch how many of its orders have which level of verdict."""
    level = func.coalesce(operations.c.verdict["level"].as_string(), "pending").label("level")
    counted = select(operations.c.batch_id, level, func.count()).where(operations.c.batch_id.in_(ids))
    found: dict[str, dict[str, int]] = {key: {} for key in ids}
    for key, name, number in tx.connection.execute(counted.group_by(operations.c.batch_id, "level")):
        found[key][name] = number
    return found


def holds_targets(tx: Tx, key: str, now: datetime) -> bool:
    """Return whether an order of a batch holds its target."""
    held = (operations.c.batch_id == key) & (operations.c.held_until > now)
    return tx.connection.execute(select(operations.c.id).where(held).limit(1)).first() is not None


def cancel(tx: Tx, key: str, now: datetime) -> None:
    """Mark a batch as cancelled."""
    tx.connection.execute(update(rows).where(rows.c.id == key).values(cancelled_at=now))


def _batch(row: Row[Any] | None) -> Batch | None:
    return None if row is None else Batch(**row._mapping)


def has_work_before(tx: Tx, order: StoredOrder, unfetched_since: datetime) -> bool:
    """Return whether an older order of the same batch is open; one that no agent has fetched counts only for a time."""
    earlier = (operations.c.batch_id == order.batch_id) & (operations.c.created_at < order.created_at)
    earlier &= operations.c.status.in_(OPEN) & operations.c.silent_at.is_(None)
    earlier &= (operations.c.status != "pending") | (operations.c.created_at > unfetched_since)
    return tx.connection.execute(select(operations.c.id).where(earlier).limit(1)).first() is not None
