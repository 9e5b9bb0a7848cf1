"""Snapshots and backups that orders made, and other snapshots with our prefix."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

import msgspec
from sqlalchemy import ColumnElement, Row, delete, func, insert, or_, select, update

from nanny_ops.control.db.database import DELETE_BATCH, Tx
from nanny_ops.control.db.tables.core import operations, patch_reports
from nanny_ops.control.db.tables.proxmox import clusters, facts, guests, snapshots
from nanny_ops.control.db.transaction import has_prefix
from nanny_ops.control.fleet.store.inventory_store import chunks
from nanny_ops.protocol.kept_state import KeptState, method_of
from nanny_ops.protocol.operation import OPEN, Status
from nanny_ops.protocol.snapshot import backup_name

#: States in which a snapshot or backup may still exist.
EXISTING_STATES = ("made", "kept", "rolled_back", "foreign")
#: Those of them for snapshots and backups made by our orders.
MANAGED_STATES = ("made", "kept", "rolled_back")
#: The kind of a state that was kept before a rollback or a downgrade.
KEPT_STATE = "kept_state"


@dataclass(frozen=True, kw_only=True)
class Snapshot:
    """One row; ``scope`` is a cluster, or the agent of a node outside one."""

    id: str
    team_id: str
    scope: str
    target: str
    vmid: int
    kind: str
    name: str
    agent_id: str
    state: str
    state_at: datetime
    created_at: datetime
    storage: str = ""
    operation_id: str | None = None
    upid: str = ""
    reason: str = ""
    removed_by: str | None = None
    made_at: datetime | None = None
    seen_at: datetime | None = None
    #: The end of its retention; ``snapshots.need`` may keep it longer.
    expires_at: datetime | None = None
    review_at: datetime | None = None
    reminded_at: datetime | None = None

    @property
    def method(self) -> str:
        """Return what it is on the node: a snapshot, a backup or a stream."""
        return method_of(self.name) if self.kind == KEPT_STATE else self.kind

    @property
    def name_on_node(self) -> str:
        """Return what orders and the node's records call it."""
        return backup_name(self.name) if self.method == "backup" else self.name


@dataclass(frozen=True)
class CreatingPatch:
    """The patch that a snapshot names as its creator."""

    id: str
    agent_id: str
    status: str


@dataclass(frozen=True, kw_only=True)
class Filter:
    """Filter for snapshots and backups; empty fields match everything. ``before`` is the latest time of creation."""

    guest_id: str = ""
    vmid: int | None = None
    agent_id: str = ""
    cluster: str = ""
    operation_id: str = ""
    kind: str = ""
    states: Sequence[str] = ()
    before: datetime | None = None
    id_prefix: str = ""
    name: str = ""


def named(tx: Tx, scope: str, vmid: int, kind: str, name: str) -> Snapshot | None:
    """Find a snapshot or backup by its name in Proxmox VE."""
    condition = (snapshots.c.scope == scope) & (snapshots.c.vmid == vmid)
    return _to_snapshot(tx, condition & (snapshots.c.kind == kind) & (snapshots.c.name == name))


def find(tx: Tx, key: str, teams: Collection[str]) -> Snapshot | None:
    """Find a snapshot or backup of these teams by our id."""
    return _to_snapshot(tx, (snapshots.c.id == key) & snapshots.c.team_id.in_(teams))


def put(tx: Tx, row: Snapshot, *, known: bool) -> None:
    """Insert a row, or update the row with its id."""
    values = vars(row)
    condition = snapshots.c.id == row.id
    tx.connection.execute(
        update(snapshots).where(condition).values(**values) if known else insert(snapshots).values(values)
    )


def keep_of_order(tx: Tx, order_id: str) -> None:
    """Take the expiry from the snapshot of a patch."""
    chosen = (snapshots.c.operation_id == order_id) & (snapshots.c.kind != KEPT_STATE)
    tx.connection.execute(update(snapshots).where(chosen).values(expires_at=None))


def of_rollout(tx: Tx, rollout_id: str, target: str = "") -> dict[tuple[str, str], list[Snapshot]]:
    """Return the snapshots that the patches of a rollout have left, oldest first, by scope and target."""
    query = select(snapshots).join(operations, operations.c.id == snapshots.c.operation_id)
    query = query.where(operations.c.parent_id == rollout_id, snapshots.c.kind == "snapshot")
    query = query.where(snapshots.c.state.in_(("kept", "rolled_back")))
    if target:
        query = query.where(operations.c.target == target)
    found: dict[tuple[str, str], list[Snapshot]] = {}
    for row in tx.connection.execute(query.order_by(operations.c.created_at)):
        found.setdefault((row.scope, row.target), []).append(Snapshot(**row._mapping))
    return found


def is_being_removed(tx: Tx, row: Snapshot) -> bool:
    """Return whether a running order removes a snapshot."""
    running = (operations.c.kind == "prune") & (operations.c.status == Status.RUNNING)
    query = select(operations.c.request).where(running, operations.c.vmid == row.vmid)
    requests = tx.connection.execute(query).scalars()
    return any(item["operation_id"] == row.operation_id for request in requests for item in request["snapshots"])


def of_guests(tx: Tx, scope: str, vmids: Collection[int], *, with_kept_states: bool = False) -> list[Snapshot]:
    """Return all snapshots and backups of some guests of a scope, oldest first."""
    found: list[Snapshot] = []
    for chunk in chunks(sorted(vmids)):
        chosen = (snapshots.c.scope == scope) & snapshots.c.vmid.in_(chunk)
        if not with_kept_states:
            chosen &= snapshots.c.kind != KEPT_STATE
        oldest = select(snapshots).where(chosen).order_by(snapshots.c.created_at, snapshots.c.id)
        found += [Snapshot(**row._mapping) for row in tx.connection.execute(oldest)]
    return found


def managed(tx: Tx, scope: str, vmid: int | None) -> list[Snapshot]:
    """Return the copies that a guest, or else each guest of a scope, still has from nanny-ops."""
    chosen = select(snapshots).where(snapshots.c.scope == scope, snapshots.c.state.in_(MANAGED_STATES))
    rows = tx.connection.execute(chosen if vmid is None else chosen.where(snapshots.c.vmid == vmid))
    return [Snapshot(**row._mapping) for row in rows]


def kept_states(tx: Tx, teams: Collection[str], vmids: Collection[int] | None = None) -> list[Snapshot]:
    """Return the kept states that the guests of some teams still have, oldest first; with ``vmids``, only of those."""
    chosen = snapshots.c.team_id.in_(teams) & snapshots.c.state.in_(MANAGED_STATES) & (snapshots.c.kind == KEPT_STATE)
    rows = tx.connection.execute(select(snapshots).where(chosen).order_by(snapshots.c.created_at, snapshots.c.id))
    return [Snapshot(**row._mapping) for row in rows if vmids is None or row.vmid in vmids]


def reported_states(tx: Tx, rows: Collection[Snapshot]) -> dict[str, KeptState]:
    """Return, by the id of its row, what the task of each kept state has reported about it."""
    wanted = {(row.operation_id, row.name): row.id for row in rows if row.kind == KEPT_STATE and row.operation_id}
    found = {}
    for chunk in chunks(sorted({order_id for order_id, _ in wanted})):
        query = select(operations.c.id, operations.c.result, patch_reports.c.body).where(operations.c.id.in_(chunk))
        query = query.outerjoin_from(operations, patch_reports, patch_reports.c.operation_id == operations.c.id)
        for order_id, result, report in tx.connection.execute(query):
            for state in msgspec.convert((report or result or {}).get("kept_states", []), list[KeptState]):
                if key := wanted.get((order_id, state.name)):
                    found[key] = state
    return found


def managed_of(tx: Tx, places: Collection[tuple[str, int]]) -> dict[tuple[str, int], list[Snapshot]]:
    """Return the snapshots of our orders that guests still have, oldest first, by scope and number."""

    def read(missing: list[tuple[str, int]]) -> dict[tuple[str, int], list[Snapshot]]:
        found: dict[tuple[str, int], list[Snapshot]] = {}
        managed = select(snapshots).where(snapshots.c.state.in_(MANAGED_STATES), snapshots.c.kind == "snapshot")
        managed = managed.where(snapshots.c.scope.in_({scope for scope, _ in missing}))
        for chunk in chunks(sorted({vmid for _, vmid in missing})):
            oldest = managed.where(snapshots.c.vmid.in_(chunk)).order_by(snapshots.c.created_at, snapshots.c.id)
            for row in tx.connection.execute(oldest):
                found.setdefault((row.scope, row.vmid), []).append(Snapshot(**row._mapping))
        return found

    return tx.found_all("managed snapshots", places, read)


def page(tx: Tx, teams: Collection[str], wanted: Filter, limit: int, offset: int) -> tuple[list[Snapshot], int]:
    """Return a page, newest first, and the total number."""
    chosen = _filtered(teams, wanted)
    newest = func.coalesce(snapshots.c.made_at, snapshots.c.created_at).desc()
    rows = tx.connection.execute(
        select(snapshots).where(chosen).order_by(newest, snapshots.c.id).limit(limit).offset(offset)
    )
    total = tx.connection.execute(select(func.count()).select_from(snapshots).where(chosen)).scalar_one()
    return [Snapshot(**row._mapping) for row in rows], total


def to_review(tx: Tx, now: datetime, limit: int) -> list[Snapshot]:
    """Return the expired copies of our orders, and all kept states, if the sweep's next look at them is due."""
    due = snapshots.c.state.in_(MANAGED_STATES) & ((snapshots.c.expires_at <= now) | (snapshots.c.kind == KEPT_STATE))
    due &= snapshots.c.review_at.is_(None) | (snapshots.c.review_at <= now)
    rows = tx.connection.execute(select(snapshots).where(due).order_by(snapshots.c.expires_at).limit(limit))
    return [Snapshot(**row._mapping) for row in rows]


def guests_of(tx: Tx, rows: Collection[Snapshot]) -> dict[tuple[str, int], Row[Any]]:
    """Return the guests of some rows, with their bodies, by scope and number."""
    found: dict[tuple[str, int], Row[Any]] = {}
    for scope in {row.scope for row in rows}:
        for chunk in chunks(sorted({row.vmid for row in rows if row.scope == scope})):
            chosen = (guests.c.scope == scope) & guests.c.vmid.in_(chunk)
            found.update({(scope, row.vmid): row for row in tx.connection.execute(select(guests).where(chosen))})
    return found


def in_use(tx: Tx, rows: Collection[Snapshot], now: datetime) -> set[str]:
    """Return the orders of some rows that may still roll back their guest: open ones, or with a held target."""
    found: set[str] = set()
    for chunk in chunks(sorted({row.operation_id for row in rows if row.operation_id})):
        busy = operations.c.status.in_(OPEN) | (operations.c.held_until > now)
        chosen = operations.c.id.in_(chunk) & busy
        found.update(tx.connection.execute(select(operations.c.id).where(chosen)).scalars())
    return found


def section_facts(tx: Tx, scopes: Collection[str], section: str) -> dict[tuple[str, str, str], Row[Any]]:
    """Return the facts of a section by scope, agent and object; an empty object applies to all others."""
    chosen = facts.c.scope.in_(scopes) & (facts.c.section == section)
    rows = tx.connection.execute(select(facts).where(chosen))
    return {(row.scope, row.agent_id, row.object): row for row in rows}


def find_creating_patch(tx: Tx, order_id: str, team_id: str, vmid: int) -> CreatingPatch | None:
    """Find the patch or rollback of this team's guest that a snapshot names as its creator."""
    chosen = (operations.c.id == order_id) & (operations.c.team_id == team_id) & (operations.c.vmid == vmid)
    columns = (operations.c.id, operations.c.agent_id, operations.c.status)
    row = tx.connection.execute(select(*columns).where(chosen & operations.c.kind.in_(("patch", "rollback")))).first()
    return None if row is None else CreatingPatch(**row._mapping)


def rescope(tx: Tx, old: str, new: str) -> None:
    """Move the rows of one scope into another; if both have the same snapshot, the row of the other scope is kept."""
    existing = select(snapshots.c.vmid, snapshots.c.kind, snapshots.c.name).where(snapshots.c.scope == new)
    known = {tuple(row) for row in tx.connection.execute(existing)}
    matching = select(snapshots.c.id, snapshots.c.vmid, snapshots.c.kind, snapshots.c.name).where(
        snapshots.c.scope == old
    )
    for key, *what in tx.connection.execute(matching).all():
        condition = snapshots.c.id == key
        if tuple(what) in known:
            tx.connection.execute(delete(snapshots).where(condition))
        else:
            tx.connection.execute(update(snapshots).where(condition).values(scope=new))


def delete_old(tx: Tx, before: datetime) -> int:
    """Delete rows of snapshots that were gone before a time, a bounded number at once; return their number."""
    old = snapshots.c.state.not_in(EXISTING_STATES) & (snapshots.c.state_at < before)
    chunk = select(snapshots.c.id).where(old).limit(DELETE_BATCH)
    return tx.connection.execute(delete(snapshots).where(snapshots.c.id.in_(chunk))).rowcount


def _to_snapshot(tx: Tx, chosen: ColumnElement[bool]) -> Snapshot | None:
    row = tx.connection.execute(select(snapshots).where(chosen)).first()
    return None if row is None else Snapshot(**row._mapping)


def _filtered(teams: Collection[str], wanted: Filter) -> ColumnElement[bool]:
    chosen: ColumnElement[bool] = snapshots.c.team_id.in_(teams)
    for name in ("vmid", "operation_id", "kind"):
        if (value := getattr(wanted, name)) not in ("", None):
            chosen &= snapshots.c[name] == value
    if wanted.id_prefix:
        chosen &= has_prefix(snapshots.c.id, "snapshot", wanted.id_prefix)
    if wanted.name:
        chosen &= snapshots.c.name == wanted.name
    if wanted.states:
        chosen &= snapshots.c.state.in_(wanted.states)
    if wanted.before is not None:
        chosen &= func.coalesce(snapshots.c.made_at, snapshots.c.created_at) < wanted.before
    same_guest = (guests.c.scope == snapshots.c.scope) & (guests.c.vmid == snapshots.c.vmid)
    if wanted.guest_id:
        chosen &= select(guests.c.id).where(same_guest & (guests.c.id == wanted.guest_id)).exists()
    if wanted.agent_id:  # the agent that made it, and the one that reports its guest now, since a guest may have moved
        guest_ids = select(guests.c.id).where(same_guest & (guests.c.reported_by == wanted.agent_id)).exists()
        chosen &= or_(snapshots.c.agent_id == wanted.agent_id, guest_ids)
    if wanted.cluster:
        known = select(clusters.c.id).where(clusters.c.cluster_name == wanted.cluster)
        chosen &= (snapshots.c.scope == wanted.cluster) | snapshots.c.scope.in_(known)
    return chosen
