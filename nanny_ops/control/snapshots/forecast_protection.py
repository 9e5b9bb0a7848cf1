"""Which snapshot or backup a guest will get, by the jobs' token, its disks and the storages of its node."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any, Literal

from nanny_ops.control.agents import policies
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.fleet.store.storage_store import Storage
from nanny_ops.control.snapshots import backup_storage
from nanny_ops.protocol.agents.policy import ALLOW_BIND_SNAPSHOTS, JobToken
from nanny_ops.protocol.patch_order import ANY_STORAGE, PatchOptions
from nanny_ops.protocol.pve import protection
from nanny_ops.protocol.pve.protection import StorageSetup
from nanny_ops.protocol.pve.volume import (
    MIN_FREE_BYTES,
    NO_SNAPSHOTS,
    VOLUME,
    attached_disks,
    backup_gap,
    bind_keys,
    can_skip_mounts,
    storages_of,
)
from nanny_ops.protocol.snapshot import maker_of

NO_ACCESS = "Its node has no API token for jobs (docs/reference/installation.md, Tokens of Proxmox VE)."
FUSE = (
    "The container may use FUSE. While it has a FUSE mount, no snapshot or backup is taken, because either could hang "
    "the container."
)
NO_BACKUP = "No recent backup is known, and the policy names no storage for a new one."
NO_BACKUP_OUTSIDE = "No recent backup outside the guest itself is known, and it has no other storage for a new one."
FREE_ROOM = "The guest has snapshots of earlier patches; 'nanny-ops snapshot prune' frees their space."
UNPROTECTED = "The guest is patched without a snapshot or backup, and gets only its distribution's updates."
NOT_PATCHED = "The guest is not patched."


@dataclass(frozen=True)
class Shield:
    """The expected protection. ``gap`` says why it is missing or in doubt; ``remarks`` come and go by themselves."""

    kind: Literal["none", "snapshot", "backup"] = "none"
    gap: str = ""
    remarks: list[str] = field(default_factory=list)
    #: Whether the gap is due to the token of jobs.
    by_token: bool = False
    #: The gap by the guest's disks and backups alone; None if that is ``gap``.
    own_gap: str | None = None
    #: The bytes that its snapshot may claim, by storage.
    claims: Mapping[str, int] = field(default_factory=dict)
    #: Whether the guest would get a snapshot if its node allowed that in spite of bind mounts.
    needs_bind_snapshots: bool = False


@dataclass(frozen=True)
class GuestSetting:
    """What decides on the protection of a guest; ``storages`` are those of its node, by name."""

    vmid: int
    body: Mapping[str, Any]
    storages: Mapping[str, Storage]
    token: JobToken
    #: Whether its node allows snapshots that leave out bind mounts; None if its agent cannot make those.
    bind_snapshots: bool | None = None
    #: The kind of the guest, and whether it runs.
    kind: str = ""
    is_running: bool = False
    #: As :mod:`guest_disks` returns them; an agent that reports no setups asks only for the least room.
    setups: Mapping[str, StorageSetup] = field(default_factory=dict)
    stalls: Mapping[str, int] = field(default_factory=dict)
    snapshot_series: Sequence[str] = ()
    zfs_claims: Mapping[str, int] = field(default_factory=dict)
    temporary_copy: tuple[int, int] = (0, 0)
    #: The bytes that the snapshots of the guests before it may claim, by storage.
    claimed: Mapping[str, int] = field(default_factory=dict)
    #: The storages that the guest itself serves.
    served: Sequence[str] = ()
    #: The backup storages whose server has not been read yet.
    unread: Sequence[str] = ()


def of_guest(options: PatchOptions, guest: GuestSetting, now: datetime) -> Shield:
    """Return what the job of an order with a protection will achieve."""
    excluded = [*guest.served, *guest.unread]
    is_left_open = backup_storage.is_left_open(options.backup_storage, excluded)
    passed_over = [name for name in guest.unread if options.backup_storage in (name, ANY_STORAGE)]
    if is_left_open:
        chosen = backup_storage.choose(guest.body, guest.storages, guest.token, excluded)
        options = replace(options, backup_storage=chosen)
    if options.protect == "require-backup":
        own_gap = "" if options.backup_storage or _has_recent(options, guest, now) else NO_BACKUP
    else:
        own_gap = of_disks(guest.body, guest.storages, bind_snapshots=bool(guest.bind_snapshots)).gap
    found = _expected(options, guest, now, is_left_open=is_left_open)
    if passed_over and found.kind != "snapshot" and options.protect != "require-snapshot":
        found = replace(found, remarks=[*found.remarks, backup_storage.unread_remark(passed_over)])
    if options.protect != "require-backup" and _lacks_only_permission(guest):
        found = replace(found, remarks=[*found.remarks, ALLOW_BIND_SNAPSHOTS], needs_bind_snapshots=True)
    may_hang = found.kind != "none" and guest.is_running and protection.allows_fuse(guest.body)
    return replace(found, own_gap=own_gap, remarks=[*found.remarks, FUSE] if may_hang else found.remarks)


def _lacks_only_permission(guest: GuestSetting) -> bool:
    """Return whether a container with bind mounts would get a snapshot if its node allowed that."""
    if guest.bind_snapshots is not False or not can_skip_mounts(guest.body):
        return False
    return of_disks(guest.body, guest.storages, bind_snapshots=True).kind == "snapshot"


def _expected(options: PatchOptions, guest: GuestSetting, now: datetime, *, is_left_open: bool) -> Shield:
    found = _backup(options, guest, now) if options.protect == "require-backup" else _snapshot(guest)
    preferred = options.protect == "prefer-snapshot"
    if found.kind == "none" and preferred and options.backup_storage and guest.token.state != "missing":
        instead = _new_backup(guest, options.backup_storage)
        if instead.kind == "none" and not _guest_gap(guest, "VM.Backup") and _has_recent(options, guest, now):
            instead = Shield("backup", backup_gap(guest.body), [f"{instead.gap} A recent backup is used instead."])
        gap = instead.gap if instead.kind == "backup" else f"{found.gap} {instead.gap}"
        remarks = [*found.remarks, *instead.remarks] if instead.kind == "backup" else []
        found = replace(instead, gap=gap, remarks=remarks, by_token=found.by_token or instead.by_token)
    if found.kind != "none":
        return found
    found = replace(found, remarks=[])
    if preferred and is_left_open and not options.backup_storage and guest.token.state != "missing":
        why = backup_storage.NO_OTHER_FITS if guest.served else backup_storage.NONE_FITS
        found = replace(found, gap=f"{found.gap} {why}")
    return replace(found, gap=f"{found.gap} {UNPROTECTED if preferred else NOT_PATCHED}")


def token_gap(token: JobToken, path: str, *privileges: str) -> str:
    """Return why jobs are known to have none of these privileges on a path; empty otherwise."""
    if token.state == "missing":
        return NO_ACCESS
    if not token.lacks(path, *privileges):
        return ""
    where = "it" if path.startswith("/vms/") else path  # without the number, guests share a warning
    return f"The API token for jobs lacks {' or '.join(privileges)} on {where}."


def _snapshot(guest: GuestSetting) -> Shield:
    if gap := _guest_gap(guest, "VM.Snapshot"):
        return Shield(gap=gap, by_token=True)
    found = of_disks(guest.body, guest.storages, bind_snapshots=bool(guest.bind_snapshots))
    if found.kind == "none":
        return found
    remarks, claims, disks = list(found.remarks), {}, attached_disks(guest.body).values()
    for storage in filter(None, map(guest.storages.get, storages_of(guest.body))):
        needed = MIN_FREE_BYTES
        if setup := guest.setups.get(storage.name):
            claims[storage.name] = setup.snapshot_claim(guest.kind, disks, guest.zfs_claims)
            needed = protection.snapshot_reserve(storage.total or 0) + claims[storage.name]
        if lack := lack_of_room(storage, needed, "snapshot"):
            if any(maker_of(item.get("description", "")) for item in guest.body.get("snapshots") or ()):
                lack = f"{lack} {FREE_ROOM}"
            return Shield(gap=lack, remarks=[lack])  # the remark explains a backup that is made instead
        if lack_of_room(storage, needed + guest.claimed.get(storage.name, 0), "snapshot"):
            remarks.append(
                f"The snapshots of the other guests may leave no space for this guest's snapshot on {storage.name} of "
                f"{storage.node}."
            )
    remarks += [
        f"The guest may freeze for minutes while a snapshot of its {_gib(size)} of qcow2 on {name} is taken or removed."
        for name, size in guest.stalls.items()
    ]
    if guest.snapshot_series:
        remarks.append(protection.series_warning(guest.snapshot_series))
    return replace(found, remarks=remarks, claims=claims)


def of_disks(config: Mapping[str, Any], storages: Mapping[str, Storage], *, bind_snapshots: bool) -> Shield:
    """Return whether a guest's disks allow a snapshot on the storages of its node."""
    disks = attached_disks(config)
    if bind_snapshots and can_skip_mounts(config):
        disks = {key: volume for key, volume in disks.items() if key not in bind_keys(config)}
    doubt, used = "" if disks else "Its disks are unknown.", {}
    for key, volume in disks.items():
        if (found := VOLUME.match(volume)) is None:
            return Shield(gap=f"{key} is a bind mount or a device, which has no snapshots.")
        if (storage := storages.get(found[1])) is None:
            doubt = doubt or f"The type of the storage {found[1]} is unknown."
        elif storage.kind in NO_SNAPSHOTS and ".qcow2" not in volume:
            return Shield(gap=f"The storage {found[1]} ({storage.kind}) has no snapshots of raw volumes.")
        else:
            used[storage.name] = storage
    return Shield("snapshot", doubt, _availability(list(used.values()), storages, "snapshot"))


def allows_snapshot(tx: Tx, agent: Agent, guest: Guest) -> bool:
    """Return whether a guest's disks allow a snapshot on its node."""
    policy = policies.get_policy(tx, agent) if can_skip_mounts(guest.body) else None
    storages = backup_storage.on_node(tx, guest)
    return of_disks(guest.body, storages, bind_snapshots=bool(policy and policy.bind_snapshots)).kind == "snapshot"


def _backup(options: PatchOptions, guest: GuestSetting, now: datetime) -> Shield:
    # Proxmox VE lists the backups of a guest only to those who may make one.
    if gap := _guest_gap(guest, "VM.Backup"):
        return Shield(gap=gap, by_token=True)
    if _has_recent(options, guest, now):
        return Shield("backup", backup_gap(guest.body))
    if options.backup_storage:
        return _new_backup(guest, options.backup_storage)
    return Shield(gap=NO_BACKUP_OUTSIDE) if guest.served else Shield("backup", NO_BACKUP)


def _has_recent(options: PatchOptions, guest: GuestSetting, now: datetime) -> bool:
    last = guest.body.get("backup") or {}
    if last.get("last_volume", "").partition(":")[0] in guest.served:
        return False
    age: float = now.timestamp() - last.get("last_at", 0)
    return bool(options.backup_max_age_hours) and age <= options.backup_max_age_hours * 3600


def _new_backup(guest: GuestSetting, name: str) -> Shield:
    token, storage = guest.token, guest.storages.get(name)
    if gap := _guest_gap(guest, "VM.Backup") or token_gap(token, f"/storage/{name}", "Datastore.AllocateSpace"):
        return Shield(gap=gap, by_token=True)
    if storage is None and guest.storages:
        return Shield(gap=f"Its node reports no storage {name}.")
    if storage is None:
        return Shield("backup", f"The storages of its node are unknown. {backup_gap(guest.body)}".strip())
    if storage.content and "backup" not in storage.content.split(","):
        return Shield(gap=f"The storage {name} takes no backups.")
    return _room_for_backup(guest, storage)


def _room_for_backup(guest: GuestSetting, storage: Storage) -> Shield:
    """Return the backup on a storage; the file system of a directory, and so the place of the copy, is not reported."""
    copy, root_free = guest.temporary_copy
    on_storage, on_root = protection.backup_room(copy, storage.kind, has_tmpdir=False)
    lacks = [lack_of_room(storage, on_storage, "backup")]
    if root_free < on_root:
        lacks.append(
            f"The root file system of {storage.node} has less than the {_gib(on_root)} free that vzdump's temporary "
            "copy needs; set tmpdir in /etc/vzdump.conf."
        )
    lacks, remarks = list(filter(None, lacks)), _availability([storage], guest.storages, "backup")
    has_two_places = on_storage == on_root
    if len(lacks) == 1 and has_two_places and not lack_of_room(storage, MIN_FREE_BYTES, "backup"):
        remarks.append(f"The backup may fail, depending on the file system of {storage.name}. {lacks[0]}")
    elif lacks:
        return Shield(gap=lacks[0])
    return Shield("backup", backup_gap(guest.body), remarks)


def _guest_gap(guest: GuestSetting, privilege: str) -> str:
    path = f"/vms/{guest.vmid}"
    return token_gap(guest.token, path, privilege) or token_gap(guest.token, path, "VM.Audit")


def _availability(used: Sequence[Storage], of_node: Mapping[str, Storage], label: str) -> list[str]:
    """Return the remarks on those storages for a ``label`` that are not known to be available."""
    if used and backup_storage.lack_status(of_node):
        return [f"Proxmox VE reports no status or room for the storages of {used[0].node}; check pvestatd there."]
    return [
        f"The storage {storage.name} on {storage.node} is not available, so a {label} may fail."
        for storage in used
        if storage.status != "available"
    ]


def lack_of_room(storage: Storage, needed: int, label: str) -> str:
    """Return a sentence if a storage is known to have less than ``needed`` bytes free for a ``label``, else empty."""
    if needed and storage.total and storage.used is not None and storage.total - storage.used < needed:
        room = _gib(needed)
        return f"The storage {storage.name} on {storage.node} has less than the {room} free that a {label} needs."
    return ""


def _gib(size: int) -> str:
    return f"{size / 2**30:.0f} GiB"
