"""Claims of agents on the nodes and guests of other agents, and on nodes of clusters."""

from dataclasses import dataclass
from datetime import datetime
from typing import Literal

from sqlalchemy import delete, insert, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.proxmox import node_claims as rows

State = Literal[
    "waiting", "granted", "contested", "confirmed", "unlisted", "unproven", "admitted", "moving", "disputed"
]
#: The states of a claim on a node without an agent; ``holder_id`` is then the cluster.
ON_CLUSTER = ("unlisted", "unproven", "admitted")
#: The states of a claim on a guest; ``node`` is then its number.
ON_GUEST = ("moving", "disputed")
#: The states in which an agent's reports of Proxmox VE are not stored.
HELD_BACK = ("waiting", "contested", "unlisted", "unproven")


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


def of_agent(tx: Tx, agent_id: str) -> Claim | None:
    """Return the claim of an agent."""
    row = tx.connection.execute(select(rows).where(rows.c.agent_id == agent_id)).first()
    return None if row is None else Claim(**row._mapping)


def involving(tx: Tx, agent_id: str) -> list[Claim]:
    """Return the claim of an agent, and those on its node."""
    condition = (rows.c.agent_id == agent_id) | (rows.c.holder_id == agent_id)
    return [Claim(**row._mapping) for row in tx.connection.execute(select(rows).where(condition))]


def unproven_in(tx: Tx, cluster_pk: str) -> list[Claim]:
    """Return the claims on a cluster's nodes without an agent that wait for a user."""
    query = select(rows).where(rows.c.holder_id == cluster_pk, rows.c.state == "unproven")
    return [Claim(**row._mapping) for row in tx.connection.execute(query)]


def undecided(tx: Tx) -> list[Claim]:
    """Return the claims of all teams that time or a report may still change."""
    query = select(rows).where(rows.c.state.in_(("waiting", "granted", "unlisted")))
    return [Claim(**row._mapping) for row in tx.connection.execute(query)]
