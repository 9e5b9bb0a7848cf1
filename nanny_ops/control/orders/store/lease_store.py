"""Which order holds a target, which ones wait for it, and which leases have expired."""

from datetime import datetime

from sqlalchemy import BindParameter, ColumnElement, bindparam, case, func, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agents, operations
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.protocol.operation import OPEN, Status
from nanny_ops.protocol.text.clock import EPOCH

NOT_STARTED = OPEN - {Status.RUNNING}
#: Waiting orders that are notified at once when their target is free.
WAITING = 20


def same_target(scope: str | BindParameter[str], target: str | BindParameter[str]) -> ColumnElement[bool]:
    """Match one target: a guest by its cluster and number, whichever node it is on; a host by its agent."""
    among = case((operations.c.vmid.is_(None), None), else_=agents.c.cluster_pk)
    return (operations.c.target == target) & (func.coalesce(among, agents.c.id) == scope)


#: Built once, since each claim and each sweep uses them.
CLUSTER_OF = select(agents.c.cluster_pk).where(agents.c.id == bindparam("agent"))
WITH_AGENT = select(operations).join(agents, agents.c.id == operations.c.agent_id)
HOLDS = operations.c.held_until > bindparam("now")
WAITS = (
    operations.c.status.in_(NOT_STARTED)
    & (operations.c.asked_at > bindparam("since"))
    & (operations.c.expires_at > bindparam("now"))
)
_ON_TARGET = WITH_AGENT.where(same_target(bindparam("scope"), bindparam("target")))
_HOLDER = _ON_TARGET.where(HOLDS).limit(1)
_WAITERS = _ON_TARGET.where(WAITS).order_by(operations.c.created_at, operations.c.id).limit(WAITING)
_HELD_BACK = (
    select(operations.c.id)
    .where(operations.c.asked_at == EPOCH, operations.c.status.in_(NOT_STARTED), operations.c.parent_id.is_(None))
    .where(operations.c.agent_id == bindparam("agent"), operations.c.target == bindparam("target"))
    .where(operations.c.created_by == bindparam("author"), operations.c.created_at < bindparam("before"))
    .where(operations.c.expires_at > bindparam("now"))
    .order_by(operations.c.created_at)
    .limit(1)
)
_EXPIRED = (
    select(operations)
    .where(operations.c.status == Status.RUNNING, operations.c.lease_until <= bindparam("now"))
    .where(operations.c.silent_at.is_(None))
    .order_by(operations.c.lease_until)
    .limit(bindparam("most"))
)


def lock_target(tx: Tx, scope: str, target: str) -> None:
    """Serialize the assignment of a target across processes; within a process the writer does so anyway."""
    tx.lock(f"target {scope} {target}")


def scope_of(tx: Tx, agent_id: str, vmid: int | None) -> str:
    """Return the scope in which a target's name is unique: for a guest the agent's cluster, otherwise the agent."""
    return (tx.connection.execute(CLUSTER_OF, {"agent": agent_id}).scalar() if vmid is not None else None) or agent_id


def on_target(tx: Tx, scope: str, target: str, now: datetime) -> StoredOrder | None:
    """Return the order that a target is held for, if any."""
    row = tx.connection.execute(_HOLDER, {"scope": scope, "target": target, "now": now}).first()
    return None if row is None else StoredOrder(**row._mapping)


def waiting(tx: Tx, scope: str, target: str, now: datetime, queued_since: datetime) -> list[StoredOrder]:
    """Return the orders that have asked for a target since an instant and wait for it, the oldest first."""
    rows = tx.connection.execute(_WAITERS, {"scope": scope, "target": target, "now": now, "since": queued_since})
    return [StoredOrder(**row._mapping) for row in rows]


def held_back_before(tx: Tx, order: StoredOrder, now: datetime) -> str | None:
    """Return the ID of an earlier order with the same author and target that waits outside the queue."""
    same = {"agent": order.agent_id, "target": order.target, "author": order.created_by}
    return tx.connection.execute(_HELD_BACK, {**same, "before": order.created_at, "now": now}).scalar()


def list_expired(tx: Tx, now: datetime, limit: int) -> list[StoredOrder]:
    """Return running orders whose lease has expired and that are not marked yet."""
    rows = tx.connection.execute(tx.held(_EXPIRED, pass_over=True), {"now": now, "most": limit})
    return [StoredOrder(**row._mapping) for row in rows]
