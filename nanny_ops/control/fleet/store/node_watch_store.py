"""The nodes of clusters with their agents, for noticing soon that one has died."""

from datetime import datetime
from typing import NamedTuple

from sqlalchemy import exists, select, update

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agents, metrics, operations
from nanny_ops.control.db.tables.proxmox import nodes, reporters, scopes
from nanny_ops.protocol.operation import Status


class Member(NamedTuple):
    """A node of a cluster; ``last_seen`` is its agent's last sign of life, ``heard_at`` its last inventory."""

    scope: str
    agent_id: str
    last_seen: datetime
    heard_at: datetime
    online: int
    #: The agent that reports the cluster.
    speaker: str | None
    speaker_until: datetime | None
    node: str


_MEMBERS = (
    select(reporters.c.scope, agents.c.id, agents.c.last_seen, reporters.c.heard_at, nodes.c.online, scopes.c.speaker)
    .add_columns(scopes.c.speaker_until, reporters.c.node)
    .join_from(reporters, agents, (agents.c.id == reporters.c.agent_id) & (agents.c.cluster_pk == reporters.c.scope))
    .join(nodes, (nodes.c.scope == reporters.c.scope) & (nodes.c.name == reporters.c.node))
    .join(scopes, scopes.c.scope == reporters.c.scope)
    .where(agents.c.status != "revoked", agents.c.last_seen.is_not(None), nodes.c.gone_at.is_(None))
    .order_by(agents.c.id)
)


def members_in_doubt(tx: Tx, seen_before: datetime, heard_after: datetime) -> list[Member]:
    """Return all nodes of each cluster in which an online node's agent is silent, or an offline node's reports."""
    is_silent = (nodes.c.online != 0) & (agents.c.last_seen < seen_before)
    is_back = (nodes.c.online == 0) & (reporters.c.heard_at > heard_after)
    doubted = _MEMBERS.with_only_columns(reporters.c.scope).where(is_silent | is_back).order_by(None).correlate(None)
    return list(map(Member._make, tx.connection.execute(_MEMBERS.where(reporters.c.scope.in_(doubted)))))


def members_of(tx: Tx, scope: str) -> list[Member]:
    """Return the nodes of one cluster."""
    return list(map(Member._make, tx.connection.execute(_MEMBERS.where(reporters.c.scope == scope))))


def members_without_speaker(tx: Tx, until_after: datetime) -> list[Member]:
    """Return all nodes of each cluster whose search for a reporter with quorum ends after a time."""
    query = _MEMBERS.where(scopes.c.speaker.is_(None), scopes.c.speaker_until > until_after)
    return list(map(Member._make, tx.connection.execute(query)))


def last_readings(tx: Tx, agent_id: str, limit: int) -> list[datetime]:
    """Return when an agent has taken its last readings of its host, newest first."""
    query = select(metrics.c.at).filter_by(agent_id=agent_id).order_by(metrics.c.at.desc()).limit(limit)
    return list(tx.connection.execute(query).scalars())


def is_rebooting(tx: Tx, agent_id: str) -> bool:
    """Return whether an order reboots an agent's host."""
    orders = operations.c
    chosen = orders.agent_id == agent_id, orders.status == Status.RUNNING, orders.kind == "reboot"
    return bool(tx.connection.execute(select(exists().where(*chosen, orders.target == "host"))).scalar())


def set_speaker(tx: Tx, scope: str, agent_id: str, until: datetime) -> None:
    """Make an agent the reporter of its cluster."""
    tx.connection.execute(update(scopes).filter_by(scope=scope).values(speaker=agent_id, speaker_until=until))
