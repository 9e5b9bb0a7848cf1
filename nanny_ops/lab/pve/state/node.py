"""Nodes: their hardware and their faults."""

from dataclasses import dataclass, field

from nanny_ops.lab.pve.state.software import Update

GIB = 1 << 30
MIB = 1 << 20


@dataclass(frozen=True)
class Disk:
    """One disk; ``size`` in bytes; ``wearout`` in percent that are left, -1 for unknown; ``kind`` ssd, hdd or nvme."""

    devpath: str = "/dev/vda"
    kind: str = "unknown"
    size: int = 256 << 30
    model: str = "Virtual disk"
    serial: str = "lab-0001"
    vendor: str = "0x1af4"
    health: str = "UNKNOWN"
    wearout: int = -1
    rpm: int = -1
    used: str = "mounted"
    #: S.M.A.R.T. attribute -> raw value.
    attributes: tuple[tuple[str, int], ...] = ()


@dataclass(frozen=True)
class ZfsPool:
    """One ZFS pool; ``size`` and ``used`` in bytes."""

    name: str = "rpool"
    size: int = 1 << 40
    used: int = 256 << 30
    health: str = "ONLINE"
    fragmentation: int = 12
    disks: tuple[str, ...] = ("sda3", "sdb3")
    errors: str = "No known data errors"
    scan: str = "scrub repaired 0B with 0 errors"


@dataclass
class Node:
    """One node; ``memory`` and ``disk`` in bytes, ``booted`` in seconds since the epoch."""

    name: str
    nodeid: int
    ip: str
    cpus: int = 8
    memory: int = 32 * GIB
    disk: int = 200 * GIB
    memory_used: int = 9 * GIB
    disk_used: int = 40 * GIB
    load: float = 0.4
    booted: float = 0.0
    #: What the cluster knows of it: a node that has just crashed is still listed as online.
    online: bool = True
    crashed: bool = False
    fingerprint: str = ""
    disks: tuple[Disk, ...] = (Disk(),)
    zfs: tuple[ZfsPool, ...] = ()
    #: Its pending updates; None means the usual ones of its release.
    updates: tuple[Update, ...] | None = None
    #: The version of the newest machine types, such as ``9.2``, if its QEMU is newer than that of its release.
    qemu: str = ""
    #: The release that it still runs while its cluster is updated to 9.3; this only affects the identity of guests.
    former_release: str = ""
    #: The files of the templates that its index lists, and whether their server can be reached.
    appliances: tuple[str, ...] = ()
    downloads: bool = True
    subscription: str = "notfound"
    timezone: str = "Etc/UTC"
    #: Daemons that do not run, such as ``pvedaemon`` and ``pveproxy``.
    stopped: set[str] = field(default_factory=set)
    #: Packets to it are dropped, so requests time out.
    dropped: bool = False

    @property
    def has_statistics(self) -> bool:
        """Whether pvestatd reports its figures; a real cluster keeps the last ones for five minutes."""
        return "pvestatd" not in self.stopped

    def unreachable_reason(self) -> tuple[str, float]:
        """Return why another node cannot ask this one, and after how many seconds it knows; nothing when it can."""
        if self.dropped:
            return "Connection timed out", 30.0
        if self.crashed or not self.online:
            return "No route to host", 3.0
        if "pveproxy" in self.stopped:
            return "Connection refused", 0.0
        return "", 0.0
