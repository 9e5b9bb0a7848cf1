"""Guests in which the control plane may run."""

from collections.abc import Collection

from sqlalchemy import Text, cast, or_, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.control.fleet.store.proxmox_store import Guest


def guests_naming(tx: Tx, team_id: str, scopes: Collection[str], macs: Collection[str], tag: str) -> list[Guest]:
    """Return the guests with one of these addresses anywhere in their data, or this text in their tags."""
    named = or_(guests.c.tags.icontains(tag), *(cast(guests.c.body, Text).icontains(mac) for mac in macs))
    query = select(guests).where(guests.c.team_id == team_id, guests.c.scope.in_(scopes), guests.c.gone_at.is_(None))
    return [Guest(**row._mapping) for row in tx.connection.execute(query.where(named))]


def scopes_by_team(tx: Tx) -> dict[str, list[str]]:
    """Return the clusters and standalone nodes that have guests."""
    found: dict[str, list[str]] = {}
    for row in tx.connection.execute(select(guests.c.team_id, guests.c.scope).distinct()):
        found.setdefault(row.team_id, []).append(row.scope)
    return found
