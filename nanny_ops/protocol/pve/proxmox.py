"""Reports of an agent about the cluster, the node and the guests of Proxmox VE.

Some fields are 0 or 1 instead of false or true, as in the API of Proxmox VE.
"""

from dataclasses import dataclass
from typing import Annotated, Literal

from annotated_types import Ge, Le, MaxLen, MinLen

from nanny_ops.protocol.pve.guest import GuestFacts
from nanny_ops.protocol.pve.measure import Count, Name, Text
from nanny_ops.protocol.pve.node import NodeFacts

Flag = Annotated[int, Ge(0), Le(1)]
Vmid = Annotated[int, Ge(1), Le(999_999_999)]
Vmids = Annotated[list[Vmid], MaxLen(100_000)]


@dataclass(frozen=True, kw_only=True)
class ClusterReport:
    """A cluster. ``guests`` is the complete list of guest IDs; guests that are missing from it were removed."""

    cluster_name: Name
    cluster_id: Name
    nodes: Count
    quorate: Flag
    version: Count
    guests: Vmids | None = None


@dataclass(frozen=True, kw_only=True)
class NodeReport(NodeFacts):
    """A node. ``guests`` is only used outside a cluster, as in :class:`ClusterReport`."""

    name: Name
    node_id: Count
    ip: Annotated[str, MaxLen(64)]
    online: Flag
    local: Flag
    level: Annotated[str, MaxLen(64)] = ""
    pve_version: Annotated[str, MaxLen(255)]
    guests: Vmids | None = None


@dataclass(frozen=True, kw_only=True)
class LxcReport(GuestFacts):
    """A container; uptime in seconds. Its mount points (``mp0`` ...) are further keys."""

    name: Name
    lxc_id: Annotated[str, MaxLen(64)]
    status: Annotated[str, MinLen(1), MaxLen(64)]
    vmid: Vmid
    node: Name
    uptime: Count = 0
    cpu_cores: Annotated[float, Ge(0)] | None = None
    memory_mb: Count | None = None
    rootfs: Text = ""
    swap_mb: Count | None = None
    net0: Text = ""
    ostype: Annotated[str, MaxLen(64)] = ""
    arch: Annotated[str, MaxLen(64)] = ""
    hostname: Annotated[str, MaxLen(255)] = ""
    searchdomain: Text = ""
    nameserver: Text = ""
    features: Text = ""
    unprivileged: bool = False
    protection: bool = False
    tags: Text = ""
    timezone: Annotated[str, MaxLen(128)] = ""
    #: Whether it starts an application in place of an init system, as one from an OCI image does; null if unknown.
    has_entrypoint: bool | None = None


@dataclass(frozen=True, kw_only=True)
class QemuReport(GuestFacts):
    """A VM; uptime in seconds. Disks and network devices (``scsi0``, ``net1`` ...) are further keys."""

    name: Name
    qemu_id: Annotated[str, MaxLen(64)]
    status: Annotated[str, MinLen(1), MaxLen(64)]
    vmid: Vmid
    node: Name
    uptime: Count = 0
    cpu_cores: Annotated[float, Ge(0)] | None = None
    memory_mb: Count | None = None
    agent: Text = ""
    boot: Text = ""
    bootdisk: Text = ""
    cores: Count | None = None
    cpu: Text = ""
    machine: Text = ""
    ostype: Annotated[str, MaxLen(64)] = ""
    sockets: Count | None = None
    tags: Text = ""


GuestKind = Literal["lxc", "qemu"]
#: Status of a guest as Proxmox VE and QEMU name it.
GuestStatus = Literal[
    "running", "stopped", "paused", "suspended", "unknown", "prelaunch", "shutdown", "io-error", "internal-error",
    "guest-panicked", "watchdog", "debug", "inmigrate", "postmigrate", "finish-migrate", "save-vm", "restore-vm",
    "colo",
]  # fmt: skip
StorageStatus = Literal["available", "unknown"]
