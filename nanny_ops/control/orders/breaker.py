"""Circuit breaker for nodes: after repeated technical failures, batch orders on the node are paused.

After the pause, one order is tried: if it ends without a technical failure the others continue, otherwise the node is
paused again. Orders that a user placed individually are not paused.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Any

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents.store import agent_store as agents
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events import fleet_events as change
from nanny_ops.control.fleet.store import inventory_store as inventory
from nanny_ops.control.orders.store import breaker_store as store
from nanny_ops.control.orders.store.order_store import Operation
from nanny_ops.errors import NotFound
from nanny_ops.protocol.agent import BreakerState
from nanny_ops.protocol.clock import from_micros, micros, stamp
from nanny_ops.protocol.operation import Outcome

#: Outcomes that are the node's fault and not the target's: a failing package is no reason to stop other orders.
TECHNICAL = frozenset(
    {
        Outcome.AGENT_ERROR,
        Outcome.DISK_FULL,
        Outcome.NO_PROXMOX,
        Outcome.TARGET_LOST,
        Outcome.TIMED_OUT,
        Outcome.UNKNOWN,
    }
)
REASON_CAP = 1024
#: Nodes announced per sweep: bounds the writer's time.
SWEEP = 200


@dataclass(frozen=True)
class Pause:
    """After how many consecutive failures a node is paused, and for how long."""

    failures: int = 3
    pause: timedelta = timedelta(minutes=15)


def record_result(tx: Tx, operation: Operation, now: datetime) -> None:
    """Count the end of a started patch: a technical failure increments its agent's count, anything else resets it."""
    if operation.kind != "patch" or operation.started_at is None or operation.outcome == Outcome.CANCELLED:
        return
    store.lock(tx, operation.agent_id)
    known = store.get(tx, operation.agent_id)
    if operation.outcome in TECHNICAL:
        failures = 1 if known is None else known.failures + 1
        reason = f"{operation.outcome}: {operation.reason}"[:REASON_CAP]
        opened = None if known is None else known.opened_at
        row = store.Breaker(operation.agent_id, operation.team_id, failures, reason, micros(now), opened)
        store.put(tx, row, known=known is not None)
    elif known is not None:
        _close(tx, known, now, by=operation.id)


def sweep(tx: Tx, rest: Pause, now: datetime) -> list[store.Breaker]:
    """Emit one event for each newly paused node, and return the nodes."""
    found = store.unannounced(tx, rest.failures, SWEEP)
    for row in found:
        store.put(tx, replace(row, opened_at=micros(now)), known=True)
        until = stamp(from_micros(row.failed_at) + rest.pause)
        detail = {"failures": row.failures, "reason": row.reason, "until": until}
        _emit(tx, row, "node.resting", now, **detail)
        audit.note(tx, "agent.rest", row.agent_id, now, row.team_id, failures=row.failures)
    return found


def wait_reason(tx: Tx, operation: Operation, rest: Pause, busy: bool, now: datetime) -> str:
    """Return why a batch order must wait for its node, or an empty string. ``busy``: another order runs there."""
    row = store.get(tx, operation.agent_id) if operation.batch_id else None
    if row is None or row.failures < rest.failures:
        return ""
    until = from_micros(row.failed_at) + rest.pause
    reason = f"Its node failed {row.failures} times in a row, last with {row.reason}"
    if now < until:
        return f"{reason}; it is paused until {stamp(until)}, unless a user resumes it."
    return f"{reason}; another order is tried there first." if busy else ""


def paused_nodes(tx: Tx, ids: Collection[str], rest: Pause, now: datetime) -> Mapping[str, BreakerState]:
    """Return, by agent, the reason for each of these agents' nodes that is paused or being retried."""
    found = store.get_many(tx, ids)
    return {
        key: BreakerState(
            failures=row.failures,
            reason=row.reason,
            until=stamp(from_micros(row.failed_at) + rest.pause),
            trial=now >= from_micros(row.failed_at) + rest.pause,
        )
        for key, row in found.items()
        if row.failures >= rest.failures
    }


def resume(tx: Tx, person: Person, agent_id: str, now: datetime) -> agents.Agent:
    """End an agent's pause. Idempotent. Raises NotFound, Forbidden."""
    agent = agents.get(tx, agent_id, person.teams)
    if agent is None:
        raise NotFound(f"There is no agent '{agent_id[:64]}'.")
    person.require(agent.team_id, "operator", "patch")
    store.lock(tx, agent.id)
    if (row := store.get(tx, agent.id)) is not None:
        _close(tx, row, now, by=person.id)
        audit.note(tx, "agent.resume", agent.id, now, agent.team_id, failures=row.failures)
    return agent


def _close(tx: Tx, row: store.Breaker, now: datetime, *, by: str) -> None:
    """Reset the failure count; if the pause was announced, emit an event that names who ended it."""
    store.reset(tx, row.agent_id)
    if row.opened_at is not None:
        _emit(tx, row, "node.resumed", now, failures=row.failures, by=by)


def _emit(tx: Tx, row: store.Breaker, kind: str, now: datetime, **detail: Any) -> None:
    agent = agents.get_many(tx, [row.agent_id])[row.agent_id]
    name = agent.hostname.partition(".")[0]
    scope = agent.cluster_pk or agent.id
    cluster = inventory.cluster_name(tx, scope)
    where = change.Place(row.team_id, scope, agent.cluster_pk, cluster)
    event = change.Change(kind, f"node/{name}", name=name, node=name, detail={"agent_id": agent.id, **detail})
    change.emit(tx, where, [event], micros(now))
