"""Parent orders, which place other orders: each step is one transaction, so a restart loses and repeats nothing."""

import uuid
from abc import ABC, abstractmethod
from datetime import datetime
from typing import Any, cast

from nanny_ops.control.db.database import Tx
from nanny_ops.control.events import fleet_events
from nanny_ops.control.orders import order_kind
from nanny_ops.control.orders.order_kind import OrderKind, Request, Response, Verb
from nanny_ops.control.orders.store import lease_store, order_store, wakeup_store
from nanny_ops.control.orders.store.order_store import NEVER, StoredOrder
from nanny_ops.protocol.operation import OPEN, Status
from nanny_ops.protocol.order import OrderResult


class ParentKind(OrderKind[Request, OrderResult, Response], ABC):
    """A kind of order that the control plane runs itself by placing orders, which have its ID as ``parent_id``."""

    @abstractmethod
    def advance(self, tx: Tx, order: StoredOrder, now: datetime) -> datetime | None:
        """Advance an order by one step; return when the next one is due, unless a child ends before."""

    def revise(self, tx: Tx, order: StoredOrder, now: datetime) -> None:
        """Update the result of an order that is woken after its end; most kinds have nothing to update."""
        del tx, order, now

    @abstractmethod
    def admit(self, tx: Tx, parent: StoredOrder, child: StoredOrder, now: datetime) -> str:
        """Return why a child must wait when its agent asks to begin; empty if it need not."""

    @abstractmethod
    def describe(self, order: StoredOrder) -> dict[str, Any]:
        """Return what names an order in the audit log, in place of an agent."""

    def to_audit(self, order: StoredOrder, verb: Verb) -> tuple[str, dict[str, Any]]:
        """Return the action and the details of an entry in the audit log."""
        return f"{self.name}.{verb}", self.describe(order) | ({"outcome": order.outcome} if verb == "end" else {})

    def build(self, team_id: str, spec: dict[str, Any], created_by: str, now: datetime) -> StoredOrder:
        """Return a new order, which has no agent and does not expire; not yet stored."""
        key, at = f"{self.name}-{uuid.uuid4()}", now
        return StoredOrder(key, team_id, "", self.name, Status.PENDING.value, "fleet", spec, created_by, at, at, NEVER)


def emit(
    tx: Tx, team_id: str, key: str, event: str, detail: dict[str, Any], now: datetime, *, name: str = "", node: str = ""
) -> None:
    """Emit an event of the fleet, such as ``rollout.ended``, about the parent order with this ID."""
    change = fleet_events.Change(event, f"{event.partition('.')[0]}/{key}", key, name, node, detail)
    fleet_events.emit(tx, fleet_events.Place(team_id, "", None, ""), [change], now)


def lock(tx: Tx, team_id: str) -> None:
    """Lock a team's parent orders, which share services and clusters, against other control planes."""
    lease_store.lock_target(tx, team_id, "parent orders")


def advance(tx: Tx, order_id: str, team_id: str, now: datetime) -> StoredOrder | None:
    """Advance a parent order by one step; return the order if that ended it."""
    lock(tx, team_id)
    wakeup_store.clear(tx, order_id)
    parent = order_store.get(tx, order_id, None, [team_id])
    if parent is None:
        return None
    if parent.status not in OPEN:
        _kind_of(parent).revise(tx, parent, now)
        return None
    if (next_at := _kind_of(parent).advance(tx, parent, now)) is not None:
        wakeup_store.add(tx, parent, next_at)
        return None
    after = order_store.find(tx, order_id)
    return after if after is not None and after.status not in OPEN else None


def advance_due(tx: Tx, now: datetime) -> int:
    """Advance each due order by one step, in the caller's transaction; return their number."""
    due = wakeup_store.due(tx, now)
    for order_id, team_id in due.items():
        advance(tx, order_id, team_id, now)
    return len(due)


def postpone(tx: Tx, order_id: str, team_id: str, until: datetime) -> None:
    """Replace an order's wakeups with a later one."""
    wakeup_store.clear(tx, order_id)
    wakeup_store.add_by_id(tx, order_id, team_id, until)


def wake_parent(tx: Tx, child: StoredOrder, now: datetime) -> None:
    """Schedule a step of an order's parent, if it has one."""
    if child.parent_id:
        wakeup_store.add_by_id(tx, child.parent_id, child.team_id, now)


def wait_reason(tx: Tx, child: StoredOrder, now: datetime) -> str:
    """Return why an order's parent does not let it begin now; empty if it may."""
    parent = order_store.find(tx, child.parent_id) if child.parent_id else None
    return "" if parent is None else _kind_of(parent).admit(tx, parent, child, now)


def _kind_of(parent: StoredOrder) -> ParentKind[Any, Any]:
    return cast("ParentKind[Any, Any]", order_kind.find(parent.kind))
