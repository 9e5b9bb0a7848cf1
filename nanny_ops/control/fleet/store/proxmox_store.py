"""Clusters, nodes and guests as agents report them.

Nodes and guests are identified within a scope: their cluster, or, outside a cluster, the agent that reports them.
"""

from collections.abc import Collection
from dataclasses import dataclass, field
from datetime import datetime
from functools import cache
from itertools import starmap
from typing import Any

from sqlalchemy import (
    ColumnElement,
    Insert,
    Row,
    String,
    Table,
    Update,
    bindparam,
    case,
    cast,
    delete,
    func,
    insert,
    literal,
    or_,
    select,
    text,
    true,
    update,
)

from nanny_ops.control.agents.store.reporting_agents_store import is_unreported
from nanny_ops.control.db.tables.core import agents
from nanny_ops.control.db.tables.proxmox import clusters, facts, guests, nodes
from nanny_ops.control.db.transaction import Tx, total_of
from nanny_ops.protocol.logic import nested_pool

Condition = ColumnElement[bool]
#: PostgreSQL advisory lock for writing reports, so that two processes never insert the same object twice.
REPORT_LOCK = 6_102_026
#: Column that identifies an object within its scope.
KEYS: tuple[tuple[Table, str], ...] = ((nodes, "name"), (guests, "vmid"))

#: Built once, as each report runs them.
_CLUSTER_OF = select(agents.c.cluster_pk).where(agents.c.id == bindparam("agent"))
_GUEST = select(guests).where((guests.c.scope == bindparam("scope")) & (guests.c.vmid == bindparam("vmid")))
#: The section that a guest of its kind does not have: a fact about all guests does not apply to it.
OTHER_KIND = case((guests.c.kind == "lxc", "guest.agent"), else_="guest.addresses")


@dataclass(frozen=True)
class Cluster:
    """One cluster; ``id`` is ours, ``cluster_id`` what the agents called it first, ``other_ids`` later."""

    id: str
    team_id: str
    cluster_id: str
    cluster_name: str
    nodes: int
    quorate: int
    version: int
    body: dict[str, Any]
    reported_by: str
    created_at: datetime
    updated_at: datetime
    other_ids: list[str] = field(default_factory=list)


@dataclass(frozen=True)
class Node:
    """One node."""

    id: str
    team_id: str
    scope: str
    cluster_pk: str | None
    name: str
    ip: str
    online: int
    pve_version: str
    body: dict[str, Any]
    reported_by: str
    created_at: datetime
    updated_at: datetime
    state_since: datetime | None = None
    unknown_since: datetime | None = None
    gone_at: datetime | None = None


@dataclass  # a frozen one takes five times as long to create
class Guest:
    """One container or virtual machine."""

    id: str
    team_id: str
    scope: str
    cluster_pk: str | None
    vmid: int
    kind: str
    name: str
    node: str
    status: str
    ostype: str
    tags: str
    body: dict[str, Any]
    reported_by: str
    created_at: datetime
    updated_at: datetime
    moved_at: datetime | None = None
    gone_at: datetime | None = None
    told_at: datetime | None = None
    state_since: datetime | None = None
    unknown_since: datetime | None = None
    pool: str | None = None
    lock: str | None = None
    template: bool | None = None
    exclusion: dict[str, Any] | None = None
    signs: dict[str, Any] | None = None
    former_scope: str | None = None
    set_back_at: datetime | None = None


def lock(tx: Tx) -> None:
    """Allow one process at a time to write reports; within a process there is only one writer."""
    if tx.connection.dialect.name == "postgresql":
        tx.connection.execute(text("SELECT pg_advisory_xact_lock(:key)"), {"key": REPORT_LOCK})


def cluster_of(tx: Tx, agent_id: str) -> str | None:
    """Return our id of the cluster that an agent belongs to."""
    return tx.connection.execute(_CLUSTER_OF, {"agent": agent_id}).scalar()


def join(tx: Tx, agent_id: str, cluster_pk: str | None) -> None:
    """Assign an agent to a cluster, or to none."""
    tx.connection.execute(update(agents).where(agents.c.id == agent_id).values(cluster_pk=cluster_pk))


def known_cluster(tx: Tx, team_id: str, cluster_id: str, cluster_name: str) -> Cluster | None:
    """Find a team's cluster by the id and name that agents report."""
    condition = (clusters.c.team_id == team_id) & (clusters.c.cluster_name == cluster_name)
    found = [Cluster(**row._mapping) for row in tx.connection.execute(select(clusters).where(condition))]
    exact = (row for row in found if row.cluster_id == cluster_id)
    return next(exact, None) or next((row for row in found if cluster_id in row.other_ids), None)


def replace_cluster(tx: Tx, old: str, new: str) -> None:
    """Replace a cluster by another one; everything else must be moved before."""
    tx.connection.execute(update(agents).where(agents.c.cluster_pk == old).values(cluster_pk=new))
    tx.connection.execute(delete(clusters).where(clusters.c.id == old))


def known_node(tx: Tx, scope: str, name: str) -> Node | None:
    """Find a node within its scope."""
    row = tx.connection.execute(select(nodes).where((nodes.c.scope == scope) & (nodes.c.name == name))).first()
    return None if row is None else Node(**row._mapping)


def known_guest(tx: Tx, scope: str, vmid: int) -> Guest | None:
    """Find a guest within its scope."""
    named = {"scope": scope, "vmid": vmid}
    return tx.found(
        ("guest", scope, vmid), lambda: next(starmap(Guest, tx.connection.execute(_GUEST, named).all()), None)
    )


def put(tx: Tx, resource: Cluster | Node | Guest, *, known: bool) -> None:
    """Insert an object, or update the row with its id."""
    table = {Cluster: clusters, Node: nodes, Guest: guests}[type(resource)]
    if known:
        tx.connection.execute(_replacing(table), {f"new_{name}": value for name, value in vars(resource).items()})
    else:
        tx.connection.execute(_insert_into(table), vars(resource))


@cache
def _insert_into(table: Table) -> Insert:
    return insert(table)


@cache
def _replacing(table: Table) -> Update:
    """Return the statement that replaces a whole row: built once, as each report runs it."""
    changed = update(table).where(table.c.id == bindparam("new_id"))
    return changed.values({column.name: bindparam(f"new_{column.name}") for column in table.c if column.name != "id"})


def diff_guest_list(tx: Tx, scope: str, vmids: Collection[int]) -> tuple[list[str], list[str]]:
    """Return the guests of a scope that a complete list says are gone, and those it says are back, by our id."""
    condition = guests.c.scope == scope
    rows = tx.connection.execute(select(guests.c.id, guests.c.vmid, guests.c.gone_at).where(condition)).all()
    listed = set(vmids)
    lost = [row.id for row in rows if row.gone_at is None and row.vmid not in listed]
    returned = [row.id for row in rows if row.gone_at is not None and row.vmid in listed]
    return lost, returned


def standalone_nodes(tx: Tx, team_id: str, name: str, except_agent: str) -> list[Node]:
    """Return the nodes of this name that other agents outside clusters report, latest first."""
    standalone = (nodes.c.team_id == team_id) & nodes.c.cluster_pk.is_(None)
    named = (nodes.c.name == name) & (nodes.c.scope != except_agent)
    query = select(nodes).where(standalone & named).order_by(nodes.c.updated_at.desc(), nodes.c.id)
    rows = tx.connection.execute(query)
    return [Node(**row._mapping) for row in rows]


def nodes_in(tx: Tx, scope: str) -> list[Node]:
    """Return the nodes of a scope."""
    return [Node(**row._mapping) for row in tx.connection.execute(select(nodes).where(nodes.c.scope == scope))]


def rescope(tx: Tx, old: str, new: str, cluster_pk: str | None) -> None:
    """Move the nodes and guests of one scope into another.

    If both have an object, the newer report is kept in the older row, so that the object keeps its id.
    """
    for table, key in KEYS:
        existing = {row[key]: row for row in _rows(tx, table, new)}
        for row in _rows(tx, table, old):
            counterpart = existing.get(row[key])
            if counterpart is None:
                _change(tx, table, row["id"], scope=new, cluster_pk=cluster_pk)
                continue
            first, second = sorted((row, counterpart), key=lambda row: (row["created_at"], row["id"]))
            newest = max((row, counterpart), key=lambda row: row["updated_at"])
            tx.connection.execute(delete(table).where(table.c.id == second["id"]))
            kept = {"id": first["id"], "created_at": first["created_at"], "scope": new, "cluster_pk": cluster_pk}
            if table is guests:
                kept["exclusion"] = first["exclusion"]
            _change(tx, table, first["id"], **{**newest, **kept})


def cluster(tx: Tx, cluster_pk: str, teams: Collection[str]) -> Cluster | None:
    """Find a cluster of these teams by our id."""
    row = _get_row(tx, clusters, cluster_pk, teams)
    return None if row is None else Cluster(**row._mapping)


def node(tx: Tx, node_pk: str, teams: Collection[str]) -> Node | None:
    """Find a node of these teams by our id."""
    row = _get_row(tx, nodes, node_pk, teams)
    return None if row is None else Node(**row._mapping)


def guest(tx: Tx, guest_pk: str, teams: Collection[str]) -> Guest | None:
    """Find a guest of these teams by our id."""
    row = _get_row(tx, guests, guest_pk, teams)
    return None if row is None else Guest(**row._mapping)


def cluster_page(tx: Tx, teams: Collection[str], limit: int, offset: int, name: str = "") -> tuple[list[Cluster], int]:
    """Return a page of clusters by name, and how many there are."""
    chosen: Condition = clusters.c.team_id.in_(teams)
    if name:
        chosen &= clusters.c.cluster_name.icontains(name, autoescape=True)
    rows, total = _page(tx, clusters, chosen, [clusters.c.cluster_name, clusters.c.id], limit, offset)
    return [Cluster(**row._mapping) for row in rows], total


def node_page(
    tx: Tx,
    teams: Collection[str],
    limit: int,
    offset: int,
    *,
    cluster: str = "",
    name: str = "",
    status: str = "",
    fact: str = "",
    gone: bool | None = None,
    now: datetime | None = None,
) -> tuple[list[Node], int]:
    """Return a page of nodes by name, and how many there are; ``status`` is online, offline or unknown.

    ``now`` is the time at which agents count as silent; without it only rows marked as unknown match.
    """
    chosen: Condition = nodes.c.team_id.in_(teams)
    if cluster:
        chosen &= _in_cluster(nodes, cluster)
    if name:
        chosen &= nodes.c.name.icontains(name, autoescape=True)
    if status == "unknown":
        chosen &= _is_unknown(nodes, now)
    elif status:
        chosen &= ~_is_unknown(nodes, now) & (nodes.c.online == int(status == "online"))
    if fact:
        chosen &= _has_fact(nodes, nodes.c.name, fact, ("node", "nodes"))
    if gone is not None:
        chosen &= nodes.c.gone_at.is_not(None) if gone else nodes.c.gone_at.is_(None)
    rows, total = _page(tx, nodes, chosen, [nodes.c.name, nodes.c.id], limit, offset)
    return [Node(**row._mapping) for row in rows], total


@dataclass(frozen=True, kw_only=True)
class GuestFilter:
    """Filter for guests; empty fields match everything, and so does ``gone`` None.

    ``status`` unknown selects guests whose agents are silent at ``now``, or else those marked as unknown; ``fact``
    is the state of one of their sections.
    """

    cluster: str = ""
    node: str = ""
    kind: str = ""
    status: str = ""
    tag: str = ""
    name: str = ""
    vmid: int | None = None
    vmids: Collection[int] = ()
    gone: bool | None = False
    pool: str = ""
    lock: str = ""
    template: bool | None = None
    fact: str = ""
    now: datetime | None = None


def guest_page(tx: Tx, teams: Collection[str], limit: int, offset: int, wanted: GuestFilter) -> tuple[list[Guest], int]:
    """Return a page of guests by number, and how many there are."""
    rows, total = _page(tx, guests, matching_guests(teams, wanted), [guests.c.vmid, guests.c.id], limit, offset)
    return list(starmap(Guest, rows)), total


def cluster_names(tx: Tx, ids: Collection[str]) -> dict[str, str]:
    """Return the names of clusters by our id, for at most a page of them."""
    rows = tx.connection.execute(select(clusters.c.id, clusters.c.cluster_name).where(clusters.c.id.in_(ids)))
    return {row.id: row.cluster_name for row in rows}


def names(tx: Tx, teams: Collection[str], noun: str) -> dict[str, str]:
    """Return the names of all clusters or nodes of these teams, by our id."""
    table, name = (clusters, clusters.c.cluster_name) if noun == "cluster" else (nodes, nodes.c.name)
    rows = tx.connection.execute(select(table.c.id, name.label("name")).where(table.c.team_id.in_(teams)))
    return {row.id: row.name for row in rows}


def matching_guests(teams: Collection[str], wanted: GuestFilter) -> Condition:
    """Return the condition of a filter."""
    chosen: Condition = guests.c.team_id.in_(teams) & (guests.c.vmid.in_(wanted.vmids) if wanted.vmids else true())
    for name in ("node", "kind", "vmid", "lock", "template"):
        if (value := getattr(wanted, name)) not in ("", None):
            chosen &= guests.c[name] == value
    if wanted.status == "unknown":
        chosen &= _is_unknown(guests, wanted.now)
    elif wanted.status:
        chosen &= ~_is_unknown(guests, wanted.now) & (guests.c.status == wanted.status)
    if wanted.fact:
        named = guests.c.kind + literal("/") + cast(guests.c.vmid, String)
        chosen &= _has_fact(guests, named, wanted.fact, ("guest", "guests", "rights", "resources"), OTHER_KIND)
    if wanted.cluster:
        chosen &= _in_cluster(guests, wanted.cluster)
    chosen &= _in_pool(wanted.pool)
    if wanted.name:
        chosen &= guests.c.name.icontains(wanted.name, autoescape=True)
    if wanted.tag:
        # Proxmox VE accepts comma, semicolon and space between tags.
        listed = "," + func.replace(func.replace(func.lower(guests.c.tags), ";", ","), " ", ",") + ","
        chosen &= listed.contains(f",{wanted.tag.lower()},", autoescape=True)
    if wanted.gone is not None:
        chosen &= guests.c.gone_at.is_not(None) if wanted.gone else guests.c.gone_at.is_(None)
    return chosen


def _in_pool(pool: str) -> Condition:
    """Return the SQL for ``pool in nested_pool.with_parents(...)``; LIKE would ignore the case on SQLite."""
    prefix = pool + nested_pool.SEPARATOR
    return func.substr(guests.c.pool + nested_pool.SEPARATOR, 1, len(prefix)) == prefix if pool else true()


def _is_unknown(table: Table, now: datetime | None) -> Condition:
    noted = table.c.unknown_since.is_not(None)
    return noted if now is None else noted | is_unreported(table, now)


def _has_fact(
    table: Table, named: ColumnElement[str], state: str, first: Collection[str], foreign: Any = ""
) -> Condition:
    """Return the condition that an object has a section in a state; sections begin with one of these names.

    A fact for all objects applies if the object has none of its own, except for the ``foreign`` section.
    """
    own, whole = facts.alias(), facts.alias()
    condition = (own.c.scope == table.c.scope) & (own.c.agent_id == table.c.reported_by) & (own.c.object == named)
    exception = select(own.c.agent_id).where(condition & (own.c.section == whole.c.section)).exists()
    covers = or_(*(whole.c.section.like(f"{word}.%") | (whole.c.section == word) for word in first)) & (
        whole.c.section != foreign
    )
    matching = (whole.c.scope == table.c.scope) & (whole.c.agent_id == table.c.reported_by) & (whole.c.object == "")
    general = select(whole.c.agent_id).where(matching & (whole.c.state == state) & covers & ~exception).exists()
    return select(own.c.agent_id).where(condition & (own.c.state == state)).exists() | general


def _in_cluster(table: Table, named: str) -> Condition:
    found = select(clusters.c.id).where(clusters.c.cluster_name == named)
    return (table.c.cluster_pk == named) | table.c.cluster_pk.in_(found)


def _page(tx: Tx, table: Table, chosen: Condition, order: list[Any], limit: int, offset: int) -> tuple[list[Any], int]:
    rows = tx.connection.execute(select(table).where(chosen).order_by(*order).limit(limit).offset(offset)).all()
    return list(rows), total_of(tx, table, chosen, len(rows), limit, offset)


def _get_row(tx: Tx, table: Table, key: str, teams: Collection[str]) -> Row[Any] | None:
    return tx.connection.execute(select(table).where((table.c.id == key) & table.c.team_id.in_(teams))).first()


def _rows(tx: Tx, table: Table, scope: str) -> list[dict[str, Any]]:
    return [dict(row._mapping) for row in tx.connection.execute(select(table).where(table.c.scope == scope))]


def _change(tx: Tx, table: Table, key: str, **values: Any) -> None:
    tx.connection.execute(update(table).where(table.c.id == key).values(**values))
