"""Storages, one row for each node that has the storage."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import datetime

from sqlalchemy import ColumnElement, bindparam, delete, false, insert, select, update

from nanny_ops.control.agents.store.reporting_agents_store import is_unreported
from nanny_ops.control.db.tables.proxmox import clusters, storages
from nanny_ops.control.db.transaction import Tx, total_of


@dataclass(frozen=True)
class Storage:
    """One storage as one node sees it; sizes in bytes, None is unknown."""

    id: str
    team_id: str
    scope: str
    cluster_pk: str | None
    node: str
    name: str
    kind: str
    status: str
    shared: bool
    content: str
    used: int | None
    total: int | None
    reported_by: str
    created_at: datetime
    updated_at: datetime
    full_since: datetime | None = None


@dataclass(frozen=True, kw_only=True)
class StorageFilter:
    """Filter for storages; empty fields match everything. ``now`` is the time at which agents count as silent."""

    cluster: str = ""
    node: str = ""
    kind: str = ""
    status: str = ""
    name: str = ""
    full: bool | None = None
    now: datetime | None = None


def of_scope(tx: Tx, scope: str) -> dict[tuple[str, str], Storage]:
    """Return a scope's storages by node and name."""
    rows = tx.connection.execute(select(storages).where(storages.c.scope == scope))
    return {(row.node, row.name): Storage(**row._mapping) for row in rows}


def put(tx: Tx, fresh: Sequence[Storage], changed: Sequence[Storage]) -> None:
    """Insert new storages, and update others by id."""
    if fresh:
        tx.connection.execute(insert(storages), [vars(row) for row in fresh])
    if changed:
        columns = ("kind", "status", "shared", "content", "used", "total", "reported_by", "updated_at", "full_since")
        statement = update(storages).where(storages.c.id == bindparam("the_id"))
        statement = statement.values({name: bindparam(f"new_{name}") for name in columns})
        rows = [{"the_id": row.id, **{f"new_{name}": getattr(row, name) for name in columns}} for row in changed]
        tx.connection.execute(statement, rows)


def drop(tx: Tx, ids: Sequence[str]) -> None:
    """Delete storages."""
    if ids:
        tx.connection.execute(delete(storages).where(storages.c.id.in_(ids)))


def delete_old(tx: Tx, before: datetime) -> None:
    """Delete storages that no agent has reported since a time."""
    tx.connection.execute(delete(storages).where(storages.c.updated_at < before))


def drop_scope(tx: Tx, scope: str) -> None:
    """Delete all storages of a scope."""
    tx.connection.execute(delete(storages).where(storages.c.scope == scope))


def find(tx: Tx, key: str, teams: Collection[str]) -> Storage | None:
    """Find a storage of these teams by our id."""
    row = tx.connection.execute(select(storages).where((storages.c.id == key) & storages.c.team_id.in_(teams))).first()
    return None if row is None else Storage(**row._mapping)


def page(tx: Tx, teams: Collection[str], limit: int, offset: int, wanted: StorageFilter) -> tuple[list[Storage], int]:
    """Return a page of storages by name and node, and the total number."""
    chosen = _filtered(teams, wanted)
    ordered = select(storages).where(chosen).order_by(storages.c.name, storages.c.node, storages.c.id)
    rows = tx.connection.execute(ordered.limit(limit).offset(offset)).all()
    return [Storage(**row._mapping) for row in rows], total_of(tx, storages, chosen, len(rows), limit, offset)


def _filtered(teams: Collection[str], wanted: StorageFilter) -> ColumnElement[bool]:
    chosen: ColumnElement[bool] = storages.c.team_id.in_(teams)
    for name in ("node", "kind"):
        if value := getattr(wanted, name):
            chosen &= storages.c[name] == value
    if wanted.status:
        mute: ColumnElement[bool] = false() if wanted.now is None else is_unreported(storages, wanted.now)
        same = storages.c.status == wanted.status
        chosen &= (same | mute) if wanted.status == "unknown" else (same & ~mute)
    if wanted.cluster:
        named = select(clusters.c.id).where(clusters.c.cluster_name == wanted.cluster)
        chosen &= (storages.c.cluster_pk == wanted.cluster) | storages.c.cluster_pk.in_(named)
    if wanted.name:
        chosen &= storages.c.name.icontains(wanted.name, autoescape=True)
    if wanted.full is not None:
        chosen &= storages.c.full_since.is_not(None) if wanted.full else storages.c.full_since.is_(None)
    return chosen
