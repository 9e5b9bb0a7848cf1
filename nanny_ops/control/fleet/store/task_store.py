"""Failed tasks of Proxmox VE."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import datetime

from sqlalchemy import ColumnElement, String, cast, delete, func, insert, select, update

from nanny_ops.control.db.database import Tx, oldest
from nanny_ops.control.db.tables.proxmox import clusters, guests, tasks
from nanny_ops.control.db.transaction import has_prefix


@dataclass(frozen=True)
class Task:
    """One failed task; ``about`` is the guest or other object of the task."""

    id: str
    team_id: str
    scope: str
    cluster_pk: str | None
    upid: str
    node: str
    kind: str
    about: str
    user: str
    status: str
    started_at: datetime
    ended_at: datetime | None
    reported_by: str
    created_at: datetime


@dataclass(frozen=True, kw_only=True)
class TaskFilter:
    """Filter for tasks; empty fields match everything."""

    cluster: str = ""
    node: str = ""
    kind: str = ""
    about: str = ""
    guest_id: str = ""
    id_prefix: str = ""


def known(tx: Tx, scope: str, upids: Collection[str]) -> set[str]:
    """Return which of these tasks are already stored."""
    chosen = (tasks.c.scope == scope) & tasks.c.upid.in_(upids)
    return set(tx.connection.execute(select(tasks.c.upid).where(chosen)).scalars())


def add(tx: Tx, rows: Sequence[Task]) -> None:
    """Write new tasks."""
    if rows:
        tx.connection.execute(insert(tasks), [vars(row) for row in rows])


def find(tx: Tx, key: str, teams: Collection[str]) -> Task | None:
    """Find a task of these teams by our id or its UPID."""
    named = (tasks.c.id == key) | (tasks.c.upid == key)
    row = tx.connection.execute(select(tasks).where(named & tasks.c.team_id.in_(teams))).first()
    return None if row is None else Task(**row._mapping)


def page(tx: Tx, teams: Collection[str], limit: int, offset: int, wanted: TaskFilter) -> tuple[list[Task], int]:
    """Return a page of tasks, newest first, and the total number."""
    chosen: ColumnElement[bool] = tasks.c.team_id.in_(teams)
    for name in ("node", "kind", "about"):
        if value := getattr(wanted, name):
            chosen &= tasks.c[name] == value
    if wanted.guest_id:
        is_same = (guests.c.scope == tasks.c.scope) & (cast(guests.c.vmid, String) == tasks.c.about)
        chosen &= select(guests.c.id).where(guests.c.id == wanted.guest_id, is_same).exists()
    if wanted.id_prefix:
        chosen &= has_prefix(tasks.c.id, "task", wanted.id_prefix) | has_prefix(tasks.c.upid, "task", wanted.id_prefix)
    if wanted.cluster:
        named = select(clusters.c.id).where(clusters.c.cluster_name == wanted.cluster)
        chosen &= (tasks.c.cluster_pk == wanted.cluster) | tasks.c.cluster_pk.in_(named)
    newest = select(tasks).where(chosen).order_by(tasks.c.started_at.desc(), tasks.c.id)
    rows = tx.connection.execute(newest.limit(limit).offset(offset))
    total = tx.connection.execute(select(func.count()).select_from(tasks).where(chosen)).scalar_one()
    return [Task(**row._mapping) for row in rows], total


def rescope(tx: Tx, old: str, new: str, cluster_pk: str | None) -> None:
    """Move the tasks of one scope into another, except those that exist there."""
    existing = select(tasks.c.upid).where(tasks.c.scope == new)
    tx.connection.execute(delete(tasks).where((tasks.c.scope == old) & tasks.c.upid.in_(existing)))
    tx.connection.execute(update(tasks).where(tasks.c.scope == old).values(scope=new, cluster_pk=cluster_pk))


def delete_old(tx: Tx, before: datetime) -> int:
    """Delete tasks reported before a time, a bounded number at once; return their number."""
    return tx.connection.execute(delete(tasks).where(oldest(tasks.c.created_at, before))).rowcount
