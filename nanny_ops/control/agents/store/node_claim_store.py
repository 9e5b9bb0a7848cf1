"""Claims of agents on nodes that other agents report."""

from dataclasses import dataclass
from datetime import datetime
from typing import Literal

from sqlalchemy import delete, insert, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.proxmox import node_claims as rows

State = Literal["waiting", "granted", "contested", "confirmed"]


@dataclass(frozen=True)
class Claim:
    """An agent's claim on the node of the agent ``holder_id``, first made at ``since``."""

    agent_id: str
    team_id: str
    holder_id: str
    node: str
    since: datetime
    state: State


def put(tx: Tx, claim: Claim) -> None:
    """Store a claim, replacing an earlier one of its agent."""
    remove(tx, claim.agent_id)
    tx.connection.execute(insert(rows).values(**vars(claim)))


def remove(tx: Tx, agent_id: str) -> None:
    """Delete the claim of an agent."""
    tx.connection.execute(delete(rows).where(rows.c.agent_id == agent_id))


def involving(tx: Tx, agent_id: str) -> list[Claim]:
    """Return the claim of an agent, and those on its node."""
    condition = (rows.c.agent_id == agent_id) | (rows.c.holder_id == agent_id)
    return [Claim(**row._mapping) for row in tx.connection.execute(select(rows).where(condition))]


def undecided(tx: Tx) -> list[Claim]:
    """Return the claims of all teams that time or a report may still change."""
    query = select(rows).where(rows.c.state.in_(("waiting", "granted")))
    return [Claim(**row._mapping) for row in tx.connection.execute(query)]
