"""Refuse a snapshot or backup that would fill a storage or the node's root file system, or hang its container."""

import re
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from nanny_ops.errors import MachineError, SnapshotImpossible
from nanny_ops.machine.procedure import storage_room
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.outside_state import sources
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.procedure.target_query import Query, run_queries
from nanny_ops.machine.proxmox import snapshot, thin_pool, zfs
from nanny_ops.machine.proxmox.bind_mounts.config import mounts_of
from nanny_ops.machine.proxmox.guest import to_int
from nanny_ops.machine.proxmox.guest_location import Guest
from nanny_ops.machine.run import run
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.pve import protection
from nanny_ops.protocol.pve.protection import StorageSetup
from nanny_ops.protocol.pve.volume import bind_keys
from nanny_ops.protocol.text.plural import first_of

#: Seconds to read mounts, on the node or in a container.
SECONDS = 10
_FUSE = re.compile(r"^\S+ (\S+) (?:fuse|fuseblk|fuse\.(?!lxcfs )\S+) ", re.MULTILINE)
_MOUNT_POINT = re.compile(r",mp=([^,]+)")


def before_snapshot(context: JobContext, pve: PveGuest) -> None:
    """Check that the guest can be frozen and each storage keeps its reserve. Raises ProxmoxError."""
    guest = pve.find()
    conf, options = pve.api.get(f"{guest.path}/config"), snapshot.storage_options(pve.api)
    _check_fuse(context, pve, conf)
    if mounts_of(conf) and pve.status().get("status") == "running":
        sources.check_responsive(context.target)
    for storage in snapshot.storages_of(guest, conf):
        if (room := storage_room.read(context, pve, storage)) is not None:
            row = options.get(storage, {"storage": storage})
            by_zfs = zfs.snapshot_claims([row]) if guest.kind == "qemu" else {}
            claim = StorageSetup.of(row).snapshot_claim(guest.kind, snapshot.disks_of(guest, conf), by_zfs)
            _require_room(storage, room, protection.snapshot_reserve(room.total) + claim, "a snapshot")
    for pool in thin_pool.pools_of(pve.api, guest):
        if shortage := storage_room.snapshot_shortage(pve, guest, pool):
            raise SnapshotImpossible(shortage)


def before_backup(context: JobContext, pve: PveGuest) -> None:
    """Check that the guest can be frozen, and the room for the archive and its temporary copy. Raises ProxmoxError."""
    guest, status, storage = pve.find(), pve.status(), context.plan.backup_storage
    conf, options = pve.api.get(f"{guest.path}/config"), snapshot.storage_options(pve.api)
    _check_fuse(context, pve, conf)
    types = [options.get(name, {}).get("type", "") for name in snapshot.storages_of(guest, conf)]
    copy = to_int(status.get("disk")) if _is_copied_first(pve, guest, conf, status.get("status", ""), types) else 0
    kind = options.get(storage, {}).get("type", "")
    defaults = pve.api.get(f"nodes/{pve.node}/vzdump/defaults", storage=storage) if copy else {}
    on_storage, on_root = protection.backup_room(
        copy,
        kind,
        has_tmpdir=bool(defaults.get("tmpdir")),
        file_system=file_system_of(defaults["dumpdir"]) if kind == "dir" and defaults.get("dumpdir") else "",
    )
    if (room := storage_room.read(context, pve, storage)) is not None:
        _require_room(storage, room, on_storage, "a backup")
    if on_root:
        left = to_int(pve.api.get(f"nodes/{pve.node}/status")["rootfs"].get("avail"))
        label = "the temporary copy of the container; set tmpdir in /etc/vzdump.conf"
        _require("The node's root file system", left, on_root, label)


def _is_copied_first(pve: PveGuest, guest: Guest, conf: Mapping[str, Any], status: str, types: list[str]) -> bool:
    """Ask Proxmox VE too, which knows all types of storage. With a bind mount its answer is not that of vzdump."""
    if protection.is_copied_first(guest.kind, status, types):
        return True
    return guest.kind == "lxc" and status == "running" and not bind_keys(conf) and not snapshot.possible(pve.api, guest)


def file_system_of(path: str) -> str:
    """Return the type of the file system that holds a path of this node; empty if it is unknown."""
    with suppress(MachineError):  # a program, since a dead share would block this process for good
        result = run(["findmnt", "--noheadings", "--output", "FSTYPE", "--target", path], timeout=SECONDS)
        if result.exit_code == 0:  # of mounts on top of each other, the last one counts
            return result.stdout.decode("utf-8", "replace").strip().rpartition("\n")[2]
    return ""


def _check_fuse(context: JobContext, pve: PveGuest, conf: Mapping[str, Any]) -> None:
    """Raise SnapshotImpossible if a container serves a FUSE mount, which cannot answer while Proxmox VE freezes it."""
    if not protection.allows_fuse(conf) or pve.status().get("status") != "running":
        return
    query = Query(argv=["grep", " fuse", "/proc/self/mounts"], seconds=SECONDS, max_output=256 * 1024)
    (result,) = run_queries(context.target, [query])
    if result.code not in (0, 1):
        raise SnapshotImpossible(
            "The container may use FUSE and its mounts cannot be read, so a snapshot or backup might hang it."
        )
    # The programs behind the node's own FUSE mounts are not frozen.
    bound = [found[1].rstrip("/") for value in conf.values() if (found := _MOUNT_POINT.search(str(value)))]
    paths = [path.replace("\\040", " ") for path in _FUSE.findall(result.output)]
    if own := [plain(path)[:200] for path in paths if path not in bound]:
        raise SnapshotImpossible(
            f"The container has mounted {first_of(own, 3)} by FUSE, so a snapshot or backup could hang it. "
            "Mount that on the node instead, and bind it into the container."
        )


def _require_room(storage: str, room: storage_room.Room, needed: int, label: str) -> None:
    if not room.is_active:
        raise SnapshotImpossible(f"Storage {storage} is offline or disabled.", is_offline=True)
    _require(f"Storage {storage}", room.free, needed, label)


def _require(place: str, left: int, needed: int, label: str) -> None:
    if left < needed:
        raise SnapshotImpossible(f"{place} has {left >> 20} MiB left, which is not enough for {label}.")
