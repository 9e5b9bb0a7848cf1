"""Find and delete old orders, with the rows that belong to them."""

from collections.abc import Collection, Iterator
from datetime import datetime
from typing import Any

from sqlalchemy import Column, delete, exists, or_, select, update

from nanny_ops.control.db.columns import metadata, unindexed
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import operations, package_changes, patch_reports
from nanny_ops.control.db.tables.corpus import corpus_documents
from nanny_ops.control.db.tables.plane import output_pieces
from nanny_ops.control.db.tables.rollout import rollout_targets, rollouts
from nanny_ops.control.db.tables.thread import runs
from nanny_ops.control.events.store import event_store
from nanny_ops.control.orders.store import piece_store
from nanny_ops.control.orders.store.order_store import UNLISTED
from nanny_ops.protocol.operation import ENDED, OPEN

#: Tables whose rows are deleted with their order; a reference from any other table keeps the order.
OWNED_TABLES = (corpus_documents, output_pieces, package_changes, patch_reports, rollout_targets, rollouts, runs)
#: Names of columns that refer to an order without a foreign key.
REFERENCE_COLUMNS = frozenset({"operation_id", "removed_by"})


def with_outputs(tx: Tx, before: datetime, limit: int) -> list[str]:
    """Return orders with output that ended before an instant and whose outputs were not dropped yet, oldest first."""
    chosen = operations.c.outputs_dropped_at.is_(None) & (operations.c.finished_at < before)
    chosen &= operations.c.kind != "playbook"
    chosen &= or_(
        operations.c.kind.in_(("patch", "investigation", "generation", "synthetic")),
        operations.c.script_id.is_not(None),
    )
    chosen &= operations.c.status.in_(ENDED)
    oldest = select(operations.c.id).where(chosen).order_by(operations.c.finished_at).limit(limit)
    return list(tx.connection.execute(tx.held(oldest, pass_over=True)).scalars())


def mark_outputs_dropped(tx: Tx, ids: Collection[str], now: datetime) -> None:
    """Delete what the database has of the output of these orders, and record that it was deleted."""
    piece_store.remove_all(tx, ids)
    tx.connection.execute(update(operations).where(operations.c.id.in_(ids)).values(outputs_dropped_at=now))


def old(tx: Tx, before: datetime, now: datetime, limit: int) -> list[str]:
    """Return orders that ended before an instant and to which nothing refers any more, oldest first.

    The orders of a parent are deleted when all of them are old, so that its summary stays correct. Playbook
    runs have retention settings of their own.
    """
    other = operations.alias("other")
    is_recent = or_(other.c.finished_at.is_(None), other.c.finished_at >= before, other.c.status.not_in(ENDED))
    # Not "in ENDED": SQLite would use the index of statuses, which finds every order that ever ended.
    chosen = operations.c.status.not_in(OPEN) & (operations.c.finished_at < before)
    chosen &= operations.c.kind != "playbook"
    chosen &= or_(operations.c.held_until.is_(None), operations.c.held_until < now)
    chosen &= ~exists().where((other.c.parent_id == operations.c.parent_id) & is_recent)
    for column in _references():
        # Packages are many and looked up by their index; the other tables are short, and read once.
        looked_up = ~exists().where(column == operations.c.id)
        chosen &= looked_up if column.index else operations.c.id.not_in(select(column).where(column.is_not(None)))
    oldest = select(operations.c.id).where(chosen).order_by(operations.c.finished_at).limit(limit)
    return list(tx.connection.execute(tx.held(oldest, pass_over=True)).scalars())


def old_unlisted(tx: Tx, before: datetime, limit: int) -> list[str]:
    """Return regression checks that ended before an instant; what they have found is kept with their targets."""
    has_ended = unindexed(operations.c.finished_at < before)  # the index of the key is used
    found = select(operations.c.id).where(operations.c.request_key == UNLISTED, has_ended).limit(limit)
    return list(tx.connection.execute(tx.held(found, pass_over=True)).scalars())


def drop(tx: Tx, ids: Collection[str]) -> None:
    """Delete orders with the rows that belong to them."""
    for table in OWNED_TABLES:
        tx.connection.execute(delete(table).where(table.c.operation_id.in_(ids)))
    event_store.delete_for_orders(tx, ids)
    tx.connection.execute(delete(operations).where(operations.c.id.in_(ids)))


def _references() -> Iterator[Column[Any]]:
    """Yield the columns of other tables that refer to an order, with or without a foreign key."""
    for table in metadata.tables.values():
        if table not in OWNED_TABLES and table is not operations:
            for column in table.columns:
                if column.name in REFERENCE_COLUMNS or column.references(operations.c.id):
                    yield column
