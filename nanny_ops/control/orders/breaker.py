"""Circuit breaker for nodes: after repeated technical failures, the orders of parents on the node are paused.

After the pause, one order is tried: if it ends without a technical failure the others continue, otherwise the node is
paused again. Orders that a user placed individually are not paused.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Any

import msgspec

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events import fleet_events
from nanny_ops.control.fleet.store import inventory_store
from nanny_ops.control.orders.order_kind import find
from nanny_ops.control.orders.store import breaker_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.errors import NotFound
from nanny_ops.protocol.agents.agent import BreakerState
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.text.clock import stamp
from nanny_ops.protocol.text.local_times import moment
from nanny_ops.protocol.text.plural import counted
from nanny_ops.protocol.verdict import TargetVerdict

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


def record_result(tx: Tx, order: StoredOrder, now: datetime) -> None:
    """Count the end of a started order: a technical failure increments its agent's count, anything else resets it."""
    if not find(order.kind).limited or order.started_at is None or order.outcome == Outcome.CANCELLED:
        return
    if not find(order.kind).is_paused_with_node(order):
        return
    if order.verdict and msgspec.convert(order.verdict, TargetVerdict).reason("moved"):  # it says nothing of the node
        return
    breaker_store.lock(tx, order.agent_id)
    known = breaker_store.get(tx, order.agent_id)
    if order.outcome in TECHNICAL:
        failures = 1 if known is None else known.failures + 1
        reason = f"{order.outcome}: {order.reason}"[:REASON_CAP]
        opened = None if known is None else known.opened_at
        row = breaker_store.Breaker(order.agent_id, order.team_id, failures, reason, now, opened)
        breaker_store.put(tx, row, known=known is not None)
    elif known is not None:
        _close(tx, known, now, by=order.id)


def sweep(tx: Tx, rest: Pause, now: datetime) -> list[breaker_store.Breaker]:
    """Emit one event for each newly paused node, and return the nodes."""
    found = breaker_store.unannounced(tx, rest.failures, SWEEP)
    for row in found:
        breaker_store.put(tx, replace(row, opened_at=now), known=True)
        until = stamp(row.failed_at + rest.pause)
        detail = {"failures": row.failures, "reason": row.reason, "until": until}
        _emit(tx, row, "node.resting", now, **detail)
        audit.note(tx, "agent.rest", row.agent_id, now, row.team_id, failures=row.failures)
    return found


def wait_reason(tx: Tx, order: StoredOrder, rest: Pause, busy: bool, now: datetime) -> str:
    """Return why a step of a parent must wait for its node; empty if not. ``busy``: another order runs there."""
    is_affected = order.parent_id and find(order.kind).is_paused_with_node(order)
    row = breaker_store.get(tx, order.agent_id) if is_affected else None
    if row is None or row.failures < rest.failures:
        return ""
    until = row.failed_at + rest.pause
    reason = f"The node failed {counted(row.failures, 'time')} in a row, most recently with {row.reason}"
    if now < until:
        return f"{reason}; the node is paused until {moment(until)}, unless a user resumes it."
    return f"{reason}; another task is tried on the node first." if busy else ""


def paused_nodes(tx: Tx, ids: Collection[str], rest: Pause, now: datetime) -> Mapping[str, BreakerState]:
    """Return, by agent, the reason for each of these agents' nodes that is paused or being retried."""
    found = breaker_store.get_many(tx, ids)
    return {
        key: BreakerState(
            failures=row.failures,
            reason=row.reason,
            until=stamp(row.failed_at + rest.pause),
            trial=now >= row.failed_at + rest.pause,
        )
        for key, row in found.items()
        if row.failures >= rest.failures
    }


def resume(tx: Tx, person: Person, agent_id: str, now: datetime) -> agent_store.Agent:
    """End an agent's pause. Idempotent. Raises NotFound, Forbidden."""
    agent = agent_store.get(tx, agent_id, person.teams)
    if agent is None:
        raise NotFound(f"There is no agent '{agent_id[:64]}'.")
    person.require(agent.team_id, "operator", "patch")
    breaker_store.lock(tx, agent.id)
    if (row := breaker_store.get(tx, agent.id)) is not None:
        _close(tx, row, now, by=person.id)
        audit.note(tx, "agent.resume", agent.id, now, agent.team_id, failures=row.failures)
    return agent


def _close(tx: Tx, row: breaker_store.Breaker, now: datetime, *, by: str) -> None:
    """Reset the failure count; if the pause was announced, emit an event that names who ended it."""
    breaker_store.reset(tx, row.agent_id)
    if row.opened_at is not None:
        _emit(tx, row, "node.resumed", now, failures=row.failures, by=by)


def _emit(tx: Tx, row: breaker_store.Breaker, kind: str, now: datetime, **detail: Any) -> None:
    agent = agent_store.get_many(tx, [row.agent_id])[row.agent_id]
    name = agent.hostname.partition(".")[0]
    scope = agent.cluster_pk or agent.id
    cluster = inventory_store.cluster_name(tx, scope)
    where = fleet_events.Place(row.team_id, scope, agent.cluster_pk, cluster)
    event = fleet_events.Change(kind, f"node/{name}", name=name, node=name, detail={"agent_id": agent.id, **detail})
    fleet_events.emit(tx, where, [event], now)
