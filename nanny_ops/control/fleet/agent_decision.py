"""What a user decides about an agent, with what follows for its node: to revoke it, or to confirm a duplicate."""

from dataclasses import replace
from datetime import datetime

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents import duplicate as duplicate_service
from nanny_ops.control.agents.agent_service import seen_by
from nanny_ops.control.agents.store import agent_store, duplicate_store, enrollment_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import data_handover, node_claim
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.errors import Conflict


def revoke(tx: Tx, person: Person, agent_id: str, now: datetime) -> Agent:
    """Revoke an agent and all its tokens; idempotent. Raises NotFound or Forbidden."""
    agent = seen_by(tx, person, agent_id)
    person.require(agent.team_id, "operator", "enrol")
    if agent.status != "revoked":
        end_identity(tx, agent, now, by_user=person.id != agent.id)
    return seen_by(tx, person, agent_id)


def end_identity(tx: Tx, agent: Agent, now: datetime, *, by_user: bool) -> None:
    """Revoke an active agent; the caller has checked the right to."""
    proxmox_store.lock(tx)  # before the agent's row, as a report does
    agent_store.change(tx, agent.id, status="revoked", revoked_at=now)
    enrollment_store.revoke_families(tx, agent.id, now)
    audit.note(tx, "revoke", agent.id, now, agent.team_id, hostname=agent.hostname)
    duplicate_store.delete_for_agent(tx, agent.id)
    node_claim.release(tx, agent, now, by_user=by_user)
    data_handover.hand_over(tx, replace(agent, status="revoked", revoked_at=now), now)


def confirm(tx: Tx, person: Person, agent_id: str, now: datetime) -> Agent:
    """Let a duplicate get orders again; idempotent. Raises NotFound, Forbidden, Conflict."""
    agent = seen_by(tx, person, agent_id)
    person.require(agent.team_id, "operator", "enrol")
    if agent.status == "revoked":
        raise Conflict("This agent was revoked; enroll it again.")
    node_claim.confirm(tx, agent, now)
    if duplicate_service.clear(tx, agent.id, now):
        audit.note(tx, "agent.confirm", agent.id, now, agent.team_id, hostname=agent.hostname)
    return agent
