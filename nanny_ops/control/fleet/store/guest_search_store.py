"""Patch status data for the guest search."""

from collections.abc import Collection

from sqlalchemy import select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agents
from nanny_ops.control.db.tables.patch import upkeep


def distributions(tx: Tx, teams: Collection[str]) -> dict[tuple[str, str], str | None]:
    """Return the distribution that a check has found, by scope and target, unless its agent was revoked since."""
    revoked = select(agents.c.id).where(agents.c.status == "revoked")
    chosen = upkeep.c.team_id.in_(teams) & (upkeep.c.agent_id.is_(None) | upkeep.c.agent_id.not_in(revoked))
    query = select(upkeep.c.scope, upkeep.c.target, upkeep.c.body["system"]["id"].as_string()).where(chosen)
    return {(scope, target): name for scope, target, name in tx.connection.execute(query).all()}
