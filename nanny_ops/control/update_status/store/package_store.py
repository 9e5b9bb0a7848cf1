"""Packages on hosts and guests, as reported in results."""

from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime
from typing import Any, NamedTuple

from sqlalchemy import ColumnElement, Integer, Select, case, cast, delete, exists, func, insert, select, update

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agents, packages
from nanny_ops.control.db.tables.notification import announced_fixes
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.control.fleet.store.patch_status_store import target_key
from nanny_ops.control.fleet.target_id import TargetId

#: Reasons for which a package manager leaves a package in every run, whatever the order says.
LEFT_BY_MANAGER = frozenset({"held", "pinned", "phased", "kept_back"})
#: The reasons that the stored number of skipped updates omits; such an update counts as skipped while it is held.
UNCOUNTED = ("", "exception", "not_selected", "rolled_back")
_IS_PENDING = (packages.c.installed != packages.c.candidate) & (packages.c.installed != "")


@dataclass(frozen=True)
class Package:
    """One package on one target (``host`` or ``lxc:<vmid>``); nothing is pending where both versions are equal."""

    agent_id: str
    target: str
    name: str
    team_id: str
    installed: str
    candidate: str
    security: bool | None
    operation_id: str
    seen_at: datetime
    #: Why the last order did not install the candidate, as ``RemainingPackage.why``, or ``rolled_back``.
    left_because: str = ""


def pending_of(tx: Tx, agent_id: str, target: str) -> list[Package]:
    """Return the packages of a target that have a newer version, also those that are not installed yet, by name.

    Those of a guest are stored under the agent that has last looked at it, which may be another one of the cluster.
    """
    reporters = _of_cluster(agent_id) if target != "host" else [agent_id]
    condition = packages.c.agent_id.in_(reporters) & (packages.c.target == target)
    query = select(packages).where(condition & (packages.c.installed != packages.c.candidate))
    return [Package(**row._mapping) for row in tx.connection.execute(query.order_by(packages.c.name))]


def current_of(tx: Tx, agent_id: str, target: str) -> list[Package]:
    """Return the packages that an agent has stored as up to date on a target."""
    query = select(packages).filter_by(agent_id=agent_id, target=target, installed=packages.c.candidate)
    return [Package(**row._mapping) for row in tx.connection.execute(query)]


def pending_named(
    tx: Tx, team_id: str, wanted: Collection[str], targets: Collection[str] | None = None
) -> dict[TargetId, list[Package]]:
    """Return the pending updates of some packages in a team or on its ``targets``, by their keys in ``PatchStatus``."""
    scope = func.coalesce(agents.c.cluster_pk, agents.c.id)
    query = select(scope, packages).join_from(packages, agents, agents.c.id == packages.c.agent_id)
    query = query.where(packages.c.team_id == team_id, agents.c.status != "revoked")
    query = query.where(packages.c.installed != packages.c.candidate)
    if targets is not None:
        query = query.where(packages.c.target.in_(targets))
    found: dict[TargetId, list[Package]] = {}
    for chunk in _chunks(sorted(wanted)):
        for row in tx.connection.execute(query.where(packages.c.name.in_(chunk))):
            package = Package(**{column.name: row._mapping[column] for column in packages.c})
            found.setdefault(TargetId(row[0], target_key(package.agent_id, package.target)), []).append(package)
    return found


def names(tx: Tx, team_id: str) -> list[str]:
    """Return the names of all packages that a team's results have listed."""
    return list(
        tx.connection.execute(select(packages.c.name).where(packages.c.team_id == team_id).distinct()).scalars()
    )


def remember(tx: Tx, rows: Collection[Package]) -> None:
    """Store packages of one target, replacing earlier rows."""
    if not rows:
        return
    first = next(iter(rows))
    drop(tx, first.agent_id, first.target, {row.name for row in rows})
    tx.connection.execute(insert(packages), [vars(row) for row in rows])


def mark_up_to_date(
    tx: Tx, agent_id: str, target: str, settled: Collection[Package], order_id: str, seen_at: datetime
) -> None:
    """Mark pending packages of a target as up to date; delete those that were only planned."""
    condition = (packages.c.agent_id == agent_id) & (packages.c.target == target)
    drop(tx, agent_id, target, [row.name for row in settled if not row.installed])
    for chunk in _chunks([row.name for row in settled if row.installed]):
        values: dict[str, Any] = {
            "candidate": packages.c.installed,
            "security": None,
            "left_because": "",
            "operation_id": order_id,
            "seen_at": seen_at,
        }
        tx.connection.execute(update(packages).where(condition & packages.c.name.in_(chunk)).values(values))


def drop(tx: Tx, agent_id: str, target: str, names: Collection[str]) -> None:
    """Delete packages of a target."""
    condition = (packages.c.agent_id == agent_id) & (packages.c.target == target)
    for chunk in _chunks(sorted(names)):
        tx.connection.execute(delete(packages).where(condition & packages.c.name.in_(chunk)))


def adopt(tx: Tx, agent_id: str, target: str) -> None:
    """Copy the packages of a guest that has moved to an agent's node from other agents of its cluster."""
    others = _of_cluster(agent_id).where(agents.c.id != agent_id)
    other = packages.c.agent_id.in_(others) & (packages.c.target == target)
    rows = tx.connection.execute(select(packages).where(other).order_by(packages.c.seen_at)).all()
    if not rows:
        return
    condition = (packages.c.agent_id == agent_id) & (packages.c.target == target)
    known = set(tx.connection.execute(select(packages.c.name).where(condition)).scalars())
    latest = {row.name: {**row._mapping, "agent_id": agent_id} for row in rows if row.name not in known}
    tx.connection.execute(delete(packages).where(other))
    if latest:
        tx.connection.execute(insert(packages), list(latest.values()))


def inherit(tx: Tx, old: str, new: str) -> None:
    """Move all packages of one agent to another, except those that the other has itself."""
    existing = packages.alias()
    same = (
        (existing.c.agent_id == new) & (existing.c.target == packages.c.target) & (existing.c.name == packages.c.name)
    )
    other = packages.c.agent_id == old
    known = select(existing.c.name).where(same).exists()
    tx.connection.execute(update(packages).where(other & ~known).values(agent_id=new))
    tx.connection.execute(delete(packages).where(other))


class PackageOnTarget(NamedTuple):
    """One package on one target with the names of the machine: of the agent's host, and of the guest if it is one."""

    name: str
    installed: str
    candidate: str
    security: bool | None
    target: str
    agent_id: str
    operation_id: str
    seen_at: datetime
    left_because: str
    hostname: str
    last_seen: datetime | None
    status: str
    guest_id: str | None
    guest_name: str | None
    vmid: int | None


@dataclass(frozen=True, kw_only=True)
class PackageFilter:
    """Filter for packages; None matches everything."""

    name: str | None = None
    target: str | None = None
    agent_id: str | None = None
    security: bool | None = None
    pending: bool | None = None
    #: Any of these reasons.
    left_because: Collection[str] | None = None
    #: Any of these targets, in whichever cluster.
    targets: Collection[str] | None = None
    #: Any of these packages; the rows of many are sorted only within each 500 names.
    names: Collection[str] | None = None


def list_targets(tx: Tx, teams: Collection[str], wanted: PackageFilter) -> list[PackageOnTarget]:
    """Return the hosts and guests with a package, without hosts of revoked agents and destroyed guests.

    An existing guest is included even if only a revoked agent reported it, since it may still have the package.
    """
    columns = ("name", "installed", "candidate", "security", "target", "agent_id", "operation_id", "seen_at")
    chosen: ColumnElement[bool] = packages.c.team_id.in_(teams)
    for column in ("name", "target", "agent_id", "security"):
        if (value := getattr(wanted, column)) is not None:
            chosen &= packages.c[column] == value
    for column, values in (("left_because", wanted.left_because), ("target", wanted.targets)):
        if values is not None:
            chosen &= packages.c[column].in_(values)
    if wanted.pending is not None:
        chosen &= _IS_PENDING if wanted.pending else ~_IS_PENDING
    query = _on_machines(
        *(packages.c[column] for column in columns),
        packages.c.left_because,
        agents.c.hostname,
        agents.c.last_seen,
        agents.c.status,
        guests.c.id.label("guest_id"),
        guests.c.name.label("guest_name"),
        guests.c.vmid,
    )
    query = query.where(chosen).order_by(agents.c.hostname, packages.c.target, agents.c.id)
    parts = [query]
    if wanted.names is not None:
        parts = [query.where(packages.c.name.in_(some)) for some in _chunks(sorted(wanted.names))]
    return [PackageOnTarget._make(row) for part in parts for row in tx.connection.execute(part).all()]


def targets_of(tx: Tx, guest_ids: Collection[str]) -> set[str]:
    """Return the targets under which the packages of some guests are stored."""
    queries = (select(guests.c.kind, guests.c.vmid).where(guests.c.id.in_(some)) for some in _chunks(sorted(guest_ids)))
    return {f"{kind}:{vmid}" for query in queries for kind, vmid in tx.connection.execute(query)}


def first_unannounced(tx: Tx, team_id: str) -> datetime | None:
    """Return when the oldest pending security update among :func:`list_targets` was seen that was not announced."""
    told = announced_fixes.c
    same = told.team_id == team_id, told.name == packages.c.name, told.version == packages.c.candidate
    chosen = packages.c.team_id == team_id, packages.c.security.is_(True), _IS_PENDING, ~exists().where(*same)
    first: datetime | None = tx.connection.execute(_on_machines(func.min(packages.c.seen_at)).where(*chosen)).scalar()
    return first


class Demand(NamedTuple):
    """A pending package with its target count; ``security`` is true if it is one for any, None if unknown."""

    name: str
    security: bool | None
    guests: int
    hosts: int


def count_pending(tx: Tx, teams: Collection[str]) -> list[Demand]:
    """Return the pending packages among :func:`list_targets`: security updates first, then the most frequent."""
    rating = func.max(case((packages.c.security.is_(True), 2), (packages.c.security.is_(None), 1), else_=0))
    hosts = func.count(case((packages.c.target == "host", 1)))
    query = _on_machines(packages.c.name, rating, func.count(), hosts).group_by(packages.c.name)
    rows = tx.connection.execute(query.where(packages.c.team_id.in_(teams) & _IS_PENDING)).all()
    return [
        Demand(name, (False, None, True)[rank], total - on_hosts, on_hosts)
        for name, rank, total, on_hosts in sorted(rows, key=lambda row: (-row[1], -row[2], row[0]))
    ]


def _of_cluster(agent_id: str) -> Select[tuple[str]]:
    """Select an agent, and the others of its cluster."""
    cluster_pk = select(agents.c.cluster_pk).where(agents.c.id == agent_id).scalar_subquery()
    return select(agents.c.id).where((agents.c.cluster_pk == cluster_pk) | (agents.c.id == agent_id))


def _on_machines(*columns: Any) -> Select[Any]:
    """Select from packages with their agents and guests."""
    # The VMID is extracted from the target, so that the guest is found by its index.
    vmid = case(
        *(
            (packages.c.target.startswith(prefix), cast(func.substr(packages.c.target, len(prefix) + 1), Integer))
            for prefix in ("lxc:", "qemu:")
        )
    )
    is_guest = (guests.c.scope == func.coalesce(agents.c.cluster_pk, agents.c.id)) & (guests.c.vmid == vmid)
    is_guest &= packages.c.target.startswith(guests.c.kind)
    existing = (agents.c.status != "revoked") | guests.c.id.is_not(None)
    joined = packages.join(agents, agents.c.id == packages.c.agent_id).outerjoin(guests, is_guest)
    return select(*columns).select_from(joined).where(existing & guests.c.gone_at.is_(None))


def _chunks(names: list[str]) -> list[list[str]]:
    # SQLite and PostgreSQL bound the parameters of one statement; 500 names are far below either.
    return [names[start : start + 500] for start in range(0, len(names), 500)]
