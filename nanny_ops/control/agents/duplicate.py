"""Agents that may not be the machine that their orders are meant for. They get none until a user decides.

There are three signs. Two machines with one identity keep replacing each other's streams. A refresh token is reused
long after it was exchanged: a copy (or an old snapshot) of the token file, which ends the identity for both. Or an
agent claims a node or a guest without evidence (:mod:`nanny_ops.control.fleet.node_claim`, and ``guest_claim``).
"""

from dataclasses import replace
from datetime import datetime, timedelta

import structlog

from nanny_ops.control.agents.store import agent_store, duplicate_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.agents.store.duplicate_store import Duplicate
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events import fleet_events
from nanny_ops.control.events.store import event_store
from nanny_ops.control.fleet.store import inventory_store
from nanny_ops.control.support.rate_counter import RateCounter
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.text.clock import stamp

log = structlog.get_logger()
#: Number of replaced streams that show two machines, and the period in seconds.
REPLACEMENTS, WINDOW = 2, 60.0
#: Maximum number of agents whose replacements are counted.
AGENTS = 20_000
#: How long replaced streams count after the last one, if they may also be those of a bad connection.
EXPIRY = timedelta(hours=1)
#: Topic of the event for operators; agents cannot subscribe to it.
TOPIC, KIND = "agents", "duplicate_identity"
#: What has shown a duplicate; the code is stored as its reason.
REPLACED, CLONED, COPIED, CLAIMED = "replaced", "cloned", "copied", "claimed"
CLAIMED_GUEST, UNPROVEN = "claimed_guest", "unproven"
_SENTENCES = {
    REPLACED: "Two machines open event streams with this identity and replace each other's.",
    CLONED: "Two machines run with this identity, such as a machine and its clone.",
    COPIED: "An old refresh token was used again: the token file was copied, or restored from a backup.",
    CLAIMED: "The agent reports the node of another agent.",
    CLAIMED_GUEST: "The agent reports a guest that the agent of another node still has.",
    UNPROVEN: "The agent reports a node of a cluster, and nothing shows that it runs there.",
}


class Replacements:
    """Counts replaced streams in this process's memory."""

    def __init__(self) -> None:
        """Start with no counts."""
        self._seen, self._displaced = RateCounter(WINDOW, AGENTS), RateCounter(WINDOW, AGENTS)

    def note(self, agent_id: str, now: datetime, old: str = "", new: str = "") -> str:
        """Count that the stream of the process ``new`` replaces that of ``old``; return what that shows, if anything.

        After a lost connection the process is the same, and after a restart the old one never returns. Agents that
        do not name their process cannot be told from one on a bad connection.
        """
        at = now.timestamp()
        if new and old != new:
            self._displaced.add((agent_id, old), at, at)
        if new and (old == new or not self._displaced.of((agent_id, new), at)):
            return ""
        self._seen.add(agent_id, at, at)
        if len(self._seen.of(agent_id, at)) < REPLACEMENTS:
            return ""
        return CLONED if new else REPLACED


def flag(tx: Tx, agent_id: str, reason: str, now: datetime) -> None:
    """Mark an agent as a duplicate; emit an event if that is new."""
    agent = agent_store.find(tx, agent_id)
    if agent is None or agent.status == "revoked":
        return
    until = now + EXPIRY if reason == REPLACED else None
    known = duplicate_store.get_many(tx, [agent_id], now).get(agent_id)
    if known is not None:
        if known.until is not None or reason == COPIED:
            duplicate_store.put(tx, replace(known, until=until, reason=reason))
        return
    duplicate_store.put(tx, Duplicate(agent_id, agent.team_id, now, until, reason))
    detail = {"agent_id": agent_id, "hostname": agent.hostname, "since": stamp(now), "reason": _SENTENCES[reason]}
    payload = {"action": "create", "record": detail}
    event_store.log(tx, team_id=agent.team_id, topic=TOPIC, subject=agent_id, kind=KIND, payload=payload, at=now)
    _emit(
        tx,
        agent,
        "agent.duplicate",
        now,
        reason=str(explain(duplicate_store.get_many(tx, [agent_id], now)[agent_id])),
    )
    log.warning("duplicate identity", agent=agent_id, hostname=agent.hostname, reason=_SENTENCES[reason])


def clear(tx: Tx, agent_id: str, now: datetime) -> bool:
    """Let an agent get orders again; return whether it was a duplicate."""
    agent = agent_store.find(tx, agent_id)
    if agent is None or not duplicate_store.get_many(tx, [agent_id], now):
        return False
    duplicate_store.delete_for_agent(tx, agent_id)
    _emit(tx, agent, "agent.confirmed", now)
    return True


def clear_claim(tx: Tx, agent_id: str, now: datetime) -> None:
    """Let an agent get orders again after its claim has ended, unless it is also a clone."""
    known = duplicate_store.get_many(tx, [agent_id], now).get(agent_id)
    if known is not None and known.reason in {CLAIMED, CLAIMED_GUEST, UNPROVEN}:
        clear(tx, agent_id, now)


def explain(duplicate: Duplicate) -> Advice:
    """Return why an agent gets no orders, and what a user can do."""
    own = duplicate.agent_id
    confirm, revoke = Action.CONFIRM_AGENT(own), Action.REVOKE_AGENT(own)
    revoke_holder = Action.REVOKE_AGENT(duplicate.holder_id or "ID")
    if duplicate.reason == UNPROVEN:
        node = f"{duplicate.claimed} of {duplicate.cluster_name}"
        remedy = Advice.of(f"If it is your node {node}, run ", confirm, "; otherwise ", revoke)
    elif duplicate.reason == CLAIMED_GUEST:
        remedy = Advice.of(
            f"If guest {duplicate.claimed} is not on its node, run ", revoke, "; otherwise ", revoke_holder
        )
    elif duplicate.holder_id:
        remedy = Advice.of(f"If it is {duplicate.claimed} installed again, run ", revoke_holder, "; otherwise ", revoke)
    elif duplicate.reason == COPIED:
        remedy = Advice.of("Run 'nanny-agent register --force' on each of its machines, then ", revoke)
    else:
        remedy = Advice.of("Stop the clone, or run 'nanny-agent register --force' on it; then ", confirm)
    cause = _SENTENCES.get(duplicate.reason, duplicate.reason)
    return Advice.of(f"{cause} It gets no tasks until a user decides. ", remedy, ".")


def refusal(tx: Tx, team_id: str, agent_id: str, now: datetime) -> Advice:
    """Return why an agent gets no orders; empty if it does."""
    found = tx.found(("duplicates", team_id), lambda: duplicate_store.of_team(tx, team_id, now)).get(agent_id)
    return Advice.of("The agent is a duplicate. ", explain(found)) if found else Advice()


def _emit(tx: Tx, agent: Agent, kind: str, now: datetime, **detail: str) -> None:
    name, scope = agent.hostname.partition(".")[0], agent.cluster_pk or agent.id
    where = fleet_events.Place(agent.team_id, scope, agent.cluster_pk, inventory_store.cluster_name(tx, scope))
    event = fleet_events.Change(
        kind, f"node/{name}"[:64], name=name, node=name, detail={"agent_id": agent.id, **detail}
    )
    fleet_events.emit(tx, where, [event], now)
