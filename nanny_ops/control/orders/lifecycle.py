"""The states of an order: created, delivered, running, ended. Each change is an event in the same commit."""

from dataclasses import replace
from datetime import datetime
from typing import Any

import structlog

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents import query as agent_query
from nanny_ops.control.agents.store import agent_store as agents
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events import fleet_events as changes
from nanny_ops.control.events.store import event_store as events
from nanny_ops.control.fleet.store import proxmox_store as inventory
from nanny_ops.control.orders import breaker
from nanny_ops.control.orders import parent as parent_order
from nanny_ops.control.orders.order_kind import Verb, channel_of, find, record_of
from nanny_ops.control.orders.store import order_store as store
from nanny_ops.control.orders.store.order_store import Operation
from nanny_ops.control.support.process_metrics import ProcessMetrics
from nanny_ops.errors import Conflict, Forbidden, NotFound
from nanny_ops.protocol.clock import from_micros, micros, stamp_micros
from nanny_ops.protocol.operation import ENDED, MOVES, OpenOperation, Outcome, Status
from nanny_ops.protocol.realtime import Action

log = structlog.get_logger()
#: Maximum operations expired per sweep; bounds the writer's time.
SWEEP = 200
#: Owner of scheduled checks: a thousand a day, shown as pending updates and not as events.
QUIET = frozenset({"survey"})
UNCONFIRMED_REBOOT = (
    "The agent acknowledged the reboot, and no report has shown in time that the target restarted; it is unknown "
    "whether it did. A report of the next hour that shows it is still accepted."
)
UNREPORTED = (
    "The agent began the reboot and did not report again in time; its outcome is unknown. A late result is "
    "still accepted."
)


def create(tx: Tx, operation: Operation, record: dict[str, Any] | None = None) -> Operation:
    """Store a new operation and send it to its agent; ``record`` is its ``record_of``, if precomputed."""
    store.add(tx, operation)
    emit_status(tx, operation)
    agent_query.record_order(operation.agent_id)
    announce(tx, operation, "create", operation.created_at, record)
    log_audit(tx, operation, "create", from_micros(operation.created_at))
    return operation


def move(tx: Tx, operation: Operation, to: Status, now: datetime, **values: Any) -> Operation:
    """Change the state of an operation and send it to its agent. Raises Conflict for an invalid transition."""
    if to not in MOVES[Status(operation.status)]:
        raise Conflict(f"The operation is {operation.status}; it cannot become {to}.", status=operation.status)
    changed = {**values, "status": to.value, "updated_at": micros(now)}
    if to in ENDED:
        # A recovered order knows its end before its result arrives.
        changed.setdefault("finished_at", (operation.status == Status.RUNNING and operation.finished_at) or micros(now))
    store.change(tx, operation.id, **changed)
    moved = replace(operation, **changed)
    emit_status(tx, moved)
    announce(tx, moved, "update", micros(now))
    if to in ENDED:
        log_audit(tx, moved, "end", now)
        breaker.record_result(tx, moved, now)
        emit_end(tx, moved, now)
        parent_order.wake_parent(tx, moved, now)
        agent_query.request_inventory(tx, moved, now)
    return moved


def change(tx: Tx, operation: Operation, **values: Any) -> Operation:
    """Change fields of an order that keeps its status; a new reason, or an agent that goes silent, is an event."""
    store.change(tx, operation.id, **values)
    changed = replace(operation, **values)
    if _shown(changed) != _shown(operation):
        emit_status(tx, changed)
    return changed


def requeue(tx: Tx, operation: Operation) -> Operation:
    """Make a running order pending again; only for an order whose process is known never to have started."""
    if operation.status != Status.RUNNING:
        return operation
    return change(tx, operation, status=Status.PENDING.value, started_at=None)


def log_audit(tx: Tx, operation: Operation, verb: Verb, now: datetime) -> None:
    """Write an entry about an order to the audit log."""
    action, detail = find(operation.kind).to_audit(operation, verb)
    audit.note(tx, action, operation.id, now, operation.team_id, **detail)


def _shown(operation: Operation) -> tuple[Any, ...]:
    """Return what followers of an order see of its status."""
    return operation.status, operation.outcome, operation.reason, operation.silent_at, operation.agent_id


def emit_status(tx: Tx, operation: Operation) -> None:
    """Emit an order's status and reason to its followers, with the timestamp of that status."""
    status = Status(operation.status)
    began = {
        Status.PENDING: operation.created_at,
        Status.DELIVERED: operation.delivered_at,
        Status.RUNNING: operation.started_at,
    }
    data = {"status": status.value, "outcome": operation.outcome, "reason": operation.reason}
    if status is Status.RUNNING and operation.silent_at is not None:
        data["silent_since"] = stamp_micros(operation.silent_at)
    events.emit(tx, operation, "status", data, began.get(status, operation.finished_at) or operation.updated_at)


def emit_end(tx: Tx, operation: Operation, now: datetime) -> None:
    """Emit the fleet's event of an order's end; a late result with another outcome emits a second one."""
    if operation.created_by in QUIET or not operation.agent_id:
        return
    agent = tx.found(("agent", operation.agent_id), lambda: agents.find(tx, operation.agent_id))
    if agent is None:
        return
    scope, name = agent.cluster_pk or agent.id, agent.hostname.partition(".")[0]
    cluster = tx.found(("cluster", scope), lambda: inventory.cluster_names(tx, {scope}).get(scope, ""))
    where = changes.Place(operation.team_id, scope, agent.cluster_pk, cluster)
    detail: dict[str, Any] = {
        "agent_id": agent.id,
        "operation_id": operation.id,
        "target": operation.target,
        "mode": operation.request.get("mode", ""),
        "status": operation.status,
        "outcome": operation.outcome,
        "reason": operation.reason,
        "batch_id": operation.batch_id or "",
    }
    if (operation.result or {}).get("unprotected"):
        detail["unprotected"] = 1
    is_host = operation.target == "host"
    about = f"node/{name}" if is_host else operation.target.replace(":", "/")
    event = changes.Change(f"{operation.kind}.ended", about, name=name if is_host else "", node=name, detail=detail)
    changes.emit(tx, where, [event], micros(now))


def announce(tx: Tx, operation: Operation, action: Action, at: int, record: dict[str, Any] | None = None) -> None:
    """Log an event that carries the operation's current record; an agent is not sent an order that it placed itself."""
    if not operation.agent_id or is_own(operation):
        return
    payload = {"action": action, "record": record or record_of(operation)}
    topic = channel_of(operation)
    events.log(
        tx, team_id=operation.team_id, topic=topic, subject=operation.agent_id, kind=action, payload=payload, at=at
    )


def open_for(tx: Tx, agent: HostAgent) -> list[OpenOperation]:
    """Return an agent's open orders, oldest first."""
    return [
        OpenOperation(topic=channel_of(item), record=record_of(item))
        for item in store.open_of(tx, agent.id)
        if not is_own(item)
    ]


def is_own(operation: Operation) -> bool:
    """Return whether the agent created this operation and is already running it; sending it back would run it twice."""
    return operation.created_by == operation.agent_id


def owned(tx: Tx, agent: HostAgent, operation_id: str) -> Operation:
    """Return the agent's operation. Raises NotFound, or Forbidden for another agent's."""
    found = store.of_agent(tx, operation_id, agent.id)
    if found is not None:
        return found
    if store.find(tx, operation_id) is None:
        raise NotFound(f"There is no operation '{operation_id}'.")
    raise Forbidden("This operation belongs to another agent.")


def count_end(counts: ProcessMetrics, operation: Operation) -> None:
    """Write an operation's end to the log and the counters: once, after the commit that ended it."""
    outcome = operation.outcome or "none"
    counts.operations.labels(operation.kind, outcome).inc()
    began = operation.started_at or operation.created_at
    log.info(
        "operation ended",
        id=operation.id,
        agent=operation.agent_id,
        kind=operation.kind,
        target=operation.target,
        status=operation.status,
        outcome=outcome,
        seconds=round(((operation.finished_at or began) - began) / 1_000_000, 1),
    )


def cancel(tx: Tx, operation: Operation, reason: str, now: datetime) -> Operation:
    """Cancel an operation: store the state first, then notify the agent. Raises Conflict if it has ended."""
    if operation.status == Status.CANCELLED:
        return operation
    cancelled = move(tx, operation, Status.CANCELLED, now, outcome=Outcome.CANCELLED.value, reason=reason)
    log_audit(tx, operation, "cancel", now)
    return cancelled


def sweep(tx: Tx, now: datetime) -> list[Operation]:
    """Expire operations that have not ended in time, a bounded number at once; return them."""
    return [expire(tx, operation, now) for operation in store.overdue(tx, micros(now), SWEEP)]


def expire(tx: Tx, operation: Operation, now: datetime) -> Operation:
    """End an overdue operation; the reason names the step that did not happen in time."""
    if operation.kind == "reboot" and operation.status == Status.RUNNING:
        reason = UNREPORTED if operation.claim else UNCONFIRMED_REBOOT
        return move(tx, operation, Status.EXPIRED, now, outcome=Outcome.UNKNOWN.value, reason=reason)
    reason = {
        Status.PENDING: "The agent did not fetch it in time.",
        Status.DELIVERED: "The agent did not start it in time.",
    }.get(Status(operation.status), "The agent did not report its end in time; a late result is still accepted.")
    if operation.kind == "patch" and operation.started_at is not None:
        # There may be a last line without a newline, such as a prompt.
        events.emit_rest_of_outputs(tx, operation, micros(now))
    return move(tx, operation, Status.EXPIRED, now, outcome=Outcome.EXPIRED.value, reason=reason)
