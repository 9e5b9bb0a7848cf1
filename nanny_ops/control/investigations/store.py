"""Queries about investigations; these are operations, and their transcripts are order events."""

from collections.abc import Collection
from datetime import datetime

from sqlalchemy import ColumnElement, delete, func, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import operations
from nanny_ops.control.db.tables.patch import order_events
from nanny_ops.control.orders.store.order_store import UNLISTED, StoredOrder
from nanny_ops.protocol.operation import GOOD, Outcome, Status

#: Types of order events that followers of an order are not sent.
TRANSCRIPT, TOKENS = "transcript", "tokens"
_INVESTIGATION = operations.c.kind == "investigation"
_RUNNING = operations.c.status == Status.RUNNING


def running(tx: Tx) -> list[StoredOrder]:
    """Return the investigations of all teams that are in progress."""
    return _select(tx, _INVESTIGATION & _RUNNING)


def targets_since(tx: Tx, team_id: str, created_by: str, since: datetime) -> set[tuple[str, str]]:
    """Return agent and target of the investigations that somebody has started since a time, without peers."""
    chosen = (operations.c.team_id == team_id) & _INVESTIGATION & (operations.c.created_at > since)
    chosen &= func.coalesce(operations.c.request["peer_of"].as_string(), "") == ""
    query = select(operations.c.agent_id, operations.c.target).where(chosen & (operations.c.created_by == created_by))
    return {(row.agent_id, row.target) for row in tx.connection.execute(query)}


def assistant_steps(tx: Tx, first: StoredOrder) -> list[StoredOrder]:
    """Return the orders of the steps that assistants have added to an investigation."""
    of_agent = (operations.c.agent_id == first.agent_id) & _INVESTIGATION
    return _select(tx, of_agent & (operations.c.request["step", "investigation_id"].as_string() == first.id))


def degraded_since(tx: Tx, since: datetime) -> list[StoredOrder]:
    """Return the patches of all teams that have ended since a time, and have left their target degraded."""
    ended = (operations.c.finished_at >= since) & (operations.c.verdict["level"].as_string() == "degraded")
    return _select(tx, (operations.c.kind == "patch") & ended)


def setbacks_since(tx: Tx, since: datetime, like: StoredOrder | None = None) -> list[StoredOrder]:
    """Return the patches that have failed since a time, and the rollbacks of rollouts, oldest first.

    They are of all teams, or have the team and the target of the order that they are ``like``.
    """
    chosen = operations.c.finished_at >= since
    failed = operations.c.outcome.not_in(GOOD) & (operations.c.created_by != UNLISTED)
    if like is not None:  # a patch that has succeeded may have lost a service, which only its verdict says
        chosen &= (operations.c.team_id == like.team_id) & (operations.c.target == like.target)
        failed |= operations.c.verdict["level"].as_string() == "degraded"
    undone = (
        (operations.c.kind == "rollback") & (operations.c.outcome == Outcome.OK) & operations.c.parent_id.is_not(None)
    )
    found = _select(tx, chosen & (((operations.c.kind == "patch") & failed) | undone))
    return sorted(found, key=lambda order: (order.finished_at or since, order.id))


def shutdowns_since(tx: Tx, since: datetime, like: StoredOrder) -> list[StoredOrder]:
    """Return the rollbacks and reboots that have run after a time, with the team and the target of an order."""
    chosen = (operations.c.team_id == like.team_id) & (operations.c.target == like.target)
    chosen &= operations.c.kind.in_(("rollback", "reboot")) & operations.c.started_at.is_not(None)
    return _select(tx, chosen & (_RUNNING | (operations.c.finished_at > since)))


def tokens_since(tx: Tx, since: datetime) -> int:
    """Return the tokens that the orders of all teams have used since a time."""
    uses_models = operations.c.kind.in_(("investigation", "run", "generation", "patch", "rollback"))
    recent = select(operations.c.id).where(uses_models & (_RUNNING | (operations.c.finished_at >= since)))
    chosen = order_events.c.order_id.in_(recent) & (order_events.c.type == TOKENS) & (order_events.c.at >= since)
    total = select(func.sum(order_events.c.data["tokens"].as_integer())).where(chosen)
    return int(tx.connection.execute(total).scalar() or 0)


def drop_transcripts(tx: Tx, order_ids: Collection[str]) -> None:
    """Delete the commands and outputs of these orders."""
    chosen = order_events.c.order_id.in_(order_ids) & (order_events.c.type == TRANSCRIPT)
    tx.connection.execute(delete(order_events).where(chosen))


def _select(tx: Tx, chosen: ColumnElement[bool]) -> list[StoredOrder]:
    return [StoredOrder(**row._mapping) for row in tx.connection.execute(select(operations).where(chosen))]
