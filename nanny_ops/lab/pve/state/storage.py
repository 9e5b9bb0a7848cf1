"""Storages: what the installation calls them, of which type they are, what they may hold and what is on them."""

from dataclasses import dataclass, field
from typing import Any

#: What a directory storage may hold in the lab.
EVERYTHING = ("rootdir", "vztmpl", "backup", "snippets", "iso", "images")
#: Types on which a guest's volumes can be snapshotted.
WITH_SNAPSHOTS = frozenset({"btrfs", "zfspool", "lvmthin", "rbd"})
#: Types on which a snapshot of any guest can have a linked clone.
LINKS_SNAPSHOTS = frozenset({"btrfs", "lvmthin", "rbd"})
#: Types that go back to the newest snapshot only.
NEWEST_ONLY = frozenset({"zfspool", "zfs"})
#: Size and used bytes of a thin pool's metadata, unless a test sets them.
THIN_METADATA = (1 << 30, 16 << 20)


@dataclass(frozen=True)
class Volume:
    """One thing on a storage; ``size`` in bytes, ``created`` in seconds since the epoch."""

    volid: str
    content: str
    form: str
    size: int
    created: int
    vmid: int = 0
    notes: str = ""
    #: A backup that no retention removes.
    protected: bool = False
    #: The configuration of the guest in a backup.
    conf: dict[str, Any] = field(default_factory=dict, compare=False)


@dataclass
class Storage:
    """One storage; on all nodes unless ``nodes`` names some. ``options`` are further settings as text."""

    name: str
    kind: str = "dir"
    path: str = "/var/lib/vz"
    content: tuple[str, ...] = EVERYTHING
    nodes: tuple[str, ...] = ()
    shared: bool = False
    enabled: bool = True
    options: dict[str, str] = field(default_factory=dict)
    #: Node -> total and used bytes where they differ from the node's own disk.
    usage: dict[str, tuple[int, int]] = field(default_factory=dict)
    #: Node -> its volumes; those of a shared storage are under the empty name.
    volumes: dict[str, list[Volume]] = field(default_factory=dict)
    #: Node -> the bytes that snapshots of thick volumes have reserved, by volume; keyed as ``volumes``.
    reserved: dict[str, dict[str, int]] = field(default_factory=dict)
    #: Node -> size and used bytes of the metadata, for the type ``lvmthin``.
    metadata: dict[str, tuple[int, int]] = field(default_factory=dict)
    #: The IDs of guests' volumes that a failed rollback has removed, though their configurations name them.
    lost: set[str] = field(default_factory=set)
    #: The nodes on which it is enabled but does not answer.
    offline: set[str] = field(default_factory=set)

    @property
    def volume_group(self) -> str:
        """Return the volume group of a thin pool."""
        return self.options.get("vgname", "pve")

    @property
    def thin_pool(self) -> str:
        """Return the name of a thin pool in its volume group; that of ``local-lvm`` is ``data``, as installed."""
        return self.options.get("thinpool", "data" if self.name == "local-lvm" else self.name)

    def metadata_on(self, node: str) -> tuple[int, int]:
        """Return size and used bytes of a thin pool's metadata."""
        return self.metadata.get(node, THIN_METADATA)

    def refuses_thin_volume(self, node: str) -> bool:
        """Return whether LVM refuses a new volume, such as a snapshot or the result of a rollback."""
        return bool(self.thin_warning(node))

    def thin_warning(self, node: str) -> str:
        """Return the line that LVM prints before it refuses a new volume; empty if it would create one."""
        if self.kind != "lvmthin":
            return ""
        pool = f"{self.volume_group}/{self.thin_pool}"
        if node in self.usage and self.usage[node][1] >= self.usage[node][0]:
            return f"  WARNING: Thin pool {pool} is out of data space."  # from LVM's source; not recorded
        size, used = self.metadata_on(node)
        limit = size - min(4 << 20, size // 4)
        if used < limit:
            return ""
        return (
            f"  WARNING: Remaining free space in metadata of thin pool {pool} is too low "
            f"({used / size:.2%} >= {limit / size:.2%}). Resize is recommended."
        )

    def reserved_on(self, node: str) -> dict[str, int]:
        """Return the reservations that a node sees, to be read or changed."""
        return self.reserved.setdefault("" if self.shared else node, {})

    def on(self, node: str) -> bool:
        """Return whether a node has it."""
        return not self.nodes or node in self.nodes

    def volumes_on(self, node: str) -> list[Volume]:
        """Return its volumes as a node sees them, except guests' disks, which their configurations list."""
        return self.volumes.get("" if self.shared else node, [])

    @property
    def snapshots(self) -> bool:
        """Return whether volumes on it can be snapshotted."""
        return self.kind in WITH_SNAPSHOTS


def local() -> Storage:
    """Return the directory storage that every installation has."""
    return Storage("local", options={"prune-backups": "keep-all=1"})
