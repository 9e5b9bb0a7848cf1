"""Fresh readings of Proxmox VE: ask agents for one, and tell whether one has arrived.

Agents read Proxmox VE every five minutes, which is too seldom for a decision about a guest that moves or restarts. All
times here are by the control plane's clock, so the clocks of the nodes may differ from it. Every wait for a reading
needs a limit: an agent may be unable to read, and a clock that is set back leaves ``since`` in the future.
"""

import asyncio
from collections.abc import Callable, Collection, Sequence
from datetime import datetime, timedelta

from nanny_ops.control.agents import capability
from nanny_ops.control.agents import query as query_service
from nanny_ops.control.agents.agent_service import is_silent
from nanny_ops.control.agents.store import agent_store, node_claim_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.fleet import series, usage
from nanny_ops.control.fleet.store import inventory_store, proxmox_store, reading_store
from nanny_ops.control.fleet.store.inventory_store import Reporter

#: An agent is not asked again this soon. No answer is lost by that: it repeats each requested reading after 12 seconds.
PAUSE = timedelta(seconds=5)
#: A report counts as an answer for this long after a question, which covers that repeated reading.
ANSWERED_WITHIN = timedelta(seconds=30)
#: An agent that cannot be asked for a reading has sent one by then, at its default interval.
POLLED_WITHIN = timedelta(minutes=6)
#: Agents that are asked at once, and waited for; more answers would keep the control plane from its orders.
MAX_ASKED = 100
#: Seconds between two looks for the answers.
POLL_INTERVAL = 0.1


def ask(tx: Tx, team_id: str, scope: str, now: datetime) -> None:
    """Ask the agents of a cluster or a standalone host to read Proxmox VE now; it may be called at every step.

    All agents of a cluster are asked, since a guest counts as moved only once its old and its new node have said so.
    """
    agent_ids = set(askable(tx, team_id, [scope], now))
    asked = reading_store.asked_between(tx, agent_ids, now - PAUSE, now)
    query_service.ask(tx, agent_ids - asked, "proxmox", now)


def was_asked(tx: Tx, agent_id: str, now: datetime) -> bool:
    """Return whether a report that arrives now is probably the answer to a question."""
    return bool(reading_store.asked_between(tx, {agent_id}, now - ANSWERED_WITHIN, now))


def read_since(tx: Tx, scope: str, vmid: int, since: datetime) -> bool:
    """Return whether the stored node and status of a guest are from a reading that began at ``since`` or later.

    It is false while the guest has left its stored node, and its new node has not reported it yet. An agent that cannot
    be asked makes it true with its next poll.
    """
    guest = proxmox_store.known_guest(tx, scope, vmid)
    if guest is None or guest.gone_at is not None:
        return True  # no reading will say more of it
    last = inventory_store.reporter(tx, guest.reported_by)
    if last is None:  # an agent without inventories reports guest by guest
        return guest.updated_at >= since
    if not _began_since(last, since):
        return False
    if guest.unknown_since is not None or guest.status == "unknown":
        return True
    return last.usage is not None and usage.guest_key(guest.kind, vmid) in series.unpack(last.usage).keys


def askable(tx: Tx, team_id: str, scopes: Sequence[str], now: datetime) -> list[str]:
    """Return the agents of some scopes that would answer a question; of many, those of the first scopes.

    Agents that are silent, do not read Proxmox VE or are not current are left out.
    """
    rank = {scope: number for number, scope in enumerate(scopes[:MAX_ASKED])}
    agents = agent_store.in_scopes(tx, [team_id], list(rank))
    able = [agent.id for agent in agents if capability.is_current(agent) and not is_silent(agent, now)]
    reporters = inventory_store.reporters_by_agent(tx, able)
    return sorted(reporters, key=lambda agent_id: rank.get(reporters[agent_id].scope, len(rank)))[:MAX_ASKED]


async def ask_and_wait(
    database: Database, clock: Callable[[], datetime], agent_ids: Collection[str], seconds: float
) -> None:
    """Ask agents to read Proxmox VE now, and wait until all have answered, but at most ``seconds``."""
    if not agent_ids:
        return
    since = clock()
    await database.write(lambda tx: query_service.ask(tx, agent_ids, "proxmox", since))
    monotonic = asyncio.get_running_loop().time
    until = monotonic() + seconds
    while monotonic() < until:  # it polls, since another control plane may get the answers
        if await database.read(lambda tx: _have_answered(tx, agent_ids, since)):
            return
        await asyncio.sleep(POLL_INTERVAL)


def _have_answered(tx: Tx, agent_ids: Collection[str], since: datetime) -> bool:
    """Return whether all these agents have reported a new reading, and none has a guest that another still lists."""
    if not all(_began_since(last, since) for last in inventory_store.reporters_by_agent(tx, agent_ids).values()):
        return False
    claims = (node_claim_store.of_agent(tx, agent_id) for agent_id in agent_ids)
    return not any(claim is not None and claim.state == "moving" for claim in claims)


def _began_since(last: Reporter, since: datetime) -> bool:
    """Return whether a reading began at ``since`` or later; without an age, its arrival counts."""
    return last.heard_at >= since and last.heard_at - usage.age_on_arrival(last.usage) >= since
