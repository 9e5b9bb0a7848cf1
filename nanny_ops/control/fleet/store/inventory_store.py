"""Inventory reports: which agent reports which scope, and bulk writes of rows."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from sqlalchemy import ColumnElement, Row, Table, bindparam, delete, func, insert, select, update

from nanny_ops.control.agents.store.reporting_agents_store import SILENCE, is_unreported
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agents
from nanny_ops.control.db.tables.patch import upkeep
from nanny_ops.control.db.tables.proxmox import (
    clusters,
    facts,
    guests,
    nodes,
    reporters,
    scopes,
    snapshots,
    storages,
    tasks,
)
from nanny_ops.control.fleet.store.proxmox_store import Guest, Node

#: Maximum number of values in a statement, far below the limits of SQLite and PostgreSQL.
CHUNK = 500
#: Days after which a cluster or a single node without an active agent is deleted.
ABANDONED_DAYS = 30
#: Built once, as each report runs them.
_SCOPE = select(scopes).where(scopes.c.scope == bindparam("key"))
_CLUSTER_NAME = select(clusters.c.cluster_name).where(clusters.c.id == bindparam("key"))


@dataclass(frozen=True)
class Scope:
    """A cluster, or a node outside one; see the table."""

    scope: str
    team_id: str
    created_at: datetime
    speaker: str | None = None
    speaker_until: datetime | None = None
    listed_at: datetime | None = None
    undescribed: list[int] = field(default_factory=list)


@dataclass(frozen=True)
class Reporter:
    """The last report of an agent; see the table. ``usage`` is packed."""

    agent_id: str
    team_id: str
    scope: str
    node: str
    at: datetime
    heard_at: datetime
    until: datetime
    lacking_at: datetime | None = None
    usage: bytes | None = None


def scope(tx: Tx, key: str) -> Scope | None:
    """Find a scope."""
    row = tx.connection.execute(_SCOPE, {"key": key}).first()
    return None if row is None else Scope(**row._mapping)


def put_scope(tx: Tx, row: Scope, *, known: bool) -> None:
    """Store a scope."""
    _put(tx, scopes, scopes.c.scope == row.scope, vars(row), known=known)


def reporter(tx: Tx, agent_id: str) -> Reporter | None:
    """Find the last report of an agent."""
    row = tx.connection.execute(select(reporters).where(reporters.c.agent_id == agent_id)).first()
    return None if row is None else Reporter(**row._mapping)


def reporters_on(tx: Tx, key: str, node: str, except_agent: str) -> list[Reporter]:
    """Return the last reports of other agents on a node of a scope."""
    condition = (reporters.c.scope == key) & (reporters.c.node == node) & (reporters.c.agent_id != except_agent)
    return [Reporter(**row._mapping) for row in tx.connection.execute(select(reporters).where(condition))]


def delete_reporter(tx: Tx, agent_id: str) -> None:
    """Delete the last report of an agent."""
    tx.connection.execute(delete(reporters).where(reporters.c.agent_id == agent_id))


def put_reporter(tx: Tx, row: Reporter, *, known: bool) -> None:
    """Store the last report of an agent."""
    _put(tx, reporters, reporters.c.agent_id == row.agent_id, vars(row), known=known)


def reporters_by_agent(tx: Tx, ids: Collection[str]) -> dict[str, Reporter]:
    """Return the last reports of agents, of any team; only for the reporters of objects that were found by team."""
    rows = tx.connection.execute(select(reporters).where(reporters.c.agent_id.in_(ids)))
    return {row.agent_id: Reporter(**row._mapping) for row in rows}


def active_nodes(tx: Tx, key: str, now: datetime, except_agent: str) -> set[str]:
    """Return the nodes of a scope whose own agents are active, except the agent ``except_agent``."""
    condition = (reporters.c.scope == key) & (reporters.c.until >= now) & (reporters.c.agent_id != except_agent)
    joined = select(reporters.c.node).join(agents, agents.c.id == reporters.c.agent_id)
    return set(tx.connection.execute(joined.where(condition & (agents.c.status != "revoked"))).scalars())


def nodes_of(tx: Tx, key: str) -> dict[str, Node]:
    """Return all nodes of a scope by name, including those that left it."""
    return {row.name: Node(**row._mapping) for row in tx.connection.execute(select(nodes).where(nodes.c.scope == key))}


def node_names(tx: Tx, key: str) -> set[str]:
    """Return the names of the nodes of a scope that have not left it."""
    condition = (nodes.c.scope == key) & nodes.c.gone_at.is_(None)
    return set(tx.connection.execute(select(nodes.c.name).where(condition)).scalars())


def guests_of(tx: Tx, key: str, *, node: str | None, vmids: Collection[int]) -> dict[int, Row[Any]]:
    """Return a scope's guests by VMID, without bodies: all, or those of one node and those in ``vmids``.

    Parsing a body costs more than reading the rest; use :func:`bodies_of` for them.
    """
    light = select(*(column for column in guests.c if column.name not in {"body", "signs"}))
    condition = guests.c.scope == key
    if node is None:
        return {row.vmid: row for row in tx.connection.execute(light.where(condition))}
    found = {row.vmid: row for row in tx.connection.execute(light.where(condition & (guests.c.node == node)))}
    for chunk in chunks(sorted(set(vmids) - found.keys())):
        rows = tx.connection.execute(light.where(condition & guests.c.vmid.in_(chunk)))
        found.update({row.vmid: row for row in rows})
    return found


def guests_elsewhere(tx: Tx, key: str, stated: Collection[tuple[int, str]]) -> list[Row[Any]]:
    """Return the guests, without bodies, that are stored on another node than a pair of VMID and node says."""
    light = select(*guests.c["id", "vmid", "kind", "node", "moved_at", "told_at"]).where(guests.c.scope == key)
    found: dict[int, Row[Any]] = {}
    for node in {node for _, node in stated}:
        for chunk in chunks(sorted({vmid for vmid, on in stated if on == node})):
            rows = tx.connection.execute(light.where(guests.c.node != node, guests.c.vmid.in_(chunk)))
            found.update({row.vmid: row for row in rows})
    return list(found.values())


def bodies_of(tx: Tx, key: str, vmids: Collection[int]) -> dict[int, dict[str, Any]]:
    """Return the last reported bodies of these guests."""
    found: dict[int, dict[str, Any]] = {}
    for chunk in chunks(sorted(vmids)):
        chosen = (guests.c.scope == key) & guests.c.vmid.in_(chunk)
        rows = tx.connection.execute(select(guests.c.vmid, guests.c.body).where(chosen))
        found.update({row.vmid: row.body for row in rows})
    return found


def add_guests(tx: Tx, rows: Sequence[Guest]) -> None:
    """Write new guests."""
    if rows:
        tx.connection.execute(insert(guests), [vars(row) for row in rows])


def change_guests(tx: Tx, rows: Sequence[Guest]) -> None:
    """Write guests in place of the rows with their ids."""
    _change_many(tx, guests, [vars(row) for row in rows])


def mark_guests(tx: Tx, ids: Collection[str], **values: Any) -> None:
    """Set the same values for many guests."""
    for chunk in chunks(sorted(ids)):
        tx.connection.execute(update(guests).where(guests.c.id.in_(chunk)).values(**values))


def put_nodes(tx: Tx, fresh: Sequence[Node], changed: Sequence[Node]) -> None:
    """Write new nodes, and others in place of the rows with their ids."""
    if fresh:
        tx.connection.execute(insert(nodes), [vars(row) for row in fresh])
    _change_many(tx, nodes, [vars(row) for row in changed])


def cluster_name(tx: Tx, key: str) -> str:
    """Return the name of a cluster, empty if the scope is not a cluster."""
    return tx.connection.execute(_CLUSTER_NAME, {"key": key}).scalar() or ""


def delete_scope(tx: Tx, key: str) -> None:
    """Delete a scope that was merged into another; nodes and guests must be moved before."""
    for table in (scopes, reporters):
        tx.connection.execute(delete(table).where(table.c.scope == key))


def mark_unreported(tx: Tx, now: datetime) -> int:
    """Mark all objects that no agent reports any more as unknown; return their number.

    They are unknown since the last report of their agent, or, if that agent now reports another scope, since their own.
    """
    marked = 0
    for table in (guests, nodes):
        silent = (agents.c.status == "revoked") | (agents.c.last_seen < now - SILENCE)
        last_seen = select(agents.c.last_seen).where((agents.c.id == table.c.reported_by) & silent).scalar_subquery()
        chosen = _is_unmarked(table, now)
        since = func.coalesce(last_seen, table.c.updated_at)
        marked += tx.connection.execute(update(table).where(chosen).values(unknown_since=since)).rowcount
    return marked


def has_unmarked(tx: Tx, now: datetime) -> bool:
    """Return whether :func:`mark_unreported` has anything to do; the search is too long for the writer."""
    queries = (select(table.c.id).where(_is_unmarked(table, now)).limit(1) for table in (nodes, guests))
    return any(tx.connection.execute(query).first() for query in queries)


def _is_unmarked(table: Table, now: datetime) -> ColumnElement[bool]:
    return table.c.unknown_since.is_(None) & table.c.gone_at.is_(None) & is_unreported(table, now)


def abandoned_scopes(tx: Tx, before: datetime) -> list[str]:
    """Return the clusters and single nodes that have had no active agent since a time."""
    member = select(agents.c.id).where((agents.c.cluster_pk == clusters.c.id) & (agents.c.status != "revoked"))
    left = select(clusters.c.id).where((clusters.c.updated_at < before) & ~member.exists())
    reported = select(nodes.c.scope).where(nodes.c.scope == agents.c.id)
    standalone = select(agents.c.id).where(
        (agents.c.status == "revoked") & (agents.c.revoked_at < before) & reported.exists()
    )
    return [*tx.connection.execute(left).scalars(), *tx.connection.execute(standalone).scalars()]


def delete_abandoned(tx: Tx, keys: Sequence[str]) -> None:
    """Delete clusters and single nodes with all their data."""
    for chunk in chunks(keys):
        for table in (guests, nodes, storages, tasks, facts, snapshots, upkeep, scopes, reporters):
            tx.connection.execute(delete(table).where(table.c.scope.in_(chunk)))
        tx.connection.execute(update(agents).where(agents.c.cluster_pk.in_(chunk)).values(cluster_pk=None))
        tx.connection.execute(delete(clusters).where(clusters.c.id.in_(chunk)))


def chunks(values: Sequence[Any]) -> Iterator[Sequence[Any]]:
    """Split values into chunks of a few hundred."""
    return (values[start : start + CHUNK] for start in range(0, len(values), CHUNK))


def _put(tx: Tx, table: Table, condition: Any, values: dict[str, Any], *, known: bool) -> None:
    tx.connection.execute(update(table).where(condition).values(**values) if known else insert(table).values(**values))


def _change_many(tx: Tx, table: Table, rows: Sequence[dict[str, Any]]) -> None:
    if not rows:
        return
    columns = [name for name in rows[0] if name != "id"]
    statement = update(table).where(table.c.id == bindparam("the_id"))
    statement = statement.values({name: bindparam(f"new_{name}") for name in columns})
    tx.connection.execute(
        statement, [{"the_id": row["id"], **{f"new_{name}": row[name] for name in columns}} for row in rows]
    )
