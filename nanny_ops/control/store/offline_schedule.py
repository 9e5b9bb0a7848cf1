"""Orders that agents hold in their signed schedules."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from sqlalchemy import delete, insert, select

from nanny_ops.control.store.database import Tx
from nanny_ops.control.store.schedule_tables import offline_orders as rows


@dataclass(frozen=True)
class OfflineOrder:
    """An order that an agent may start by itself; ``draft`` is the order as it was signed, with the same ID."""

    id: str
    team_id: str
    agent_id: str
    schedule_id: str
    occurrence: int
    place: str
    draft: dict[str, Any]


def put(tx: Tx, orders: Sequence[OfflineOrder]) -> None:
    """Store orders, replacing those with the same IDs."""
    tx.connection.execute(delete(rows).where(rows.c.id.in_([order.id for order in orders])))
    tx.execute(insert(rows), *map(vars, orders))


def having(tx: Tx, **values: Any) -> list[OfflineOrder]:
    """Return the orders with these values of columns."""
    query = select(rows).filter_by(**values).order_by(rows.c.place)
    return [OfflineOrder(**row._mapping) for row in tx.connection.execute(query)]
