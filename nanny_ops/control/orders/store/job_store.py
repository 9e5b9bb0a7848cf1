"""Jobs: orders that any control plane of the database may run.

``claim`` names the process that runs one, ``lease_token`` counts its starts, and ``updated_at`` is the last renewal.
"""

from collections.abc import Collection
from dataclasses import dataclass, fields
from datetime import datetime

from sqlalchemy import bindparam, select, update

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import operations
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.protocol.operation import OPEN, Status


@dataclass(frozen=True)
class OpenJob:
    """What decides whether a job may start."""

    id: str
    kind: str
    target: str
    claim: str | None
    lease_token: int
    updated_at: datetime


#: Built once: it runs after every commit that logs events. The first condition selects the index of agents.
_OPEN = (
    select(*(operations.c[field.name] for field in fields(OpenJob)))
    .where(operations.c.agent_id.is_(None) & operations.c.status.in_(OPEN))
    .where(operations.c.kind.in_(bindparam("kinds", expanding=True)))
    .order_by(operations.c.created_at, operations.c.id)
)
_LOCK = select(operations).where(operations.c.id == bindparam("order_id")).with_for_update()


def list_open(tx: Tx, kinds: Collection[str]) -> list[OpenJob]:
    """Return the open jobs of all teams, oldest first."""
    return [OpenJob(*row) for row in tx.connection.execute(_OPEN, {"kinds": list(kinds)})]


def lock(tx: Tx, order_id: str) -> StoredOrder | None:
    """Return a job of any team, locked until the commit."""
    row = tx.connection.execute(_LOCK, {"order_id": order_id}).first()
    return None if row is None else StoredOrder(**row._mapping)


def change_claimed(tx: Tx, holder: str, ids: Collection[str], **values: datetime | None) -> None:
    """Change those of these jobs that a process still runs."""
    held = operations.c.id.in_(ids) & (operations.c.claim == holder) & (operations.c.status == Status.RUNNING)
    tx.connection.execute(update(operations).where(held).values(**values))
