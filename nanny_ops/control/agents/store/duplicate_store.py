"""Agents whose identity two machines use, or that report the node of another agent."""

from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime

from sqlalchemy import bindparam, case, delete, insert, select, update

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import duplicates
from nanny_ops.control.db.tables.proxmox import clusters, node_claims

_CLAIM = (node_claims.c.agent_id == duplicates.c.agent_id) & node_claims.c.state.in_(
    ("contested", "disputed", "unproven")
)
_HOLDER = case((node_claims.c.state != "unproven", node_claims.c.holder_id)).label("holder_id")
_CURRENT = (
    select(duplicates, _HOLDER, node_claims.c.node.label("claimed"), clusters.c.cluster_name)
    .select_from(
        duplicates.outerjoin(node_claims, _CLAIM).outerjoin(clusters, clusters.c.id == node_claims.c.holder_id)
    )
    .where(duplicates.c.until.is_(None) | (duplicates.c.until > bindparam("now")))
)
_OF_TEAM = _CURRENT.where(duplicates.c.team_id == bindparam("team"))


@dataclass(frozen=True)
class Duplicate:
    """A duplicate identity; valid before ``until``, or permanently without it."""

    agent_id: str
    team_id: str
    since: datetime
    until: datetime | None
    #: One of the codes in ``agents.duplicate``.
    reason: str
    #: The agent whose node it reports.
    holder_id: str | None = None
    #: The name of that node or the number of a guest, and the cluster if the node has no agent.
    claimed: str | None = None
    cluster_name: str | None = None


def put(tx: Tx, duplicate: Duplicate) -> None:
    """Store a duplicate identity, replacing an earlier one."""
    condition = duplicates.c.agent_id == duplicate.agent_id
    values = {column.name: getattr(duplicate, column.name) for column in duplicates.c}
    if not tx.connection.execute(update(duplicates).where(condition).values(**values)).rowcount:
        tx.connection.execute(insert(duplicates).values(**values))


def get_many(tx: Tx, agents: Collection[str], now: datetime) -> dict[str, Duplicate]:
    """Return the current duplicates among these agents, by agent; only for agents that were found by team."""
    rows = tx.connection.execute(_CURRENT.where(duplicates.c.agent_id.in_(agents)), {"now": now})
    return {row.agent_id: Duplicate(**row._mapping) for row in rows}


def of_team(tx: Tx, team_id: str, now: datetime) -> dict[str, Duplicate]:
    """Return the current duplicates of a team, by agent."""
    rows = tx.connection.execute(_OF_TEAM, {"team": team_id, "now": now})
    return {row.agent_id: Duplicate(**row._mapping) for row in rows}


def count(tx: Tx, now: datetime) -> int:
    """Return the number of current duplicates in all teams."""
    return len(tx.connection.execute(_CURRENT, {"now": now}).all())


def delete_for_agent(tx: Tx, agent_id: str) -> None:
    """Delete the duplicate identity of an agent."""
    tx.connection.execute(delete(duplicates).where(duplicates.c.agent_id == agent_id))
