"""Reports of agents about Proxmox VE: POST /api/proxmox/inventory.

An agent sends one report per cycle. Large reports are split into independent ones. Objects that have not changed since
the last acknowledged report are left out, so a missing object does not mean a removed one; only ``guests`` shows
removals. Times are RFC 3339 texts where we make them and seconds since 1970 where Proxmox VE does.

In a cluster each agent reports its own node with its guests. Cluster-wide data is reported by a single agent, which the
control plane names by ``reports_cluster`` in its answer: the cluster with the list of all guests, jobs, high
availability, Ceph, and the nodes that have no agent (``speaks_for``) or are offline, with their guests. A node that the
others report as offline may only be disconnected from them: reports of its own agent take precedence.
"""

from dataclasses import dataclass, field
from typing import Annotated, Literal

from annotated_types import Ge, Le, MaxLen, MinLen

from nanny_ops.protocol.pve.cluster import BackupJob, Ceph, HaEntry
from nanny_ops.protocol.pve.measure import Amount, Count, Moment, Name, Real, Text, Word
from nanny_ops.protocol.pve.proxmox import ClusterReport, GuestKind, LxcReport, NodeReport, QemuReport, Vmid, Vmids

FactState = Literal["ok", "absent", "forbidden", "failed", "stale"]
Source = Literal["api", "pmxcfs"]
#: Node name in a report whose agent could not determine the node; not a valid name of a node.
UNNAMED = "?"
#: Maximum number of containers, and of VMs, in a report.
BODIES = 500
#: The greatest age that a report states: a day.
MAX_AGE_MS = 86_400_000


@dataclass(frozen=True, kw_only=True)
class Fact:
    """The quality of a part of a report.

    ``section`` names the part (``guests``, ``guest.config``, ``node.disks`` ...), ``object`` the thing, such as
    ``lxc/101`` or ``pve1``; an empty object stands for all objects of the section without an entry of their own. A
    section without any entry was not read. ``at`` is when the oldest of the reported data was read.

    - ``ok``: read; an empty list is really empty.
    - ``absent``: does not exist here (no Ceph, no subscription key, no guest agent configured).
    - ``forbidden``: the token lacks ``privilege`` for all or a part of it.
    - ``failed``: the request failed; the data is unknown.
    - ``stale``: the request failed; the reported data was read at ``at``.
    """

    section: Name
    object: Word = ""
    state: FactState
    source: Source = "api"
    at: Annotated[str, MaxLen(64)] = ""
    privilege: Word = ""
    reason: Text = ""


@dataclass(frozen=True, kw_only=True)
class UsageHour:
    """The usage of a guest in the last hour from Proxmox VE's own records, to find oversized guests.

    ``until`` is the last minute, ``points`` the number of minutes with data. ``cpu_*`` as in :class:`GuestUsage`,
    ``mem_*`` in bytes, the others in bytes per second.
    """

    until: Moment
    points: Count
    cpu_mean: Real | None = None
    cpu_max: Real | None = None
    mem_mean: Real | None = None
    mem_max: Real | None = None
    netin: Real | None = None
    netout: Real | None = None
    diskread: Real | None = None
    diskwrite: Real | None = None


@dataclass(frozen=True, kw_only=True)
class GuestUsage:
    """The usage of a guest; null means unknown.

    ``cpu`` is the used part of ``cpus``, from 0 to 1; sizes in bytes; ``net*`` and ``disk*`` counters are bytes since
    the guest's start. ``disk`` is unknown for running VMs; for a container in a subvolume it is that of the storage.
    """

    vmid: Vmid
    kind: GuestKind
    node: Name
    #: ``unknown`` if the node is offline, or if neither its pvestatd nor the node itself tells the status.
    status: Annotated[str, MinLen(1), MaxLen(64)]
    uptime: Count = 0
    cpu: Real | None = None
    cpus: Real | None = None
    mem: Amount | None = None
    maxmem: Amount | None = None
    disk: Amount | None = None
    maxdisk: Amount | None = None
    netin: Amount | None = None
    netout: Amount | None = None
    diskread: Amount | None = None
    diskwrite: Amount | None = None
    #: Read once an hour and repeated until it is read again.
    hour: UsageHour | None = None


@dataclass(frozen=True, kw_only=True)
class NodeUsage:
    """The usage of a node, as :class:`GuestUsage`; ``disk`` is its root file system, ``load`` the load averages."""

    node: Name
    status: Literal["online", "offline", "unknown"]
    uptime: Count = 0
    cpu: Real | None = None
    cpus: Real | None = None
    mem: Amount | None = None
    maxmem: Amount | None = None
    disk: Amount | None = None
    maxdisk: Amount | None = None
    swap: Amount | None = None
    maxswap: Amount | None = None
    iowait: Real | None = None
    load: Annotated[list[Real], MaxLen(3)] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class StorageReport:
    """A storage on a node; sizes in bytes, null if it is inactive or not visible to the token."""

    storage: Name
    node: Name
    type: Word = ""
    status: Annotated[str, MinLen(1), MaxLen(64)]
    shared: bool = False
    content: Text = ""
    used: Amount | None = None
    total: Amount | None = None


@dataclass(frozen=True, kw_only=True)
class TaskReport:
    """A failed task; ``status`` is the error message of Proxmox VE, ``id`` the guest or other object of the task."""

    upid: Annotated[str, MinLen(1), MaxLen(255)]
    node: Name
    kind: Word
    id: Word = ""
    user: Word = ""
    start: Moment
    end: Moment = 0
    status: Text = ""


@dataclass(frozen=True, kw_only=True)
class InventoryReport:
    """The report of an agent about Proxmox VE, or a part of it.

    A report that arrives after a newer one only adds to the usage history.
    """

    #: Start of the data collection.
    at: Annotated[str, MinLen(1), MaxLen(64)]
    #: Milliseconds from then until the report was sent, by a clock that nobody can set. Null in the later parts of a
    #: reading, and in one that was spooled.
    age_ms: Annotated[int, Ge(0), Le(MAX_AGE_MS)] | None = None
    #: The node whose API the agent read.
    node: Name
    #: Null outside a cluster, and from agents that do not report it.
    cluster: ClusterReport | None = None
    #: The names of all nodes of the cluster, with ``cluster``; a node without further data is online.
    members: Annotated[list[Name], MaxLen(1024)] | None = None
    nodes: Annotated[list[NodeReport], MaxLen(256)] = field(default_factory=list)
    lxc: Annotated[list[LxcReport], MaxLen(BODIES)] = field(default_factory=list)
    qemu: Annotated[list[QemuReport], MaxLen(BODIES)] = field(default_factory=list)
    #: All guests on ``node``, null if unknown. A guest that is missing here was removed or has moved. The complete list
    #: of a cluster is ``cluster.guests``.
    guests: Vmids | None = None
    usage: Annotated[list[GuestUsage], MaxLen(100_000)] = field(default_factory=list)
    node_usage: Annotated[list[NodeUsage], MaxLen(256)] = field(default_factory=list)
    storages: Annotated[list[StorageReport], MaxLen(4096)] = field(default_factory=list)
    #: Null if unknown, or reported by another agent.
    jobs: Annotated[list[BackupJob], MaxLen(1024)] | None = None
    ha: Annotated[list[HaEntry], MaxLen(10_000)] | None = None
    ceph: Ceph | None = None
    #: Failed tasks that were not reported before.
    tasks: Annotated[list[TaskReport], MaxLen(500)] = field(default_factory=list)
    facts: Annotated[list[Fact], MaxLen(10_000)] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class InventoryAnswer:
    """The response to a report; before the first one an agent reports the cluster and its own node.

    ``speaks_for`` names the nodes without an active agent, for the agent that reports the cluster. ``resend`` requests
    all objects again, as after a restored database.
    """

    reports_cluster: bool
    speaks_for: Annotated[list[Name], MaxLen(1024)] = field(default_factory=list)
    resend: bool = False
