"""Patch status of targets: when they were scanned, and the result."""

from collections.abc import Collection
from dataclasses import dataclass, field
from datetime import datetime
from itertools import starmap
from typing import Any

from sqlalchemy import ColumnElement, bindparam, delete, false, func, insert, select, true, update

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agents, packages
from nanny_ops.control.db.tables.patch import held_versions, upkeep
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.protocol.patch_report import SOURCE_FAULTS, Caution
from nanny_ops.protocol.text.clock import EPOCH
from nanny_ops.protocol.views.updater import ApplicationStatus

#: Maximum targets that a query names; beyond that whole clusters are read.
MAX_KEYS_PER_QUERY = 1_000
#: The trouble of a guest that was rolled back or restored in Proxmox VE after its last check.
SET_BACK = "set_back"
#: Outcomes of a run that may have seen updates and did not report them all, and the trouble of one that could not.
INCONCLUSIVE = (
    "partial", "quarantined", "script_failed", "timed_out", "bad_output", "disk_full", "rollback_failed",
    SET_BACK, *SOURCE_FAULTS,
)  # fmt: skip
#: Keys of a body: the script's warnings that still hold, and the packages of ``UpkeepRow.pinned``.
CAUTIONS, PINNED = "cautions", "pinned"
#: That of the ids of the patches that an admin has undone. They outlast the holds, and so the failure history.
UNDONE_PATCHES = "undone_patches"
#: Built once, since each result uses them.
_OF_TARGET = (upkeep.c.scope == bindparam("scope")) & (upkeep.c.target == bindparam("target"))
_FIND, _DELETE, _ADD = select(upkeep).where(_OF_TARGET), delete(upkeep).where(_OF_TARGET), insert(upkeep)


@dataclass
class PatchStatus:
    """One target of a cluster's or standalone agent's ``scope``: a guest, ``lxc:<vmid>``, or ``host:<agent's id>``.

    The fields have the order of the table's columns. Not frozen: that would double the time to read a fleet.
    """

    scope: str
    target: str
    team_id: str
    #: When all of its packages were last scanned, and by which order.
    looked_at: datetime | None = None
    operation_id: str | None = None
    #: The agent of that scan.
    agent_id: str | None = None
    #: When a scan was last tried, and the reason if it failed.
    tried_at: datetime | None = None
    trouble: str = ""
    #: The last report; keys of PatchReport.
    body: dict[str, Any] = field(default_factory=dict)
    #: The outcome of the order that ``trouble`` is about; or ``SET_BACK``, or one of ``SOURCE_FAULTS``.
    trouble_outcome: str | None = None
    #: The fields of ``ImageCounts``; None for a target without containers.
    images: dict[str, int] | None = None
    #: Its applications with an updater, as ``updaters.status.Application``; None for a target without any.
    applications: list[dict[str, Any]] | None = None

    @property
    def application_statuses(self) -> list[ApplicationStatus]:
        """Return the version of each application, and whether there is a newer one."""
        return [ApplicationStatus(**item["status"]) for item in self.applications or ()]

    @property
    def cautions(self) -> list[Caution]:
        """Return what its last check or patch has warned of, as far as that still holds."""
        return [Caution(**stored) for stored in self.body.get(CAUTIONS, ())]

    @property
    def is_set_back(self) -> bool:
        """Return whether a rollback or restore in Proxmox VE has followed its last check."""
        return self.trouble_outcome == SET_BACK

    @property
    def is_read(self) -> bool:
        """Return whether all its packages were checked, and no rollback or restore has followed."""
        return self.looked_at is not None and not self.is_set_back

    @property
    def is_inconclusive(self) -> bool:
        """Return whether more updates may be pending than are known, because a run failed since the last check."""
        return self.trouble_outcome in INCONCLUSIVE

    @property
    def has_source_fault(self) -> bool:
        """Return whether the last scan succeeded, but found a fault in the sources; ``trouble`` describes it."""
        return self.trouble_outcome in SOURCE_FAULTS

    @property
    def unreadable(self) -> str:
        """Return why the health check could not read the target when it last tried; empty if it could."""
        return str(self.body.get("unreadable", ""))


@dataclass(slots=True)
class Pending:
    """Numbers of a target's pending updates: all, known security updates, and those where that is unknown."""

    count: int
    security: int
    undecided: int
    #: Container images and applications with updates; only selections count them.
    images: int = 0
    applications: int = 0


def host_key(agent_id: str) -> str:
    """Return the key of an agent's host."""
    return f"host:{agent_id}"


def target_key(agent_id: str, target: str) -> str:
    """Return the key of the target of an agent's order: ``host`` is not unique within a scope."""
    return host_key(agent_id) if target == "host" else target


def find(tx: Tx, scope: str, target: str) -> PatchStatus | None:
    """Return the patch status of one target."""
    return tx.found(("upkeep", scope, target), lambda: _find(tx, scope, target))


def get_many(tx: Tx, teams: Collection[str], keys: Collection[TargetId]) -> dict[TargetId, PatchStatus]:
    """Return the patch status of those scopes and targets that have one; shares its cache with :func:`find`."""

    def read(missing: Collection[TargetId]) -> dict[TargetId, PatchStatus]:
        targets = {target for _, target in missing}
        return of_teams(
            tx, teams, {scope for scope, _ in missing}, targets if len(missing) <= MAX_KEYS_PER_QUERY else None
        )

    return tx.found_all("upkeep", keys, read)


def _find(tx: Tx, scope: str, target: str) -> PatchStatus | None:
    row = tx.connection.execute(_FIND, {"scope": scope, "target": target}).first()
    return None if row is None else PatchStatus(**row._mapping)


def put(tx: Tx, row: PatchStatus) -> None:
    """Store the patch status of one target, replacing its row."""
    tx.connection.execute(_DELETE, {"scope": row.scope, "target": row.target})
    tx.connection.execute(_ADD, vars(row))


def rescope(tx: Tx, old: str, new: str) -> None:
    """Move the rows of one scope into another; if both have a target, the later scan is kept."""
    for row in tx.connection.execute(select(upkeep).where(upkeep.c.scope == old)).all():
        moved = PatchStatus(**{**row._mapping, "scope": new})
        existing = find(tx, new, moved.target)
        if existing is None or (existing.looked_at or EPOCH) < (moved.looked_at or EPOCH):
            _copy(tx, TargetId(old, row.target), moved)
    for table in (upkeep, held_versions):
        tx.connection.execute(delete(table).where(table.c.scope == old))


def follow(tx: Tx, old: str, new: str, agent_id: str) -> None:
    """Copy the results of an agent's scans to another scope, unless that has its own; not those of guests elsewhere."""
    present = select(guests.c.kind, guests.c.vmid).filter_by(scope=old, reported_by=agent_id, gone_at=None)
    targets = [host_key(agent_id), *(f"{kind}:{vmid}" for kind, vmid in tx.connection.execute(present))]
    found = (upkeep.c.scope == old) & (upkeep.c.agent_id == agent_id) & upkeep.c.target.in_(targets)
    for row in tx.connection.execute(select(upkeep).where(found)).all():
        if find(tx, new, row.target) is None:
            _copy(tx, TargetId(old, row.target), PatchStatus(**{**row._mapping, "scope": new}))


def inherit(tx: Tx, old: str, new: str) -> None:
    """Attribute one agent's scans, and its host, to another agent."""
    tx.connection.execute(update(upkeep).where(upkeep.c.agent_id == old).values(agent_id=new))
    for row in tx.connection.execute(select(upkeep).where(upkeep.c.target == host_key(old))).all():
        moved = PatchStatus(**{**row._mapping, "target": host_key(new)})
        if find(tx, row.scope, moved.target) is None:
            _copy(tx, TargetId(row.scope, row.target), moved)
    for table in (upkeep, held_versions):
        tx.connection.execute(delete(table).where(table.c.target == host_key(old)))


def _copy(tx: Tx, origin: TargetId, moved: PatchStatus) -> None:
    """Store a patch status at another place, together with the held versions of its origin."""
    rows = tx.connection.execute(select(held_versions).filter_by(scope=origin.scope, target=origin.key)).mappings()
    place = {"scope": moved.scope, "target": moved.target}
    copies = [{**row, **place, "team_id": moved.team_id} for row in rows]
    put(tx, moved)
    tx.connection.execute(delete(held_versions).filter_by(**place))
    if copies:
        tx.connection.execute(insert(held_versions), copies)


def of_teams(
    tx: Tx, teams: Collection[str], scopes: Collection[str] | None = None, targets: Collection[str] | None = None
) -> dict[TargetId, PatchStatus]:
    """Return the patch status in some teams by scope and target: of all, or only of some scopes and targets."""
    chosen = upkeep.c.team_id.in_(teams) & _within(upkeep.c.scope, scopes) & _within(upkeep.c.target, targets)
    found = starmap(PatchStatus, tx.connection.execute(select(upkeep).where(chosen)).all())
    return {TargetId(row.scope, row.target): row for row in found}


def without_reports(tx: Tx, teams: Collection[str]) -> dict[TargetId, PatchStatus]:
    """Return the patch status in some teams with empty bodies, which take most of the time to read."""
    columns = select(*(column for column in upkeep.c if column is not upkeep.c.body))
    found = {}
    for *values, outcome, images, applications in tx.connection.execute(columns.where(upkeep.c.team_id.in_(teams))):
        row = PatchStatus(*values)
        row.trouble_outcome = outcome
        row.images = images
        row.applications = applications
        found[TargetId(row.scope, row.target)] = row
    return found


def pending(
    tx: Tx, teams: Collection[str], scopes: Collection[str] | None = None, targets: Collection[str] | None = None
) -> dict[TargetId, Pending]:
    """Count the pending updates in some teams, by scope and target: of all, or only of some scopes and targets.

    A host's target is ``host:<agent's id>``, as in :class:`PatchStatus`.
    """
    members = _members(tx, teams, scopes)
    waits = (packages.c.installed != packages.c.candidate) & (packages.c.installed != "")
    chosen = packages.c.team_id.in_(teams) & waits
    if scopes is not None:
        chosen &= packages.c.agent_id.in_(members)
    if targets is not None:
        chosen &= packages.c.target.in_({"host" if name.startswith("host:") else name for name in targets})
    keys = (packages.c.target, packages.c.agent_id)
    counted = (func.count(), func.count(func.nullif(packages.c.security, false())), func.count(packages.c.security))
    found: dict[TargetId, Pending] = {}
    for target, agent_id, count, security, decided in tx.connection.execute(
        select(*keys, *counted).where(chosen).group_by(*keys)
    ).all():
        if agent_id not in members:  # revoked
            continue
        key = TargetId(members[agent_id], target_key(agent_id, target))
        counts = Pending(count, security, count - decided)
        if (before := found.get(key)) is not None:  # another agent has scanned the guest as well
            counts = Pending(before.count + count, before.security + security, before.undecided + counts.undecided)
        found[key] = counts
    return found


def forget_updates(tx: Tx, scope: str, target: str) -> None:
    """Delete the packages of a guest; it then counts as never checked, not as up to date."""
    members = select(agents.c.id).where(func.coalesce(agents.c.cluster_pk, agents.c.id) == scope)
    tx.connection.execute(delete(packages).where(packages.c.agent_id.in_(members), packages.c.target == target))
    of_target = (upkeep.c.scope == scope) & (upkeep.c.target == target)
    tx.connection.execute(update(upkeep).where(of_target).values(looked_at=None))


def _members(tx: Tx, teams: Collection[str], scopes: Collection[str] | None) -> dict[str, str]:
    """Return the scope of each agent that is not revoked."""
    scope = func.coalesce(agents.c.cluster_pk, agents.c.id)
    chosen = agents.c.team_id.in_(teams) & (agents.c.status != "revoked") & _within(scope, scopes)
    return {row.id: row.scope for row in tx.connection.execute(select(agents.c.id, scope.label("scope")).where(chosen))}


def _within(column: ColumnElement[str], values: Collection[str] | None) -> ColumnElement[bool]:
    return true() if values is None else column.in_(values)
