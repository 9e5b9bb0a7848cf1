"""Further data of nodes: software, disks, certificates, services and pending updates."""

from dataclasses import dataclass
from typing import Annotated

from annotated_types import MaxLen

from nanny_ops.protocol.pve.measure import Amount, Count, Moment, Name, Real, Text, Word
from nanny_ops.protocol.pve.protection import StorageSetup
from nanny_ops.protocol.pve.thin_pool import ThinPool

#: Addresses of the server of a storage that are reported.
MAX_ADDRESSES = 16


@dataclass(frozen=True, kw_only=True)
class Disk:
    """A disk; ``health`` is the SMART status (``PASSED``, ``UNKNOWN`` ...), ``wearout`` the life left in percent."""

    path: Name
    model: Word = ""
    serial: Word = ""
    type: Word = ""
    size: Amount = 0
    used_for: Word = ""
    health: Word = ""
    wearout: Real | None = None


@dataclass(frozen=True, kw_only=True)
class ZfsPool:
    """A ZFS pool, sizes in bytes; ``health`` is ``ONLINE`` if it has no errors."""

    name: Name
    health: Word = ""
    size: Amount = 0
    allocated: Amount = 0
    fragmentation: Real | None = None


@dataclass(frozen=True, kw_only=True)
class Certificate:
    """A certificate of the node; ``expires`` in seconds since 1970."""

    file: Name
    subject: Text = ""
    fingerprint: Word = ""
    expires: Moment = 0


@dataclass(frozen=True, kw_only=True)
class Service:
    """A service that Proxmox VE monitors; ``state`` is ``running``, ``dead`` ..., ``enabled`` the unit file state."""

    name: Name
    state: Word = ""
    enabled: Word = ""


@dataclass(frozen=True, kw_only=True)
class RemoteStorage:
    """An enabled storage on a Backup Server, or on a server of NFS, CIFS or iSCSI."""

    name: Name
    #: The name or address in its configuration, without a port.
    server: Word
    #: The addresses of that server; null if its name could not be resolved.
    addresses: Annotated[list[Word], MaxLen(MAX_ADDRESSES)] | None = None
    takes_backups: bool = False
    takes_disks: bool = False


@dataclass(frozen=True, kw_only=True)
class NodeFacts:
    """Further data of a node; null means unknown.

    ``versions`` maps the packages of Proxmox VE to their installed versions. ``clock_offset`` is how many seconds the
    node's clock is ahead of the agent's. ``pending_updates`` counts the packages with a newer version, as of the last
    refresh of the package lists. ``subscription`` is ``active``, ``notfound``, ``expired`` ...
    """

    #: Quorum votes of the node.
    votes: Count | None = None
    kernel: Word | None = None
    cpu_model: Word | None = None
    boot_mode: Word | None = None
    subscription: Word | None = None
    subscription_due: Word | None = None
    versions: dict[str, str] | None = None
    pending_updates: Count | None = None
    disks: Annotated[list[Disk], MaxLen(1024)] | None = None
    zfs: Annotated[list[ZfsPool], MaxLen(256)] | None = None
    certificates: Annotated[list[Certificate], MaxLen(64)] | None = None
    services: Annotated[list[Service], MaxLen(256)] | None = None
    timezone: Word | None = None
    clock_offset: float | None = None
    #: The addresses of the name servers that the node uses.
    name_servers: Annotated[list[Word], MaxLen(8)] | None = None
    storage_setups: Annotated[list[StorageSetup], MaxLen(1024)] | None = None
    remote_storages: Annotated[list[RemoteStorage], MaxLen(1024)] | None = None
    #: Whether vzdump has a ``tmpdir`` for its temporary copies.
    vzdump_tmpdir: bool | None = None
    #: By VMID, the patterns of the ZFS snapshots that other tools keep making of a guest's disks.
    zfs_snapshot_series: dict[str, list[Word]] | None = None
    #: By volume of thick ZFS, such as ``tank:vm-101-disk-0``, the bytes that its next snapshot would reserve.
    zfs_snapshot_claims: dict[str, Amount] | None = None
    #: The pools of its LVM-thin storages, with their metadata; null also if it has no such storage.
    thin_pools: Annotated[list[ThinPool], MaxLen(1024)] | None = None
