"""Consecutive technical failures of agents."""

from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime

from sqlalchemy import bindparam, delete, func, insert, select, update

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.patch import breakers as rows
from nanny_ops.control.db.tables.proxmox import reporters
from nanny_ops.control.orders.store.lease_store import lock_target

#: Built once, since each sweep uses them.
_UNANNOUNCED = (
    select(rows).where(rows.c.failures >= bindparam("failures"), rows.c.opened_at.is_(None)).limit(bindparam("most"))
)
_OPEN_COUNT = select(func.count()).where(rows.c.opened_at.is_not(None))


@dataclass(frozen=True)
class Breaker:
    """Technical failures of one agent in a row; ``failed_at`` is the instant of the last.

    ``opened_at`` is when the pause of its node was announced.
    """

    agent_id: str
    team_id: str
    failures: int
    reason: str
    failed_at: datetime
    opened_at: datetime | None = None


def lock(tx: Tx, agent_id: str) -> None:
    """Serialize counting for an agent: two concurrent results must both count."""
    lock_target(tx, agent_id, "breaker")


def get(tx: Tx, agent_id: str) -> Breaker | None:
    """Find an agent's failure count; None if its last order did not fail."""
    row = tx.connection.execute(select(rows).where(rows.c.agent_id == agent_id)).first()
    return None if row is None else Breaker(**row._mapping)


def get_many(tx: Tx, ids: Collection[str]) -> dict[str, Breaker]:
    """Return those of these agents that have failed, by agent."""
    found = tx.connection.execute(select(rows).where(rows.c.agent_id.in_(ids)))
    return {row.agent_id: Breaker(**row._mapping) for row in found}


def unannounced(tx: Tx, failures: int, limit: int) -> list[Breaker]:
    """Return breakers that have reached this many failures and were not announced yet."""
    found = tx.connection.execute(tx.held(_UNANNOUNCED, pass_over=True), {"failures": failures, "most": limit})
    return [Breaker(**row._mapping) for row in found]


def open_count(tx: Tx) -> int:
    """Count the paused nodes."""
    return tx.connection.execute(_OPEN_COUNT).scalar_one()


def open_nodes(tx: Tx, teams: Collection[str]) -> set[tuple[str, str]]:
    """Return the teams' paused nodes, by scope and the node's name."""
    joined = select(reporters.c.scope, reporters.c.node).join(rows, rows.c.agent_id == reporters.c.agent_id)
    chosen = rows.c.opened_at.is_not(None) & rows.c.team_id.in_(teams)
    return {(row.scope, row.node) for row in tx.connection.execute(joined.where(chosen))}


def put(tx: Tx, row: Breaker, *, known: bool) -> None:
    """Store an agent's failure count."""
    condition = rows.c.agent_id == row.agent_id
    tx.connection.execute((update(rows).where(condition) if known else insert(rows)).values(**vars(row)))


def reset(tx: Tx, agent_id: str) -> None:
    """Reset an agent's failure count."""
    tx.connection.execute(delete(rows).where(rows.c.agent_id == agent_id))
