"""The room that a snapshot or backup needs, and when it stalls its guest: the rules of the job and its forecast."""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Annotated, Any

from annotated_types import MaxLen

from nanny_ops.protocol.pve.volume import MIN_FREE_BYTES, NO_SNAPSHOTS, TRUE, backup_gaps, disk_size, named_storages
from nanny_ops.protocol.text.plural import first_of

#: The share of a storage that stays free beside a snapshot, and the most bytes that this may come to.
RESERVE, MAX_RESERVE = 0.02, 50 * 1024**3
#: Bytes of qcow2 files from which a snapshot is taken to stall its VM, by type of storage. These are estimates.
STALLS_FROM = dict.fromkeys(("nfs", "cifs", "glusterfs"), 50 * 1024**3) | {"dir": 200 * 1024**3}
#: The most series of snapshots by other tools that are reported for a guest.
MAX_SERIES = 5
#: States in which the HA manager does nothing with a guest by itself, and would stop and start it for a rollback.
HA_AT_REST = ("", "started", "stopped", "disabled", "ignored")
#: States in which it does neither until somebody acts, with cause and remedy.
HA_STANDSTILL = {
    "freeze": "HA is disarmed, or its service on the node is being restarted; 'ha-manager crm-command arm-ha' arms it.",
    "error": (
        "HA stopped trying to start the guest; set its HA state to 'disabled', which stops it, and then to 'started'."
    ),
}
_ZFS = frozenset({"zfspool", "zfs"})
#: Types on which a rollback to an older snapshot is known to leave the newer snapshots intact.
_KEEPS_NEWER = NO_SNAPSHOTS | {"lvmthin", "rbd", "btrfs"}
#: Types whose volumes have all their room from the start, so that such a storage is often full by design.
_PREALLOCATED = frozenset({"lvm", "iscsi", "iscsidirect"})
#: A container's mount point into which packages are downloaded or installed.
_SYSTEM_MOUNT = re.compile(r",mp=/(?:usr|var|var/cache|var/lib)/?(?:,|$)")
#: The volume of a linked clone begins with its base.
_BASE = re.compile(r":.*/")
_VM_DISK = re.compile(r"(?:scsi|virtio|sata|ide)\d+")
#: File systems on which vzdump puts its temporary copy beside the archive; on others it uses /var/tmp.
_TAKES_COPY = frozenset({"ext3", "ext4", "xfs", "reiserfs", "nfs", "nfs4"})


@dataclass(frozen=True, kw_only=True)
class StorageSetup:
    """What the configuration of a storage means for snapshots."""

    name: Annotated[str, MaxLen(255)]
    type: Annotated[str, MaxLen(64)] = ""
    #: Whether the snapshot of a VM's disk may claim as much again as the disk's size.
    thick: bool = False
    #: Whether its snapshots are volumes of their own.
    volume_chain: bool = False
    #: Whether LVM keeps a removed volume until it is wiped (``saferemove``).
    wipes: bool = False

    @classmethod
    def of(cls, row: Mapping[str, Any]) -> "StorageSetup":
        """Return the setup from a row of ``/storage``."""
        kind = str(row.get("type") or "")
        return cls(
            name=str(row["storage"]),
            type=kind,
            thick=kind == "lvm" or (kind in _ZFS and not row.get("sparse")),
            volume_chain=bool(row.get("snapshot-as-volume-chain")),
            wipes=kind == "lvm" and str(row.get("saferemove")) in TRUE,
        )

    @property
    def is_newest_only(self) -> bool:
        """Return whether only a rollback to the newest snapshot is safe.

        That includes the types of other vendors, whose plug-ins may refuse any other, or destroy the newer snapshots.
        """
        return self.type not in _KEEPS_NEWER or self.volume_chain

    def snapshot_claim(self, guest_kind: str, disks: Iterable[str], by_zfs: Mapping[str, int]) -> int:
        """Return the bytes that a snapshot of a guest's disks and the rollback to it may claim here at once.

        A disk counts with its full size, unless ZFS has told the claim of its volume.
        """
        if not self.thick or guest_kind != "qemu":
            return 0
        own = [disk for disk in disks if disk.startswith(f"{self.name}:")]
        claim = sum(by_zfs.get(_BASE.sub(":", disk.partition(",")[0]), disk_size(disk)) for disk in own)
        return claim + self.rollback_claim(own)

    def rollback_claim(self, disks: Iterable[str]) -> int:
        """Return the bytes of the volumes that a rollback allocates here before the old ones are wiped."""
        return self._size(disks) if self.wipes and self.volume_chain else 0

    def room_for_patch(self, guest_kind: str, total: int, *, is_written: bool, has_snapshot: bool) -> int:
        """Return the free bytes below which a guest with a disk on this storage of ``total`` bytes is not patched.

        ``is_written`` says whether the packages go to that disk, and ``has_snapshot`` whether the patch gets one.
        """
        if self.type in _PREALLOCATED or (self.thick and guest_kind == "qemu"):
            return 0
        if has_snapshot:
            return snapshot_reserve(total)
        return MIN_FREE_BYTES if is_written else 0

    def stalling_bytes(self, disks: Iterable[str]) -> int:
        """Return the size of a VM's qcow2 files here if it stands still for long during a snapshot, else 0."""
        size = self._size(disk for disk in disks if disk.partition(",")[0].endswith(".qcow2"))
        return size if not self.volume_chain and size >= STALLS_FROM.get(self.type, float("inf")) else 0

    def _size(self, disks: Iterable[str]) -> int:
        return sum(disk_size(disk) for disk in disks if disk.startswith(f"{self.name}:"))


def snapshot_reserve(total: int) -> int:
    """Return the free bytes that a storage of this size needs for a snapshot, beside what that claims."""
    return max(MIN_FREE_BYTES, min(MAX_RESERVE, int(total * RESERVE)))


def system_storages(guest_kind: str, config: Mapping[str, Any]) -> list[str]:
    """Return the storages to which an update writes: of a container's system folders, or of a VM's boot disk."""
    if guest_kind == "lxc":
        keys = [
            key for key in config if key == "rootfs" or (key[:2] == "mp" and _SYSTEM_MOUNT.search(str(config[key])))
        ]
    else:
        disks = [key for key in sorted(config) if _VM_DISK.fullmatch(key) and "media=cdrom" not in str(config[key])]
        boot_order = _VM_DISK.findall(f"{config.get('boot')} {config.get('bootdisk')}")
        keys = [key for key in boot_order if key in disks][:1] or disks
    volumes = [str(config[key]).partition(",")[0] for key in keys]
    return sorted({volume.partition(":")[0] for volume in volumes if ":" in volume})


def series_warning(patterns: Sequence[str]) -> str:
    """Return what it means for a guest that another tool makes ZFS snapshots with such names."""
    return (
        f"Another tool takes ZFS snapshots of the guest's disks ({', '.join(patterns[:MAX_SERIES])}). Any newer "
        "snapshot blocks a rollback until you remove it; exclude the disks in that tool, or pause the tool during the "
        "patch."
    )


def why_only_backup(setups: Sequence[StorageSetup]) -> str:
    """Return why only a backup can keep a guest's state and leave a rollback possible; empty if more can.

    A second snapshot prevents the rollback on some storages. Streams replace it if all volumes are on the node's ZFS.
    """
    names = [setup.name for setup in setups if setup.is_newest_only]
    if not names or all(setup.type == "zfspool" for setup in setups):
        return ""
    return f"A second snapshot would prevent the rollback on {named_storages(names)}."


def why_no_backup(config: Mapping[str, Any], storage: str) -> str:
    """Return why a backup on ``storage`` cannot keep the state of all volumes of a guest; empty if it can."""
    if not storage:
        return "No storage is available for a backup."
    volumes = {key: value for key, value in config.items() if not str(value).startswith("/")}
    return f"A backup would lack {first_of(gaps, 3)}." if (gaps := backup_gaps(volumes)) else ""


def is_copied_first(guest_kind: str, status: str, storage_types: Iterable[str]) -> bool:
    """Return whether vzdump makes a temporary copy: of a running container on a storage without snapshots."""
    return guest_kind == "lxc" and status == "running" and not NO_SNAPSHOTS.isdisjoint(storage_types)


def backup_room(copy: int, storage_type: str, *, has_tmpdir: bool, file_system: str = "") -> tuple[int, int]:
    """Return the free bytes that a backup needs on its storage and on the node's root file system.

    ``copy`` is the size of the temporary copy. A directory whose ``file_system`` is unknown needs room in both places.
    """
    if has_tmpdir or not copy:
        return MIN_FREE_BYTES, 0
    with_copy = MIN_FREE_BYTES + copy
    if storage_type == "dir" and not file_system:
        return with_copy, with_copy
    return (with_copy, 0) if (file_system or storage_type) in _TAKES_COPY else (MIN_FREE_BYTES, with_copy)


def allows_fuse(config: Mapping[str, Any]) -> bool:
    """Return whether a container may mount FUSE file systems: by its features, a device, or a raw line of LXC."""
    raw = [value for key, value in config.items() if key.rstrip("0123456789") in ("dev", "lxc")]
    return "fuse=1" in str(config.get("features") or "").split(",") or "/dev/fuse" in str(raw)
