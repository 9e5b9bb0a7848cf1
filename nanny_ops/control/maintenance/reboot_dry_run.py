"""The dry run of a node's reboot. The node answers, with the check that the reboot itself has to pass."""

import asyncio
from collections.abc import Callable
from datetime import datetime, timedelta

from msgspec import to_builtins

from nanny_ops.control.agents import capability
from nanny_ops.control.agents.agent_service import is_silent
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.dependencies import node_storage
from nanny_ops.control.fleet import shared_services
from nanny_ops.control.fleet.store import inventory_store
from nanny_ops.control.maintenance.drain import reading_of
from nanny_ops.control.orders import lifecycle, order_service
from nanny_ops.control.orders.order_kind import Draft
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.errors import Conflict
from nanny_ops.protocol.drain import ClusterReading, DrainSpec
from nanny_ops.protocol.logic import node_reboot
from nanny_ops.protocol.loss import UNKNOWN, Loss
from nanny_ops.protocol.operation import OPEN

#: Seconds to wait for the answer, which is less than a client waits, and between two looks for it.
TIMEOUT, POLL_INTERVAL = 25.0, 0.2
_SPARED = "At present the reboot takes no data of Ceph offline, and HA would fence no other node."


async def ask(database: Database, clock: Callable[[], datetime], agent: Agent, user_id: str, *, force: bool) -> Loss:
    """Return the answer of a cluster's node. Raises Conflict if the node would refuse the reboot."""
    check = await _await_check(database, clock, agent, user_id) if not _why_not_asked(agent, clock()) else None
    return await database.read(lambda tx: answer(tx, check, agent, clock(), force=force))


def _why_not_asked(agent: Agent, now: datetime) -> str:
    if refusal := capability.refusal_of(agent, "check a reboot beforehand"):
        return refusal
    return "Its agent is not responding." if is_silent(agent, now) else ""


async def _await_check(database: Database, clock: Callable[[], datetime], agent: Agent, user_id: str) -> StoredOrder:
    placed = await database.write(lambda tx: place(tx, agent, user_id, clock()))
    monotonic = asyncio.get_running_loop().time
    until = monotonic() + TIMEOUT
    while monotonic() < until:  # it polls, since another control plane may get the answer
        found = await database.read(lambda tx: order_store.find(tx, placed.id))
        if found is None or found.status not in OPEN:
            break
        await asyncio.sleep(POLL_INTERVAL)
    return await database.write(lambda tx: _end(tx, placed, clock()))


def place(tx: Tx, agent: Agent, user_id: str, now: datetime) -> StoredOrder:
    """Order the check, which only reads."""
    draft = Draft(target="host", spec=to_builtins(DrainSpec(action="reboot-check", maintenance_id="none")))
    expires_at = now + timedelta(seconds=2 * TIMEOUT)
    return lifecycle.create(tx, order_service.build("drain", agent, draft, user_id, expires_at, now))


def answer(tx: Tx, check: StoredOrder | None, agent: Agent, now: datetime, *, force: bool) -> Loss:
    """Return what an ended check and the inventory say. Raises Conflict if the reboot would be refused."""
    reading = reading_of(check) if check else None
    of_node = node_reboot.objection(reading.gates) if reading else ""
    objection = f"{of_node} {node_storage.reboot_objection(tx, agent)}".strip()
    quorum = _about_quorum(tx, agent, reading)
    if objection and not force:
        advice = node_reboot.how_to_force(f"{agent.hostname} --host")
        raise Conflict(_joined(f"The reboot of {agent.hostname} would be refused.", objection, quorum, advice))
    if reading is None:
        cause = check.reason if check else _why_not_asked(agent, now)
        unknown = _joined(objection or node_reboot.UNKNOWN, cause, quorum)
        if check is not None and not force and shared_services.of(tx, agent).bind_nodes:
            raise Conflict(f"{unknown} Try again later.")
        return Loss(code=UNKNOWN, text=unknown, asks=False)
    text = _joined(objection, quorum) if objection else _joined(quorum, _SPARED)
    is_unknown = bool(quorum) and reading.votes is None and not _is_alone(tx, agent)
    return Loss(code=UNKNOWN if is_unknown else "cluster", text=text, asks=False)


def _about_quorum(tx: Tx, agent: Agent, reading: ClusterReading | None) -> str:
    """Return whether quorum would be lost; empty if the node's refusal already says so."""
    if reading and any(gate.name == "quorum" and gate.state != "unknown" for gate in reading.gates):
        return ""
    votes = reading.votes if reading else None
    if votes is None and _is_alone(tx, agent):
        return "The cluster has no other node that could lose quorum."
    return node_reboot.quorum_forecast(votes)


def _is_alone(tx: Tx, agent: Agent) -> bool:
    return len(inventory_store.node_names(tx, agent.cluster_pk or agent.id)) == 1


def _joined(*sentences: str) -> str:
    return " ".join(filter(None, sentences))


def _end(tx: Tx, placed: StoredOrder, now: datetime) -> StoredOrder:
    order = order_store.get(tx, placed.id, None, [placed.team_id]) or placed
    if order.status not in OPEN:
        return order
    return lifecycle.cancel(tx, order, f"The node did not answer within {TIMEOUT:.0f} s. {order.reason}".strip(), now)
