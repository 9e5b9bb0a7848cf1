"""Snapshots and backups that orders made: recorded from their reports, and compared with the lists of Proxmox VE.

A report may come late, twice or never. The inventory replaces missing reports: the description of a snapshot names the
order that made it. A snapshot with our prefix but without a known order is ``foreign``.
"""

import uuid
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Any

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events import fleet_events
from nanny_ops.control.events.fleet_events import Change, Place
from nanny_ops.control.fleet.snapshot_status import LAG, LastReadings, Presence, find_listed, has_own_name
from nanny_ops.control.fleet.store import proxmox_store, snapshot_store
from nanny_ops.control.fleet.store.snapshot_store import EXISTING_STATES, KEPT_STATE, Snapshot
from nanny_ops.control.fleet.usage import guest_key
from nanny_ops.control.support.name_list import join_names
from nanny_ops.errors import NotFound
from nanny_ops.protocol import kept_state
from nanny_ops.protocol import snapshot as protocol
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.operation import OPEN
from nanny_ops.protocol.pve.guest import Snapshot as ListedSnapshot
from nanny_ops.protocol.pve.inventory import Fact
from nanny_ops.protocol.pve.proxmox import LxcReport, QemuReport
from nanny_ops.protocol.snapshot import SnapshotRow
from nanny_ops.protocol.text.clock import EPOCH, from_seconds, parse_reported, stamp_optional
from nanny_ops.protocol.text.plural import counted

#: The time by which a list must be newer than a removal to prove that it failed: clocks differ, lists are cached.
LONG_LAG = timedelta(minutes=10)
#: A snapshot that has counted as gone for this long is announced when it is listed again, and then stays for a while.
MISSED_AFTER, NOTICE = timedelta(hours=1), timedelta(days=7)
#: Days that rows of removed snapshots and backups are kept.
KEPT_DAYS = 90
LISTS = "guest.snapshots"
HALF_REMOVED = "Its removal in Proxmox VE has not ended, so nanny-ops removes it and its lock."
IN_REMOVAL = "Proxmox VE no longer lists it, because nanny-ops requested its removal."
VANISHED = "Proxmox VE no longer lists it, and no nanny-ops task removed it."


@dataclass(frozen=True, kw_only=True)
class Reading:
    """The part of a report about one guest; ``at`` is when its snapshots were listed."""

    vmid: int
    kind: str
    name: str
    snapshots: Sequence[ListedSnapshot]
    at: datetime


def mark(tx: Tx, row: Snapshot, state: str, at: datetime, **more: Any) -> None:
    """Set the state of a snapshot or backup."""
    snapshot_store.put(tx, replace(row, state=state, state_at=at, **more), known=True)


def readings(
    reports: Sequence[LxcReport | QemuReport], facts: Sequence[Fact], fallback: datetime, now: datetime
) -> Iterator[Reading]:
    """Return the guests whose snapshots a report has; ``fallback`` is their time if the facts have none."""
    lines = {line.object: line for line in facts if line.section == LISTS}
    for report in reports:
        kind = "lxc" if isinstance(report, LxcReport) else "qemu"
        line = lines.get(guest_key(kind, report.vmid)) or lines.get("")
        if report.snapshots is not None:
            at = min(_instant(line) or fallback, now)
            yield Reading(vmid=report.vmid, kind=kind, name=report.name, snapshots=report.snapshots, at=at)


def reconcile(tx: Tx, place: Place, agent_id: str, read: Collection[Reading], now: datetime) -> None:
    """Compare the stored snapshots and backups of some guests with the lists of Proxmox VE, and update their states."""
    known = snapshot_store.of_guests(tx, place.scope, {item.vmid for item in read}, with_kept_states=True)
    found_again: list[Reading] = []
    for item in read:
        rows = {row.name: row for row in known if row.vmid == item.vmid and row.method == "snapshot"}
        for row in rows.values():
            entry = find_listed(row, item.snapshots, item.name)
            if entry is None:
                _note_absence(tx, row, item, now)
                continue
            _note_presence(tx, row, entry, item, now)
            if _was_missed(row, now):
                found_again.append(item)
        for name, listed in {entry.name: entry for entry in item.snapshots}.items():
            # Its node removes the snapshot of a rehearsal with the clone, and the verdict says if it cannot.
            is_rehearsal = name.startswith(protocol.PREFIX + protocol.REHEARSAL)
            if has_own_name(listed, item.name) and name not in rows and not is_rehearsal:
                _claim(tx, place, agent_id, item, listed, now)
    if found_again:
        fleet_events.emit(tx, place, [_announcement(found_again, now)], now)


def page(
    tx: Tx, person: Person, wanted: snapshot_store.Filter, limit: int, offset: int, now: datetime
) -> tuple[list[SnapshotRow], int]:
    """Return a page for a person's teams, newest first, and the total number."""
    found, total = snapshot_store.page(tx, person.teams, wanted, limit, offset)
    return to_responses(tx, found, now), total


def get(tx: Tx, person: Person, key: str) -> Snapshot:
    """Return a snapshot or backup of a person's teams. Raises NotFound."""
    found = snapshot_store.find(tx, key, person.teams)
    if found is None:
        raise NotFound(f"There is no snapshot '{key[:64]}'.")
    return found


def show(tx: Tx, person: Person, key: str, now: datetime) -> SnapshotRow:
    """Return a snapshot or backup of a person's teams. Raises NotFound."""
    return to_responses(tx, [get(tx, person, key)], now)[0]


def to_responses(tx: Tx, rows: Sequence[Snapshot], now: datetime) -> list[SnapshotRow]:
    """Return rows without their needs, which ``snapshots.need.to_responses`` adds."""
    guests, readings = snapshot_store.guests_of(tx, rows), LastReadings.of(tx, {row.scope for row in rows}, now)
    clusters = proxmox_store.cluster_names(tx, {guest.cluster_pk for guest in guests.values() if guest.cluster_pk})
    busy = snapshot_store.in_use(tx, rows, now)
    found, recoveries = [], snapshot_store.reported_states(tx, rows)
    for row in rows:
        guest = guests.get((row.scope, row.vmid))
        shown = _shown(row, guest, readings.get_presence(row, guest), clusters, in_use=row.operation_id in busy)
        found.append(replace(shown, recovery=recoveries.get(row.id)))
    return found


def _note_absence(tx: Tx, row: Snapshot, read: Reading, now: datetime) -> None:
    # If it was listed before, that reading was older, whatever the time of this one.
    if row.state in EXISTING_STATES and (row.seen_at or read.at - (row.made_at or row.created_at) > LAG):
        _mark_gone(tx, row, now)


def _mark_gone(tx: Tx, row: Snapshot, now: datetime) -> None:
    mark(tx, row, "gone", now, reason=IN_REMOVAL if snapshot_store.is_being_removed(tx, row) else VANISHED)


def _note_presence(tx: Tx, row: Snapshot, listed: ListedSnapshot, read: Reading, now: datetime) -> None:
    seen = replace(
        row,
        seen_at=max(row.seen_at or EPOCH, read.at),
        made_at=row.made_at or (from_seconds(listed.at) if listed.at else None),
    )
    if row.state == "gone" or (row.state == "removed" and read.at > row.state_at + LONG_LAG):
        reason = "It was marked as gone, but Proxmox VE lists it again."
        seen = replace(
            seen, state="kept" if row.operation_id else "foreign", state_at=now, reason=reason, removed_by=None
        )
    if _was_missed(row, now) and row.expires_at is not None:
        seen = replace(seen, expires_at=max(row.expires_at, now + NOTICE))
    # Proxmox VE's own removal fails at the bind mount, and its lock keeps the guest from starting. A row with a reason
    # has been through this, and is tried again daily.
    is_noticed = bool(row.reason) and row.expires_at is not None
    if (
        listed.incomplete
        and protocol.skips_mounts(row.name)
        and row.state in ("kept", "rolled_back")
        and not is_noticed
        and (row.kind != KEPT_STATE or read.at > row.state_at + LONG_LAG)  # an older list may show its creation
    ):
        seen = replace(seen, expires_at=now, review_at=None, reason=HALF_REMOVED)
    if seen != row:
        snapshot_store.put(tx, seen, known=True)


def _was_missed(row: Snapshot, now: datetime) -> bool:
    """Return whether a snapshot has counted as gone for longer than readings in the wrong order explain."""
    return row.state == "gone" and now - row.state_at > MISSED_AFTER


def _announcement(guests: Sequence[Reading], now: datetime) -> Change:
    """Return the event for snapshots that are listed again; ``guests`` has the guest of each."""
    names = join_names(list(dict.fromkeys(guest.name for guest in guests)))
    reason = (
        f"Proxmox VE still has {counted(len(guests), 'snapshot')} that nanny-ops had listed as gone. "
        f"None expires before {stamp_optional(now + NOTICE)}; 'nanny-ops snapshot list' shows which expire when. "
        "'nanny-ops snapshot prune' frees the space now, and the setting snapshot_prune=off keeps all snapshots."
    )
    return Change("snapshot.found", guest_key(guests[0].kind, guests[0].vmid), name=names, detail={"reason": reason})


def _claim(tx: Tx, place: Place, agent_id: str, read: Reading, listed: ListedSnapshot, now: datetime) -> None:
    """Record a snapshot that no order has reported; its description may name the order that made it."""
    made_by = protocol.maker_of(listed.description)
    creator = snapshot_store.find_creating_patch(tx, made_by, place.team_id, read.vmid) if made_by else None
    state, reason = (
        "foreign",
        "The name has the prefix of nanny-ops, but no known task took the snapshot; it is never removed automatically.",
    )
    if creator is not None:
        state = "made" if creator.status in OPEN else "kept"
        reason = "" if state == "made" else "The task that took it did not report it."
    row = Snapshot(
        id=f"snapshot-{uuid.uuid4()}",
        team_id=place.team_id,
        scope=place.scope,
        target=f"{read.kind}:{read.vmid}",
        vmid=read.vmid,
        kind="snapshot",
        name=plain(listed.name),
        agent_id=creator.agent_id if creator is not None else agent_id,
        operation_id=creator.id if creator is not None else None,
        state=state,
        state_at=now,
        reason=reason,
        created_at=now,
        made_at=from_seconds(listed.at) if listed.at else None,
        seen_at=read.at,
    )
    if kept_state.is_kept_state(listed.name):
        row = replace(row, kind=KEPT_STATE)  # it may have discarded data, so it gets no expiry
    snapshot_store.put(tx, row, known=False)


def _shown(row: Snapshot, guest: Any, presence: Presence, clusters: Mapping[str, str], *, in_use: bool) -> SnapshotRow:
    return SnapshotRow(
        id=row.id,
        kind=row.kind,  # type: ignore[arg-type]
        name=row.name,
        storage=row.storage,
        state=row.state,  # type: ignore[arg-type]
        there=presence.exists,
        why=" ".join(word for word in (presence.reason, row.reason) if word),
        checked_at=stamp_optional(presence.checked_at),
        age_seconds=presence.age_seconds,
        guest_id=None if guest is None else guest.id,
        guest="" if guest is None else guest.name,
        vmid=row.vmid,
        target=row.target,
        node="" if guest is None else guest.node,
        cluster=None if guest is None else guest.cluster_pk,
        cluster_name=None if guest is None else clusters.get(guest.cluster_pk or ""),
        agent_id=row.agent_id,
        operation_id=row.operation_id,
        in_use=in_use,
        upid=row.upid,
        made_at=stamp_optional(row.made_at),
        state_at=stamp_optional(row.state_at) or "",
        removed_by=row.removed_by,
        expires_at=stamp_optional(row.expires_at),
    )


def _instant(line: Fact | None) -> datetime | None:
    return parse_reported(line.at) if line is not None else None
