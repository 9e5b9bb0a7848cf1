"""Waiting orders for guests that have moved: pass them to the agent on the new node, or end them with the reason."""

from dataclasses import replace
from datetime import datetime
from typing import Any

from nanny_ops.control.accounts import audit
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import missing_agent
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.orders import lifecycle, order_kind
from nanny_ops.control.orders.store import relocation_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.protocol.operation import Outcome, Status

#: Maximum number of orders in one sweep, to limit the time of the write transaction.
SWEEP = 200


def sweep(tx: Tx, now: datetime) -> list[StoredOrder]:
    """Pass waiting orders to the agent on their guest's new node; return those that had to be ended instead."""
    ended, kinds = [], [str(name) for name in order_kind.NAMES if order_kind.find(name).follows_guest]
    for order, node, located in relocation_store.list_misplaced(tx, kinds, SWEEP):
        if located is None:
            ended.append(_lost(tx, order, node, now))
        else:
            _follow(tx, order, node, located, now)
    return ended


def leave(tx: Tx, order: StoredOrder, now: datetime) -> StoredOrder | None:
    """Handle an order whose agent wants to start it; return its end if the guest is not on that node any more."""
    for stray, node, located in relocation_store.list_misplaced(tx, [order.kind], 1, order.id):
        return _lost(tx, stray, node, now) if located is None else _follow(tx, stray, node, located, now)
    return None


def _follow(tx: Tx, order: StoredOrder, node: str, agent_id: str, now: datetime) -> StoredOrder:
    # This update makes the old agent drop the order; the order then belongs to the other agent.
    reason = f"The guest has moved to {node}; the order went to the agent there."
    cancelled = replace(order, status=Status.CANCELLED.value, outcome=Outcome.CANCELLED.value, reason=reason)
    lifecycle.announce(tx, cancelled, "update", now)
    moved = {"agent_id": agent_id, "status": Status.PENDING.value, "delivered_at": None, "asked_at": None}
    request = {**order.request, "node": node} if "node" in order.request else order.request
    changed: dict[str, Any] = {**moved, "request": request, "reason": "", "updated_at": now}
    lifecycle.announce(tx, lifecycle.change(tx, order, **changed), "create", now)
    detail = {"from": order.agent_id, "to": agent_id, "target": order.target}
    audit.note(tx, f"{order.kind}.follow", order.id, now, order.team_id, **detail)
    return cancelled


def _lost(tx: Tx, order: StoredOrder, node: str, now: datetime) -> StoredOrder:
    scope = proxmox_store.cluster_of(tx, order.agent_id) or order.agent_id
    if not node:
        reason = "The guest is gone; the order was not started."
    elif decision := missing_agent.awaited_decision(tx, scope, node):
        reason = f"The guest is on {node}; the order was not started. {decision}"
    else:
        reason = f"The guest has moved to {node}, where no agent runs; the order was not started."
    return lifecycle.move(
        tx, order, Status.FAILED, now, outcome=Outcome.TARGET_LOST.value, reason=reason, asked_at=None
    )
