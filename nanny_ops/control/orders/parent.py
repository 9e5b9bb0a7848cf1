"""Parent orders, which place other orders: each step is one transaction, so a restart loses and repeats nothing."""

from datetime import datetime, timedelta

from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders import order_kind
from nanny_ops.control.orders.store import lease_store as locks
from nanny_ops.control.orders.store import order_store as store
from nanny_ops.control.orders.store import wakeup_store as wakeup
from nanny_ops.control.orders.store.order_store import Operation
from nanny_ops.control.patching.store import batch_store as patch_batch
from nanny_ops.protocol.clock import micros
from nanny_ops.protocol.operation import OPEN

#: An agent that has not fetched its order by then is taken to be away.
FETCHED_WITHIN = timedelta(minutes=3)


def lock(tx: Tx, team_id: str) -> None:
    """Lock a team's parent orders, which share services and clusters, against other control planes."""
    locks.lock_target(tx, team_id, "parent orders")


def advance(tx: Tx, order_id: str, team_id: str, now: datetime) -> Operation | None:
    """Advance a parent order by one step; return the order if that ended it."""
    lock(tx, team_id)
    wakeup.clear(tx, order_id)
    parent = store.get(tx, order_id, None, [team_id])
    if parent is None or parent.status not in OPEN:
        return None
    if (next_at := order_kind.find(parent.kind).advance(tx, parent, now)) is not None:
        wakeup.add(tx, parent, micros(next_at))
        return None
    after = store.find(tx, order_id)
    return after if after is not None and after.status not in OPEN else None


def advance_due(tx: Tx, now: datetime) -> int:
    """Advance each due order by one step, in the caller's transaction; return their number."""
    due = wakeup.due(tx, micros(now))
    for order_id, team_id in due.items():
        advance(tx, order_id, team_id, now)
    return len(due)


def postpone(tx: Tx, order_id: str, team_id: str, until: datetime) -> None:
    """Replace an order's wakeups with a later one."""
    wakeup.clear(tx, order_id)
    wakeup.add_by_id(tx, order_id, team_id, micros(until))


def wake_parent(tx: Tx, child: Operation, now: datetime) -> None:
    """Schedule a step of an order's parent, if it has one."""
    if parent_id := _parent_id(child):
        wakeup.add_by_id(tx, parent_id, child.team_id, micros(now))


def wait_reason(tx: Tx, child: Operation, now: datetime) -> str:
    """Return why an order's parent or batch does not let it begin now; empty if it may."""
    if child.request.get("last") and patch_batch.has_work_before(tx, child, micros(now - FETCHED_WITHIN)):
        return "The control plane runs in this guest, so the rest of its batch comes first."
    parent = store.find(tx, parent_id) if (parent_id := _parent_id(child)) else None
    return "" if parent is None else order_kind.find(parent.kind).admit(tx, parent, child, now)


def _parent_id(child: Operation) -> str:
    """Return the ID of the parent order; a batch is no order."""
    return "" if child.batch_id is None or child.batch_id.startswith("batch-") else child.batch_id
