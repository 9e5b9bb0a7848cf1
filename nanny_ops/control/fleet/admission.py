"""The evidence by which a new agent gets a node without a decision of a user.

An agent can say anything about itself, and the cluster's name and root CA are no secrets. So the evidence is what it
cannot make up: when a user invited it, what the accepted agents report, and when the node's agent was last heard.
"""

from datetime import datetime, timedelta

from nanny_ops.control.accounts.store import token_store
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import inventory_store, proxmox_store
from nanny_ops.protocol.text.clock import EPOCH, SECOND
from nanny_ops.protocol.token import ENROLLMENT_LIFETIME

#: Seconds without a report (two readings) after which an agent counts as silent here.
QUIET = 60
#: How long after a token was made, or a node has appeared, an enrollment is expected; a join line lasts as long.
EXPECTED = timedelta(hours=1)
#: How long after it was made a token admits a listed node that has no agent: the default lifetime of a token.
#: That takes nothing from another agent, so it may be longer than ``EXPECTED``.
INVITED = ENROLLMENT_LIFETIME * SECOND
#: How long after its enrollment an agent can replace another one.
NEW = timedelta(days=1)


def may_replace(tx: Tx, agent: Agent, holder: Agent, now: datetime) -> bool:
    """Return whether an agent is taken for the holder's machine, installed again, once the holder is silent.

    A user has allowed a machine of that name, or has made its token after the holder fell silent.
    """
    if not (is_same_host(agent, holder) and holder.created_at <= agent.created_at and now - agent.created_at <= NEW):
        return False
    if not _used_token(agent):
        return True
    invited_at = _invited_at(tx, agent, EXPECTED)
    return invited_at is not None and is_silent(holder, invited_at)


def is_expected(tx: Tx, agent: Agent, cluster_pk: str, node: str, now: datetime) -> bool:
    """Return whether a user, or the cluster itself, has made way for this agent on a node that has none."""
    seats = inventory_store.reporters_on(tx, cluster_pk, node, agent.id)
    for former in agent_store.get_many(tx, [seat.agent_id for seat in seats]).values():
        if agent.created_at < (former.revoked_at or EPOCH) and not may_replace(tx, agent, former, now):
            return False  # the node still had its agent when this one was invited
    is_named = node.lower() == host_name(agent).lower()
    if _invited_at(tx, agent, INVITED) is not None:
        return is_named or now - agent.created_at <= EXPECTED
    listed = proxmox_store.known_node(tx, cluster_pk, node)
    return is_named and (listed is None or agent.created_at <= listed.created_at + EXPECTED)


def is_listed(tx: Tx, agent: Agent, cluster_pk: str, node: str) -> bool:
    """Return whether the cluster's accepted agents report a node.

    An agent may report only some nodes, and a cluster may have no agent left; a recent invitation is then enough.
    """
    names = inventory_store.node_names(tx, cluster_pk)
    if node in names:
        return True
    cluster = proxmox_store.cluster(tx, cluster_pk, [agent.team_id])
    has_room = cluster is not None and len(names) < cluster.nodes
    return (has_room or not members(tx, agent.team_id, cluster_pk)) and _invited_at(tx, agent, EXPECTED) is not None


def members(tx: Tx, team_id: str, cluster_pk: str) -> list[Agent]:
    """Return the accepted agents of a cluster."""
    return [agent for agent in agent_store.in_scopes(tx, [team_id], [cluster_pk]) if agent.status != "revoked"]


def is_silent(agent: Agent, at: datetime) -> bool:
    """Return whether an agent had missed two readings at a time, and has not reported since."""
    return at - (agent.last_seen or EPOCH) >= QUIET * SECOND


def host_name(agent: Agent) -> str:
    """Return the host name with which an agent was enrolled, without its domain; it cannot change that later."""
    return (agent.enrolled_as or agent.hostname).partition(".")[0]


def is_same_host(one: Agent, other: Agent) -> bool:
    """Check whether the newer of two agents was enrolled with a host name of the older, apart from its domain."""
    newer, older = (one, other) if one.created_at >= other.created_at else (other, one)
    return host_name(newer).lower() in {host_name(older).lower(), older.hostname.partition(".")[0].lower()}


def _used_token(agent: Agent) -> bool:
    return (agent.enrolled_by or "").startswith("token-")


def _invited_at(tx: Tx, agent: Agent, within: timedelta) -> datetime | None:
    """Return when a user allowed an agent or made its token; None for a token that was used later than ``within``."""
    if not _used_token(agent):
        return agent.created_at
    made_at = token_store.created_at(tx, agent.enrolled_by or "")
    return made_at if made_at is not None and agent.created_at - made_at <= within else None
