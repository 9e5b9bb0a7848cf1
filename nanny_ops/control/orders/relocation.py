"""Waiting orders for guests that have moved: pass them to the agent on the new node, or end them with the reason."""

from dataclasses import replace
from datetime import datetime
from typing import Any

from nanny_ops.control.accounts import audit
from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders import lifecycle as operations
from nanny_ops.control.orders.store import relocation_store as store
from nanny_ops.control.orders.store.order_store import Operation
from nanny_ops.protocol.clock import micros
from nanny_ops.protocol.operation import Outcome, Status

#: Maximum number of orders in one sweep, to limit the time of the write transaction.
SWEEP = 200


def sweep(tx: Tx, now: datetime) -> list[Operation]:
    """Pass waiting orders to the agent on their guest's new node; return those that had to be ended instead."""
    ended = []
    for operation, node, located in store.list_misplaced(tx, SWEEP):
        if located is None:
            ended.append(_lost(tx, operation, node, now))
        else:
            _follow(tx, operation, node, located, now)
    return ended


def leave(tx: Tx, operation: Operation, now: datetime) -> Operation | None:
    """Handle an order whose agent wants to start it; return its end if the guest is not on that node any more."""
    for stray, node, located in store.list_misplaced(tx, 1, operation.id):
        return _lost(tx, stray, node, now) if located is None else _follow(tx, stray, node, located, now)
    return None


def _follow(tx: Tx, operation: Operation, node: str, agent_id: str, now: datetime) -> Operation:
    # This update makes the old agent drop the order; the order then belongs to the other agent.
    reason = f"The guest has moved to {node}; the order went to the agent there."
    cancelled = replace(operation, status=Status.CANCELLED.value, outcome=Outcome.CANCELLED.value, reason=reason)
    operations.announce(tx, cancelled, "update", micros(now))
    moved = {"agent_id": agent_id, "status": Status.PENDING.value, "delivered_at": None, "asked_at": None}
    request = {**operation.request, "node": node} if "node" in operation.request else operation.request
    changed: dict[str, Any] = {**moved, "request": request, "reason": "", "updated_at": micros(now)}
    operations.announce(tx, operations.change(tx, operation, **changed), "create", micros(now))
    detail = {"from": operation.agent_id, "to": agent_id, "target": operation.target}
    audit.note(tx, f"{operation.kind}.follow", operation.id, now, operation.team_id, **detail)
    return cancelled


def _lost(tx: Tx, operation: Operation, node: str, now: datetime) -> Operation:
    where = f"has moved to {node}, where no agent runs" if node else "is gone"
    reason = f"The guest {where}; the order was not started."
    return operations.move(
        tx, operation, Status.FAILED, now, outcome=Outcome.TARGET_LOST.value, reason=reason, asked_at=None
    )
