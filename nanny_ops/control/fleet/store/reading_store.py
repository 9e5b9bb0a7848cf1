"""Queries about the times of readings of Proxmox VE: when one was asked for, and what a clock's step back has left."""

from collections.abc import Collection
from datetime import datetime

from sqlalchemy import select, update

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import events
from nanny_ops.control.db.tables.proxmox import facts, guests, reporters, scopes


def asked_between(tx: Tx, agent_ids: Collection[str], start: datetime, end: datetime) -> set[str]:
    """Return those of some agents that were asked for a reading after ``start``, and at ``end`` or earlier."""
    query = select(events.c.subject, events.c.payload).where(events.c.at > start, events.c.at <= end)
    rows = tx.connection.execute(query.where(events.c.kind == "ask"))
    return {row.subject for row in rows if row.subject in agent_ids and row.payload["about"] == "proxmox"}


def set_back(tx: Tx, agent_id: str, scope: str, at: datetime) -> None:
    """Date all that an agent has reported in a scope to ``at`` at the latest, so that its next report is newer."""
    statements = (
        update(reporters).where(reporters.c.agent_id == agent_id, reporters.c.at > at).values(at=at),
        update(facts).where(facts.c.agent_id == agent_id, facts.c.told_at > at).values(told_at=at),
        update(guests).where(guests.c.scope == scope, guests.c.told_at > at).values(told_at=at),
        update(scopes).where(scopes.c.scope == scope, scopes.c.listed_at > at).values(listed_at=at),
    )
    for statement in statements:
        tx.connection.execute(statement)
