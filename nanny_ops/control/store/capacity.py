"""Running and waiting patches of one cluster, or of one standalone host."""

from typing import Any

from sqlalchemy import ColumnElement, Select, func, select

from nanny_ops.control.store.database import Tx
from nanny_ops.control.store.lease import NOT_STARTED
from nanny_ops.control.store.operation import Operation
from nanny_ops.control.store.tables import agents, operations

#: Maximum waiting orders that are considered; later ones wait for these in any case.
MAX_QUEUED = 500


def scope_of(tx: Tx, agent_id: str) -> str:
    """Return the cluster that an agent belongs to, else the agent itself."""
    return tx.connection.execute(select(agents.c.cluster_pk).where(agents.c.id == agent_id)).scalar() or agent_id


def running(tx: Tx, scope: str, now: int) -> list[Operation]:
    """Return the patches for which a target is held."""
    return _of(tx, _within(scope).where(operations.c.held_until > now))


def list_queued(tx: Tx, scope: str, now: int, queued_since: int) -> list[Operation]:
    """Return the patches that have asked to start since an instant and must wait, the oldest first."""
    waits = (
        operations.c.status.in_(NOT_STARTED) & (operations.c.asked_at > queued_since) & (operations.c.expires_at > now)
    )
    oldest = _within(scope).where(waits).order_by(operations.c.created_at, operations.c.id)
    return _of(tx, oldest.limit(MAX_QUEUED))


def _within(scope: str) -> "Select[Any]":
    condition: ColumnElement[bool] = func.coalesce(agents.c.cluster_pk, agents.c.id) == scope
    joined = select(operations).join(agents, agents.c.id == operations.c.agent_id)
    return joined.where(condition & (operations.c.kind == "patch"))


def _of(tx: Tx, query: "Select[Any]") -> list[Operation]:
    return [Operation(**row._mapping) for row in tx.connection.execute(query)]
