"""Agents: health, status, visibility and revocation."""

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from typing import Literal

from nanny_ops.control.accounts.principal import HostAgent, Principal
from nanny_ops.control.agents import capability
from nanny_ops.control.agents import duplicate as duplicate_service
from nanny_ops.control.agents.store import agent_store, duplicate_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.agents.store.duplicate_store import Duplicate
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import fact_store
from nanny_ops.errors import Forbidden, NotFound, Unavailable
from nanny_ops.protocol.agents import agent as wire
from nanny_ops.protocol.agents.agent import BreakerState, UnreadSection
from nanny_ops.protocol.agents.enrollment import OFFLINE_AFTER, STALE_AFTER, AgentStatus
from nanny_ops.protocol.text.clock import stamp_optional

#: Sections that an agent must be able to read; without them nothing else of a cluster is known.
FIRST = ("cluster", "resources", "rights")

Health = Literal["healthy", "stale", "offline", "unknown"]


def health(last_seen: datetime | None, now: datetime) -> Health:
    """Return the health of an agent by the time since its last report; ``unknown`` if it never reported."""
    if last_seen is None:
        return "unknown"
    silence = now - last_seen
    if silence > timedelta(seconds=OFFLINE_AFTER):
        return "offline"
    return "stale" if silence > timedelta(seconds=STALE_AFTER) else "healthy"


def is_silent(agent: Agent | None, now: datetime) -> bool:
    """Check whether the last reports of an agent are too old to describe the current state."""
    return agent is None or agent.status == "revoked" or health(agent.last_seen, now) in {"offline", "unknown"}


def seen_by(tx: Tx, caller: Principal, agent_id: str) -> Agent:
    """Return an agent of the person's teams, or the requesting agent itself. Raises NotFound or Forbidden."""
    if isinstance(caller, HostAgent) and caller.id != agent_id:
        raise Forbidden("An agent may only read its own status.")
    found = agent_store.get(tx, agent_id, caller.teams)
    if found is None:
        raise NotFound(f"There is no agent '{agent_id}'.")
    return found


def require_current_team(tx: Tx, caller: HostAgent) -> None:
    """Raise Unavailable if the agent was moved to another team, which the session cache does not have yet."""
    found = agent_store.find(tx, caller.id)
    if found is not None and found.team_id != caller.team_id:
        raise Unavailable("This agent was moved to another team a moment ago; send the request again.")


def duplicated(tx: Tx, found: Sequence[Agent], now: datetime) -> Mapping[str, Duplicate]:
    """Return, by agent id, which of these agents are duplicates."""
    return duplicate_store.get_many(tx, [agent.id for agent in found], now)


def unread(tx: Tx, found: Sequence[Agent]) -> Mapping[str, list[UnreadSection]]:
    """Return, by agent id, the sections of Proxmox VE that agents cannot read, with the reason."""
    lines = fact_store.section_failures(tx, [agent.id for agent in found], FIRST)
    return {
        agent_id: [
            UnreadSection(section=fact.section, state=fact.state, privilege=fact.privilege, reason=fact.reason)
            for fact in of_agent
        ]
        for agent_id, of_agent in lines.items()
    }


def status(agent: Agent, now: datetime, duplicate: Duplicate | None = None) -> AgentStatus:
    """Return an agent as ``GET /api/agent/{agent_id}`` shows it."""
    return AgentStatus(
        agent_id=agent.id,
        hostname=agent.hostname,
        status="revoked" if agent.status == "revoked" else "active",
        last_seen=stamp_optional(agent.last_seen),
        version=agent.version,
        platform=agent.platform,
        kernel_version=agent.kernel_version,
        kernel_pin=agent.kernel_pin,
        health_status=health(agent.last_seen, now),
        duplicate_identity=duplicate is not None,
        duplicate_identity_since=stamp_optional(duplicate.since) if duplicate else None,
    )


def to_response(
    agent: Agent,
    now: datetime,
    duplicate: Duplicate | None = None,
    unread: Sequence[UnreadSection] = (),
    resting: BreakerState | None = None,
) -> wire.Agent:
    """Return an agent as lists show it."""
    return wire.Agent(
        **vars(status(agent, now, duplicate)),
        platform_family=agent.platform_family,
        os_type=agent.os_type,
        primary_ip=agent.primary_ip,
        all_ips=agent.all_ips,
        tags=agent.tags,
        cluster=agent.cluster_pk,
        proxmox_unread=list(unread),
        dialect=agent.dialect,
        features=list(capability.kinds(agent)),
        enrolled_at=stamp_optional(agent.created_at),
        revoked_at=stamp_optional(agent.revoked_at),
        resting=resting,
        team_id=agent.team_id,
        duplicate_reason=str(duplicate_service.explain(duplicate)) if duplicate else "",
        duplicate_actions=duplicate_service.explain(duplicate).actions if duplicate else [],
        duplicate_of=duplicate.holder_id if duplicate else None,
    )
