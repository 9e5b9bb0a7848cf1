"""Orders that agents hold in their signed schedules."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from sqlalchemy import ColumnElement, delete, func, insert, select

from nanny_ops.control.db.columns import Instant, pack_times, unpack_times
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import operations
from nanny_ops.control.db.tables.schedule import offline_orders as rows
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.schedules.store.schedule_run_store import Run
from nanny_ops.protocol.operation import OPEN

_TIMES = [column.name for column in operations.c if isinstance(column.type, Instant)]


@dataclass(frozen=True)
class OfflineOrder:
    """An order that an agent may start by itself; ``draft`` is the order as it was signed, with the same ID."""

    id: str
    team_id: str
    agent_id: str
    schedule_id: str
    occurrence: datetime
    place: str
    draft: dict[str, Any]


def put(tx: Tx, orders: Sequence[OfflineOrder]) -> None:
    """Store orders, replacing those with the same IDs."""
    tx.connection.execute(delete(rows).where(rows.c.id.in_([order.id for order in orders])))
    tx.execute(insert(rows), *({**vars(order), "draft": pack_times(order.draft)} for order in orders))


def filter_by(tx: Tx, **values: Any) -> list[OfflineOrder]:
    """Return the orders with these values of columns."""
    query = select(rows).filter_by(**values).order_by(rows.c.place)
    return [
        OfflineOrder(**{**row._asdict(), "draft": unpack_times(row.draft, _TIMES)})
        for row in tx.connection.execute(query)
    ]


def open_orders(tx: Tx, run: Run) -> list[StoredOrder]:
    """Return and lock the orders of a run that were placed or reported and have not ended."""
    query = select(operations).where(_of_run(run), operations.c.status.in_(OPEN)).order_by(operations.c.id)
    return [StoredOrder(**row._mapping) for row in tx.connection.execute(tx.held(query))]


def count_orders(tx: Tx, run: Run) -> dict[str, int]:
    """Return the number of a run's orders by outcome, and of open ones by status."""
    outcome = func.coalesce(operations.c.outcome, operations.c.status)
    query = select(outcome, func.count()).where(_of_run(run)).group_by(outcome).order_by(outcome)
    return {row[0]: row[1] for row in tx.connection.execute(query)}


def _of_run(run: Run) -> ColumnElement[bool]:
    return operations.c.id.in_(select(rows.c.id).filter_by(schedule_id=run.schedule_id, occurrence=run.occurrence))
