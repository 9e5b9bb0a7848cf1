"""Queries over a whole fleet that the assistant's tools need."""

from collections.abc import Collection, Sequence
from datetime import datetime
from typing import Any

from sqlalchemy import case, func, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agents, metrics, operations, packages
from nanny_ops.control.db.tables.patch import order_events
from nanny_ops.control.db.tables.proxmox import usage_days
from nanny_ops.control.patching.interface import UNPROTECTED_COLUMN

#: Values that a query names at most; beyond that the caller filters.
MAX_KEYS_PER_QUERY = 500
#: The newest events of orders that are searched for results of tools.
RECENT_EVENTS = 50_000


def package_names(tx: Tx, teams: Collection[str]) -> set[str]:
    """Return the names of all packages that patches and dry runs have reported."""
    query = select(packages.c.name).where(packages.c.team_id.in_(teams)).distinct()
    return set(tx.connection.execute(query).scalars())


def package_rows(
    tx: Tx, teams: Collection[str], targets: Collection[str], names: Collection[str] | None, *, pending: bool
) -> Sequence[Any]:
    """Return agent, target, name, both versions, security flag and why it was left; ``names`` None means all."""
    columns = ("agent_id", "target", "name", "installed", "candidate", "security", "left_because")
    chosen = packages.c.team_id.in_(teams) & (packages.c.installed != "")
    if pending:
        chosen &= packages.c.installed != packages.c.candidate
    for column, values in (("target", targets), ("name", names)):
        if values is not None and len(values) <= MAX_KEYS_PER_QUERY:
            chosen &= packages.c[column].in_(values)
    return tx.connection.execute(select(*(packages.c[name] for name in columns)).where(chosen)).all()


def day_summaries(tx: Tx, scope: str, objects: Collection[str], first_day: int) -> Sequence[Any]:
    """Return object, day and summary, and the whole day where a release without summaries has rolled it up."""
    days = usage_days.c
    query = select(days.object, days.day, days.summary, case((days.summary.is_(None), days.body)))
    chosen = (days.scope == scope) & days.object.in_(objects) & (days.day >= first_day)
    return tx.connection.execute(query.where(chosen).order_by(days.object, days.day)).all()


def last_metrics(tx: Tx, agent_ids: Collection[str]) -> dict[str, bytes]:
    """Return the newest compressed metrics of each agent."""
    newest = select(metrics.c.body).where(metrics.c.agent_id == agents.c.id).order_by(metrics.c.at.desc()).limit(1)
    rows = tx.connection.execute(select(agents.c.id, newest.scalar_subquery()).where(agents.c.id.in_(agent_ids)))
    return {agent_id: body for agent_id, body in rows if body is not None}


def orders_since(tx: Tx, teams: Collection[str], kind: str, since: datetime, limit: int) -> Sequence[Any]:
    """Return the newest orders of a kind, without dry runs and the steps of assistants."""
    columns = ("id", "agent_id", "target", "status", "outcome", "reason", "created_at", "verdict")
    chosen = operations.c.team_id.in_(teams) & (operations.c.kind == kind) & (operations.c.created_at >= since)
    chosen &= func.coalesce(operations.c.request["mode"].as_string(), "") != "dry-run"
    chosen &= operations.c.request["step", "investigation_id"].as_string().is_(None)
    protect = func.coalesce(operations.c.request["protect"].as_string(), "none").label("protect")
    query = select(*(operations.c[name] for name in columns), protect, UNPROTECTED_COLUMN.label("unprotected")).where(
        chosen
    )
    return tx.connection.execute(query.order_by(operations.c.created_at.desc()).limit(limit)).all()


def tool_results(tx: Tx, teams: Collection[str], type_: str, since: datetime, limit: int) -> Sequence[Any]:
    """Return name, duration and success of the newest calls of tools."""
    event, data = order_events.c, order_events.c.data
    recent = event.seq > select(func.max(event.seq) - RECENT_EVENTS).scalar_subquery()
    query = select(data["tool_name"].as_string(), data["duration_ms"].as_float(), data["success"].as_boolean())
    query = query.where(recent, event.type == type_, event.team_id.in_(teams), event.at >= since)
    return tx.connection.execute(query.order_by(event.seq.desc()).limit(limit)).all()
