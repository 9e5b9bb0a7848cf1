"""Parent orders, which place other orders: each step is one transaction, so a restart loses and repeats nothing."""

from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders import order_kind
from nanny_ops.control.orders.store import lease_store, order_store, wakeup_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.protocol.clock import micros
from nanny_ops.protocol.operation import OPEN


def lock(tx: Tx, team_id: str) -> None:
    """Lock a team's parent orders, which share services and clusters, against other control planes."""
    lease_store.lock_target(tx, team_id, "parent orders")


def advance(tx: Tx, order_id: str, team_id: str, now: datetime) -> StoredOrder | None:
    """Advance a parent order by one step; return the order if that ended it."""
    lock(tx, team_id)
    wakeup_store.clear(tx, order_id)
    parent = order_store.get(tx, order_id, None, [team_id])
    if parent is None or parent.status not in OPEN:
        return None
    if (next_at := order_kind.find(parent.kind).advance(tx, parent, now)) is not None:
        wakeup_store.add(tx, parent, micros(next_at))
        return None
    after = order_store.find(tx, order_id)
    return after if after is not None and after.status not in OPEN else None


def advance_due(tx: Tx, now: datetime) -> int:
    """Advance each due order by one step, in the caller's transaction; return their number."""
    due = wakeup_store.due(tx, micros(now))
    for order_id, team_id in due.items():
        advance(tx, order_id, team_id, now)
    return len(due)


def postpone(tx: Tx, order_id: str, team_id: str, until: datetime) -> None:
    """Replace an order's wakeups with a later one."""
    wakeup_store.clear(tx, order_id)
    wakeup_store.add_by_id(tx, order_id, team_id, micros(until))


def wake_parent(tx: Tx, child: StoredOrder, now: datetime) -> None:
    """Schedule a step of an order's parent, if it has one."""
    if parent_id := _parent_id(child):
        wakeup_store.add_by_id(tx, parent_id, child.team_id, micros(now))


def wait_reason(tx: Tx, child: StoredOrder, now: datetime) -> str:
    """Return why an order's parent does not let it begin now; empty if it may."""
    parent = order_store.find(tx, parent_id) if (parent_id := _parent_id(child)) else None
    return "" if parent is None else order_kind.find(parent.kind).admit(tx, parent, child, now)


def _parent_id(child: StoredOrder) -> str:
    """Return the ID of the parent order; a batch is no order."""
    return "" if child.batch_id is None or child.batch_id.startswith("batch-") else child.batch_id
