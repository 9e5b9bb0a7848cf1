"""The content of a team: count it, move it to another team with an agent, delete it with the team."""

from collections.abc import Collection
from datetime import datetime
from typing import Any

from sqlalchemy import ColumnElement, Table, delete, func, or_, select, true, union_all, update

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.schema import METADATA
from nanny_ops.control.db.tables.core import (
    agents,
    audit,
    events,
    memberships,
    operations,
    packages,
    releases,
    scripts,
    signing_keys,
    teams,
    tokens,
)
from nanny_ops.control.db.tables.corpus import corpora, corpus_documents, saved_references
from nanny_ops.control.db.tables.notification import notification_targets
from nanny_ops.control.db.tables.package import package_history
from nanny_ops.control.db.tables.patch import order_events, package_exceptions
from nanny_ops.control.db.tables.proxmox import clusters, guests, nodes, storages, tasks
from nanny_ops.control.db.tables.schedule import schedules, windows
from nanny_ops.control.playbooks.store.playbook_run_store import RUNS
from nanny_ops.protocol.operation import OPEN

#: Tables whose rows stay with the team when an agent moves, since they belong to the team itself.
UNMOVED_TABLES = frozenset(
    {
        "announced_fixes",
        "audit",
        "corpora",
        "cve_acceptances",
        "cve_totals",
        "finding_gaps",
        "image_tags",
        "installation_problems",
        "llm_cache",
        "llm_cache_counts",
        "llm_cache_options",
        "memberships",
        "messages",
        "notification_targets",
        "offered_versions",
        "pauses",
        "play_reports",
        "releases",
        "rollout_targets",
        "rollouts",
        "runs",
        "schedule_runs",
        "schedules",
        "saved_copies",
        "saved_references",
        "scripts",
        "signing_keys",
        "supply_options",
        "tested_sets",
        "threads",
        "wakeups",
        "windows",
    }
)


def count(tx: Tx, team_id: str, now: datetime) -> dict[str, int]:
    """Return counts of everything active that users added to a team, without zeros."""
    live = tokens.c.revoked_at.is_(None) & (tokens.c.expires_at > now)
    held = package_exceptions.c.removed_at.is_(None) & (
        package_exceptions.c.expires_at.is_(None) | (package_exceptions.c.expires_at > now)
    )
    uploaded = select(corpus_documents.c.corpus_id).filter_by(source="upload")
    counted: dict[str, tuple[Table, ColumnElement[bool]]] = {
        "agents": (agents, agents.c.status != "revoked"),
        "revoked agents": (agents, agents.c.status == "revoked"),
        "members": (memberships, true()),
        "tokens": (tokens, live & tokens.c.agent_id.is_(None)),
        "scripts": (scripts, true()),
        "corpora": (corpora, (corpora.c.digest == "") | corpora.c.id.in_(uploaded)),
        "references": (saved_references, true()),
        "notification targets": (notification_targets, true()),
        "schedules": (schedules, true()),
        "windows": (windows, true()),
        "releases": (releases, true()),
        "signing keys": (signing_keys, signing_keys.c.retired_at.is_(None)),
        "package exceptions": (package_exceptions, held),
        "open playbook runs": (operations, RUNS & operations.c.status.in_(OPEN)),
    }
    found = {}
    for kind, (table, chosen) in counted.items():
        query = select(func.count()).select_from(table).where((table.c.team_id == team_id) & chosen)
        found[kind] = tx.connection.execute(query).scalar_one()
    return {kind: number for kind, number in found.items() if number}


def operation_ids(tx: Tx, team_id: str) -> list[str]:
    """Return the ids of all orders of a team."""
    return list(tx.connection.execute(select(operations.c.id).where(operations.c.team_id == team_id)).scalars())


def drop(tx: Tx, team_id: str) -> None:
    """Delete a team with all its rows, except the audit log."""
    for table in reversed(METADATA.sorted_tables):
        if table is audit:
            continue
        if "team_id" in table.c:
            tx.connection.execute(delete(table).where(table.c.team_id == team_id))
        elif parts := _of_owned(table, team_id):
            tx.connection.execute(delete(table).where(or_(*parts)))
    tx.connection.execute(delete(teams).where(teams.c.id == team_id))


def move(tx: Tx, agent_ids: Collection[str], cluster_pk: str | None, old: str, new: str) -> None:
    """Move agents (all of a cluster, or one outside clusters) with all their data to another team."""
    scopes = [*agent_ids, *([cluster_pk] if cluster_pk else [])]
    scopes += tx.connection.execute(select(guests.c.scope).where(guests.c.former_scope.in_(scopes))).scalars().all()
    _reassign_orders(tx, agent_ids)
    _move_events(tx, agent_ids, scopes, old, new)
    chosen = {name: _owned_by(table, agent_ids, scopes) for name, table in METADATA.tables.items()}
    # The parent of an order stays with the old team, which must not see later events of the moved orders.
    tx.connection.execute(update(operations).where(operations.c.agent_id.in_(agent_ids)).values(parent_id=None))
    moved = package_history.c.agent_id.in_(agent_ids)
    tx.connection.execute(update(package_history).where(moved).values(run="", run_name=""))
    for name, own in chosen.items():
        if own is not None:
            table = METADATA.tables[name]
            tx.connection.execute(update(table).where(own & (table.c.team_id == old)).values(team_id=new))


def _reassign_orders(tx: Tx, agent_ids: Collection[str]) -> None:
    """Assign orders of other agents to these agents if their packages refer to them, as after a new enrollment.

    A package refers to its order, which would otherwise be deleted with the team of the other agent.
    """
    known = packages.c.agent_id.in_(agent_ids)
    successor = select(func.min(packages.c.agent_id)).where(known & (packages.c.operation_id == operations.c.id))
    other = operations.c.id.in_(select(packages.c.operation_id).where(known)) & operations.c.agent_id.not_in(agent_ids)
    tx.connection.execute(update(operations).where(other).values(agent_id=successor.scalar_subquery()))


def _owned_by(table: Table, agent_ids: Collection[str], scopes: Collection[str]) -> ColumnElement[bool] | None:
    """Return the condition for rows of a table that belong to agents, or None if the table has no such rows."""
    if table.name in UNMOVED_TABLES or "team_id" not in table.c:
        return None
    if table is events:
        return events.c.subject.in_(agent_ids)
    if table in (agents, clusters):
        return table.c.id.in_(scopes)
    if table is package_exceptions:
        return _held_on(agent_ids, scopes)
    parts = [table.c[name].in_(ids) for name, ids in (("agent_id", agent_ids), ("scope", scopes)) if name in table.c]
    if not parts:
        placed = select(operations.c.id).where(operations.c.agent_id.in_(agent_ids))
        parts = [table.c["order_id" if table is order_events else "operation_id"].in_(placed)]
    return or_(*parts)


def _held_on(agent_ids: Collection[str], scopes: Collection[str]) -> ColumnElement[bool]:
    """Return the condition for package exceptions on agents' hosts and guests."""
    known = select(guests.c.id).where(guests.c.scope.in_(scopes))
    return package_exceptions.c.object.in_(agent_ids) | package_exceptions.c.object.in_(known)


def _move_events(tx: Tx, agent_ids: Collection[str], scopes: Collection[str], old: str, new: str) -> None:
    """Move the events of the agents' machines and guests to the subject of the other team."""
    resources = [select(table.c.id).where(table.c.scope.in_(scopes)) for table in (nodes, guests, storages, tasks)]
    resources.append(select(package_exceptions.c.id).where(_held_on(agent_ids, scopes)))
    record: Any = events.c.payload["record"]
    about = or_(
        record["id"].as_string().in_(union_all(*resources, select(clusters.c.id).where(clusters.c.id.in_(scopes)))),
        record["detail"]["agent_id"].as_string().in_(agent_ids),
    )
    condition = (events.c.team_id == old) & (events.c.subject == f"fleet:{old}") & about
    tx.connection.execute(update(events).where(condition).values(team_id=new, subject=f"fleet:{new}"))


def _of_owned(table: Table, team_id: str) -> list[ColumnElement[bool]]:
    """Return the condition for rows that belong to a team through another table."""
    found: list[ColumnElement[bool]] = []
    for key in table.foreign_keys:
        owner = key.column.table
        if "team_id" in owner.c:
            found.append(key.parent.in_(select(key.column).where(owner.c.team_id == team_id)))
    return found
