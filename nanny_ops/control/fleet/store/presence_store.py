"""The nodes of a team's agents, and how long their credentials last."""

from datetime import datetime
from typing import NamedTuple

from sqlalchemy import func, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import refresh_families as families
from nanny_ops.control.db.tables.core import tokens
from nanny_ops.control.db.tables.proxmox import nodes, reporters


class ReportedNode(NamedTuple):
    """The node that an agent last reported as its own."""

    id: str
    name: str
    online: int
    gone_at: datetime | None


def nodes_by_agent(tx: Tx, team_id: str) -> dict[str, ReportedNode]:
    """Return the nodes by agent, also of revoked ones; an agent whose node has gone to a successor has none."""
    query = (
        select(reporters.c.agent_id, nodes.c.id, nodes.c.name, nodes.c.online, nodes.c.gone_at)
        .join(nodes, (nodes.c.scope == reporters.c.scope) & (nodes.c.name == reporters.c.node))
        .where(reporters.c.team_id == team_id)
    )
    return {row.agent_id: ReportedNode(*row[1:]) for row in tx.connection.execute(query)}


def last_refreshes(tx: Tx, team_id: str) -> dict[str, datetime]:
    """Return when each agent has last got a refresh token."""
    last = func.max(func.coalesce(families.c.used_at, families.c.created_at))
    query = select(families.c.agent_id, last).where(families.c.team_id == team_id).group_by(families.c.agent_id)
    return {row[0]: row[1] for row in tx.connection.execute(query)}


def static_token_ends(tx: Tx, team_id: str) -> dict[str, datetime]:
    """Return when the static token ends that each agent has used last."""
    query = select(tokens.c.agent_id, func.coalesce(tokens.c.revoked_at, tokens.c.expires_at)).where(
        tokens.c.team_id == team_id, tokens.c.kind == "agent", tokens.c.last_used_at.is_not(None)
    )
    return {row[0]: row[1] for row in tx.connection.execute(query.order_by(tokens.c.last_used_at))}
