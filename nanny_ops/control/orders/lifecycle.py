"""The states of an order: created, delivered, running, ended. Each change is an event in the same commit."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import datetime
from typing import Any

import structlog

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents import query as query_service
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events import fleet_events
from nanny_ops.control.events.store import event_store
from nanny_ops.control.fleet import fresh_reading
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.orders import breaker, parent
from nanny_ops.control.orders.order_kind import Verb, channel_of, find, record_of
from nanny_ops.control.orders.store import lease_store, order_store
from nanny_ops.control.orders.store.order_store import UNLISTED, StoredOrder
from nanny_ops.control.support.process_metrics import ProcessMetrics
from nanny_ops.errors import Conflict, Forbidden, NotFound
from nanny_ops.protocol.agents.realtime import Action
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.operation import ENDED, MOVES, OpenOperation, Outcome, Status
from nanny_ops.protocol.text.clock import stamp_optional

log = structlog.get_logger()
#: Maximum orders expired per sweep; bounds the writer's time.
SWEEP = 200
#: Owners of scheduled checks: a thousand a day, shown as pending updates and not as events.
QUIET = frozenset({"survey", UNLISTED})
#: The outcomes of a job whose guest may have moved; the next order should find it.
_GUEST_MISSED = frozenset({Outcome.TARGET_LOST, Outcome.TARGET_UNKNOWN})


def create(tx: Tx, order: StoredOrder, record: dict[str, Any] | None = None) -> StoredOrder:
    """Store a new order and send it to its agent; ``record`` is its ``record_of``, if precomputed."""
    order_store.add(tx, order)
    emit_status(tx, order)
    query_service.record_order(order.agent_id)
    announce(tx, order, "create", order.created_at, record)
    log_audit(tx, order, "create", order.created_at)
    return order


def move(tx: Tx, order: StoredOrder, to: Status, now: datetime, **values: Any) -> StoredOrder:
    """Change the state of an order and send it to its agent. Raises Conflict for an invalid transition."""
    if to not in MOVES[Status(order.status)]:
        raise Conflict(f"The task is {order.status}; it cannot become {to}.", status=order.status)
    changed = {**values, "status": to.value, "updated_at": now}
    # A recovered order knows its end before its result arrives.
    known_end = order.finished_at if order.status == Status.RUNNING else None
    if to in ENDED:
        changed.setdefault("finished_at", known_end or now)
        if "verdict" not in changed and (verdict := find(order.kind).judge(replace(order, **changed))):
            changed["verdict"] = verdict
    order_store.change(tx, order.id, **changed)
    moved = replace(order, **changed)
    emit_status(tx, moved)
    announce(tx, moved, "update", now)
    if to in ENDED:
        log_audit(tx, moved, "end", now)
        if order.created_by != UNLISTED:  # it must not pause the patches of its node
            breaker.record_result(tx, moved, now)
        emit_end(tx, moved, now, is_recovered=known_end is not None)
        parent.wake_parent(tx, moved, now)
        find(order.kind).on_end(tx, moved, now)
        if moved.vmid and moved.started_at and moved.outcome in _GUEST_MISSED:
            fresh_reading.ask(tx, moved.team_id, lease_store.scope_of(tx, moved.agent_id, moved.vmid), now)
    return moved


def change(tx: Tx, order: StoredOrder, **values: Any) -> StoredOrder:
    """Change fields of an order that keeps its status; a new reason, or an agent that goes silent, is an event."""
    order_store.change(tx, order.id, **values)
    changed = replace(order, **values)
    if _shown(changed) != _shown(order):
        emit_status(tx, changed)
    return changed


def requeue(tx: Tx, order: StoredOrder) -> StoredOrder:
    """Make a running order pending again; only for an order whose process is known never to have started."""
    if order.status != Status.RUNNING:
        return order
    return change(tx, order, status=Status.PENDING.value, started_at=None)


def log_audit(tx: Tx, order: StoredOrder, verb: Verb, now: datetime) -> None:
    """Write an entry about an order to the audit log."""
    if order.created_by == UNLISTED:
        return
    action, detail = find(order.kind).to_audit(order, verb)
    if verb == "create" and order.spec.emergency:
        detail["emergency"] = order.spec.emergency
    audit.note(tx, action, order.id, now, order.team_id, **detail)


def _shown(order: StoredOrder) -> tuple[Any, ...]:
    """Return what followers of an order see of its status."""
    return order.status, order.outcome, order.reason, order.silent_at, order.agent_id


def emit_status(tx: Tx, order: StoredOrder) -> None:
    """Emit an order's status and reason to its followers, with the timestamp of that status."""
    status = Status(order.status)
    began = {
        Status.PENDING: order.created_at,
        Status.DELIVERED: order.delivered_at,
        Status.RUNNING: order.started_at,
    }
    data = {"status": status.value, "outcome": order.outcome, "reason": order.reason}
    if status is Status.RUNNING and order.silent_at is not None:
        data["silent_since"] = stamp_optional(order.silent_at)
    event_store.emit(tx, order, "status", data, began.get(status, order.finished_at) or order.updated_at)


def emit_end(tx: Tx, order: StoredOrder, now: datetime, *, is_recovered: bool = False) -> None:
    """Emit the fleet's event of an order's end; a late result with another outcome emits a second one."""
    earlier = {"recovered": True, "finished_at": stamp_optional(order.finished_at)} if is_recovered else {}
    emit_to_fleet(tx, order, "ended", lambda: find(order.kind).end_detail(order) | earlier, now)


def emit_to_fleet(tx: Tx, order: StoredOrder, happened: str, more: Callable[[], dict[str, Any]], now: datetime) -> None:
    """Emit a fleet's event about an order; ``more`` returns its further details."""
    if order.created_by in QUIET or not order.agent_id or find(order.kind).is_quiet(order):
        return
    agent = tx.found(("agent", order.agent_id), lambda: agent_store.find(tx, order.agent_id))
    if agent is None:
        return
    scope, name = agent.cluster_pk or agent.id, agent.hostname.partition(".")[0]
    cluster = tx.found(("cluster", scope), lambda: proxmox_store.cluster_names(tx, {scope}).get(scope, ""))
    where = fleet_events.Place(order.team_id, scope, agent.cluster_pk, cluster)
    detail: dict[str, Any] = {
        "agent_id": agent.id,
        "operation_id": order.id,
        "target": order.target,
        "mode": order.spec.mode,
        "status": order.status,
        "outcome": order.outcome,
        "reason": order.reason,
        "batch_id": order.parent_id or "",
        **more(),
    }
    is_host = order.target == "host"
    about = f"node/{name}" if is_host else target_key.parse(order.target).resource
    kind = f"{order.kind}.{happened}"
    event = fleet_events.Change(kind, about, name=name if is_host else "", node=name, detail=detail)
    fleet_events.emit(tx, where, [event], now)


def announce(tx: Tx, order: StoredOrder, action: Action, at: datetime, record: dict[str, Any] | None = None) -> None:
    """Log an event that carries the order's current record; an agent is not sent an order that it placed itself."""
    if not order.agent_id or is_own(order):
        return
    payload = {"action": action, "record": record or record_of(order)}
    topic = channel_of(order)
    event_store.log(tx, team_id=order.team_id, topic=topic, subject=order.agent_id, kind=action, payload=payload, at=at)


def open_for(tx: Tx, agent_ids: Sequence[str]) -> list[list[OpenOperation]]:
    """Return the open orders of each of these agents, oldest first."""
    found = order_store.open_by_agent(tx, agent_ids)
    return [
        [OpenOperation(topic=channel_of(item), record=record_of(item)) for item in found[key] if not is_own(item)]
        for key in agent_ids
    ]


def is_own(order: StoredOrder) -> bool:
    """Return whether the agent created this order and is already running it; sending it back would run it twice."""
    return order.created_by == order.agent_id


def owned(tx: Tx, agent: HostAgent, order_id: str) -> StoredOrder:
    """Return the agent's order. Raises NotFound, or Forbidden for another agent's."""
    found = order_store.of_agent(tx, order_id, agent.id)
    if found is not None:
        return found
    if order_store.find(tx, order_id) is None:
        raise NotFound(f"There is no task '{order_id}'.")
    raise Forbidden("This task belongs to another agent.")


def count_end(counts: ProcessMetrics, order: StoredOrder) -> None:
    """Write an order's end to the log and the counters: once, after the commit that ended it."""
    outcome = order.outcome or "none"
    if order.created_by != UNLISTED:
        counts.operations.labels(order.kind, outcome).inc()
    if order.verdict and order.spec.mode == "apply":
        counts.verdicts.labels(order.verdict["level"]).inc()
    began = order.started_at or order.created_at
    log.info(
        "operation ended",
        id=order.id,
        agent=order.agent_id,
        kind=order.kind,
        target=order.target,
        status=order.status,
        outcome=outcome,
        seconds=round(((order.finished_at or began) - began).total_seconds(), 1),
    )


def cancel(tx: Tx, order: StoredOrder, reason: str, now: datetime) -> StoredOrder:
    """Cancel an order: store the state first, then notify the agent. Raises Conflict if it has ended."""
    if order.status == Status.CANCELLED:
        return order
    cancelled = move(tx, order, Status.CANCELLED, now, outcome=Outcome.CANCELLED.value, reason=reason)
    log_audit(tx, order, "cancel", now)
    return cancelled


def sweep(tx: Tx, now: datetime) -> list[StoredOrder]:
    """Expire orders that have not ended in time, a bounded number at once; return them."""
    return [expire(tx, order, now) for order in order_store.overdue(tx, now, SWEEP)]


def expire(tx: Tx, order: StoredOrder, now: datetime) -> StoredOrder:
    """End an overdue order."""
    outcome, reason = find(order.kind).on_expiry(tx, order, now)
    return move(tx, order, Status.EXPIRED, now, outcome=outcome.value, reason=reason)
