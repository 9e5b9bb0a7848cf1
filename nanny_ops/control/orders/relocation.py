"""An order of any kind that has not begun follows its guest to the agent on the new node, or ends with the reason.

Only the inventory says where an order goes. An agent that misses a guest has the cluster read again, and its order
waits for that: a VMID on another node may be another guest, which only the reading of that node shows.
"""

from dataclasses import replace
from datetime import datetime, timedelta

from nanny_ops.control.accounts import audit
from nanny_ops.control.agents import capability
from nanny_ops.control.agents.agent_service import health
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import fresh_reading, missing_agent
from nanny_ops.control.fleet.store import inventory_store
from nanny_ops.control.orders import lifecycle, order_kind
from nanny_ops.control.orders import target as order_target
from nanny_ops.control.orders.store import lease_store, relocation_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.errors import Conflict, NotFound, ValidationFailed
from nanny_ops.protocol.operation import Outcome, Status

#: Maximum number of orders in one sweep, to limit the time of the write transaction.
SWEEP = 200
#: How long an order waits for the reading of an agent that was asked for one.
PATIENCE = timedelta(seconds=90)
#: Seconds after which its agent asks again meanwhile.
RETRY_AFTER = 2


def sweep(tx: Tx, now: datetime) -> list[StoredOrder]:
    """Pass waiting orders to the agent on their guest's new node; return those that had to be ended instead."""
    left = [_follow(tx, order, node, now) for order, node in relocation_store.list_misplaced(tx, SWEEP)]
    return [order for order in left if order.status == Status.FAILED]


def leave(tx: Tx, order: StoredOrder, now: datetime) -> StoredOrder | None:
    """Handle an order whose agent wants to start it; return its end there if the guest has left that node."""
    misplaced = relocation_store.list_misplaced(tx, 1, order.id) if order.vmid or order.guest_id else []
    return _follow(tx, *misplaced[0], now) if misplaced else None


def await_reading(tx: Tx, order: StoredOrder, node: str, now: datetime) -> tuple[StoredOrder, str]:
    """Return an order whose agent sees its guest on ``node``, and why it waits; one that has waited too long is ended.

    ``node`` is empty if the agent does not miss the guest.
    """
    if not _is_other_member(tx, order, node):
        return _with_missed_at(tx, order, None), ""
    scope = _scope(tx, order)
    agent = order_target.agent_on(tx, order.team_id, scope, node)
    since = min(order.spec.missed_at or now, now)  # the clock may have been set back
    if now - since >= (PATIENCE if agent is None or capability.is_current(agent) else fresh_reading.POLLED_WITHIN):
        silence = f"The agent there has not reported the guest. {_how_to_check(node)}"
        return _give_up(tx, order, node, silence if agent else str(missing_agent.explain(tx, scope, node)), now), ""
    fresh_reading.ask(tx, order.team_id, scope, now)
    return _with_missed_at(tx, order, since), f"Guest {order.vmid} is on {node} now, which has not reported it yet."


def _is_other_member(tx: Tx, order: StoredOrder, node: str) -> bool:
    if not (node and order.vmid) or lifecycle.is_own(order):
        return False
    own = inventory_store.reporter(tx, order.agent_id)
    return own is not None and node != own.node and node in inventory_store.node_names(tx, own.scope)


def _with_missed_at(tx: Tx, order: StoredOrder, at: datetime | None) -> StoredOrder:
    if order.spec.missed_at == at:
        return order
    return lifecycle.change(tx, order, request=order.with_request(replace(order.spec, missed_at=at)).request)


def _follow(tx: Tx, order: StoredOrder, node: str, now: datetime) -> StoredOrder:
    """Return the end of an order for the agent that has had it; ``node`` is empty if the guest is gone."""
    if not node:
        return _fail(tx, order, Outcome.TARGET_LOST, "The guest is gone; the task was not started.", now)
    scope = _scope(tx, order)
    agent = order_target.agent_on(tx, order.team_id, scope, node)
    if agent is None:
        return _give_up(tx, order, node, str(missing_agent.explain(tx, scope, node)), now)
    if health(agent.last_seen, now) == "offline":
        return _give_up(tx, order, node, f"The agent there is offline. {_how_to_check(node)}", now)
    if agent.id in order.spec.former_agents:  # an agent never takes up an order that it has dropped
        return _give_up(
            tx,
            order,
            node,
            "The guest was migrated away and back while the task was waiting. Start the task again.",
            now,
        )
    try:
        capability.require(agent, order.kind)
        fitted = order_kind.find(order.kind).for_agent(tx, order, agent, now)
    except (Conflict, NotFound, ValidationFailed) as error:
        # A rollout answers a lost target with a new draft, which leaves out what the agent cannot do.
        outcome = Outcome.TARGET_LOST if order.parent_id else Outcome.REFUSED
        return _give_up(tx, order, node, error.message, now, outcome)
    return _hand_over(tx, fitted, node, agent, now)


def _hand_over(tx: Tx, order: StoredOrder, node: str, agent: Agent, now: datetime) -> StoredOrder:
    # This update makes the old agent drop the order; the order then belongs to the other agent.
    reason = f"The guest was migrated to {node}; the task was passed to the agent there."
    cancelled = replace(order, status=Status.CANCELLED.value, outcome=Outcome.CANCELLED.value, reason=reason)
    lifecycle.announce(tx, cancelled, "update", now)
    spec = order.spec
    spec = replace(spec, node=spec.node and node, former_agents=[*spec.former_agents, order.agent_id], missed_at=None)
    passed = lifecycle.change(
        tx,
        order,
        agent_id=agent.id,
        status=Status.PENDING.value,
        delivered_at=None,
        asked_at=None,
        request=order.with_request(spec).request,
        reason=reason,
        updated_at=now,
    )
    lifecycle.announce(tx, passed, "create", now)
    detail = {"from": order.agent_id, "to": agent.id, "target": order.target}
    audit.note(tx, f"{order.kind}.follow", order.id, now, order.team_id, **detail)
    return cancelled


def _give_up(
    tx: Tx, order: StoredOrder, node: str, why: str, now: datetime, outcome: Outcome = Outcome.TARGET_LOST
) -> StoredOrder:
    return _fail(tx, order, outcome, f"The guest is on {node}; the task was not started. {why}", now)


def _fail(tx: Tx, order: StoredOrder, outcome: Outcome, reason: str, now: datetime) -> StoredOrder:
    return lifecycle.move(tx, order, Status.FAILED, now, outcome=outcome.value, reason=reason, asked_at=None)


def _how_to_check(node: str) -> str:
    return f"Run 'nanny-agent status' on {node} to see why, and start the task again once the agent reports."


def _scope(tx: Tx, order: StoredOrder) -> str:
    return lease_store.scope_of(tx, order.agent_id, order.vmid)
