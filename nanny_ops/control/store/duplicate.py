"""Agents whose identity two machines use."""

from collections.abc import Collection
from dataclasses import dataclass

from sqlalchemy import delete, insert, select, update

from nanny_ops.control.store.database import Tx
from nanny_ops.control.store.tables import duplicates


@dataclass(frozen=True)
class Duplicate:
    """A duplicate identity; valid before ``until``, or permanently without it."""

    agent_id: str
    team_id: str
    since: int
    until: int | None
    reason: str


def put(tx: Tx, duplicate: Duplicate) -> None:
    """Store a duplicate identity, replacing an earlier one."""
    condition = duplicates.c.agent_id == duplicate.agent_id
    if not tx.connection.execute(update(duplicates).where(condition).values(**vars(duplicate))).rowcount:
        tx.connection.execute(insert(duplicates).values(**vars(duplicate)))


def get_many(tx: Tx, agents: Collection[str], now: int) -> dict[str, Duplicate]:
    """Return the current duplicates among these agents, by agent; only for agents that were found by team."""
    is_current = duplicates.c.until.is_(None) | (duplicates.c.until > now)
    rows = tx.connection.execute(select(duplicates).where(duplicates.c.agent_id.in_(agents) & is_current))
    return {row.agent_id: Duplicate(**row._mapping) for row in rows}


def delete_for_agent(tx: Tx, agent_id: str) -> None:
    """Delete the duplicate identity of an agent."""
    tx.connection.execute(delete(duplicates).where(duplicates.c.agent_id == agent_id))
