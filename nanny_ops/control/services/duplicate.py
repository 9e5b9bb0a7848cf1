"""Detect one identity on two machines, such as a cloned guest: report it once, and clear it when it has stopped.

There are two signs. The machines keep replacing each other's streams; that may also be a bad connection, so it counts
for an hour after the last replacement. Or a refresh token is reused long after it was exchanged: a copy (or an old
snapshot) of the token file. That ends the identity for both, and counts until it is revoked.
"""

from dataclasses import replace
from datetime import datetime, timedelta

import structlog

from nanny_ops.control.services.rate_counter import RateCounter
from nanny_ops.control.store import agent as agents
from nanny_ops.control.store import duplicate as store
from nanny_ops.control.store import event as events
from nanny_ops.control.store.database import Tx
from nanny_ops.control.store.duplicate import Duplicate
from nanny_ops.protocol.clock import micros, stamp

log = structlog.get_logger()
#: Number of replaced streams that show two machines, and the period in seconds.
REPLACEMENTS, WINDOW = 2, 60.0
#: Maximum number of agents whose replacements are counted.
AGENTS = 20_000
#: How long replaced streams count after the last one.
EXPIRY = timedelta(hours=1)
#: Topic of the event for operators; agents cannot subscribe to it.
TOPIC, KIND = "agents", "duplicate_identity"
REPLACED = "Two machines open event streams with this identity and replace each other's."
COPIED = "An old refresh token was used again: the token file was copied, or restored from a backup."


class Replacements:
    """Counts replaced streams in this process's memory."""

    def __init__(self) -> None:
        """Start with no counts."""
        self._seen = RateCounter(WINDOW, AGENTS)

    def note(self, agent_id: str, now: datetime) -> bool:
        """Count a replaced stream; return whether the rate shows two machines."""
        at = now.timestamp()
        self._seen.add(agent_id, at, at)
        return len(self._seen.of(agent_id, at)) >= REPLACEMENTS


def flag(tx: Tx, agent_id: str, reason: str, now: datetime) -> None:
    """Mark an agent's identity as shared by two machines; log an event if that is new."""
    agent = agents.find(tx, agent_id)
    if agent is None or agent.status == "revoked":
        return
    until = None if reason == COPIED else micros(now + EXPIRY)
    known = store.get_many(tx, [agent_id], micros(now)).get(agent_id)
    if known is not None:
        if known.until is not None:
            store.put(tx, replace(known, until=until, reason=reason))
        return
    store.put(tx, Duplicate(agent_id, agent.team_id, micros(now), until, reason))
    detail = {"agent_id": agent_id, "hostname": agent.hostname, "since": stamp(now), "reason": reason}
    payload = {"action": "create", "record": detail}
    events.log(tx, team_id=agent.team_id, topic=TOPIC, subject=agent_id, kind=KIND, payload=payload, at=micros(now))
    log.warning("duplicate identity", agent=agent_id, hostname=agent.hostname, reason=reason)
