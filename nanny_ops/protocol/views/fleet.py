"""Clusters, nodes, guests, storages and failed tasks of Proxmox VE, as the control plane shows them to people.

Sizes are bytes, instants ISO 8601 in UTC; None means that the value is not known.
"""

from dataclasses import dataclass, field
from typing import Any

from nanny_ops.protocol.condition import Condition, Story
from nanny_ops.protocol.exclusion import Exclusion
from nanny_ops.protocol.kept_by import KeptBy
from nanny_ops.protocol.patch_times import PatchTimes
from nanny_ops.protocol.views.update_state import UpdateState


@dataclass(frozen=True, kw_only=True)
class Reported:
    """Which agent reported an object, and when. ``stale``: no agent reports it at the moment."""

    agent_id: str
    agent_hostname: str | None
    created_at: str
    updated_at: str
    #: Seconds since ``updated_at``.
    freshness_seconds: int
    stale: bool


@dataclass(frozen=True, kw_only=True)
class ReportedPart:
    """The data quality of one part of an object; ``state`` as in :class:`nanny_ops.protocol.pve.inventory.Fact`."""

    section: str
    state: str
    source: str
    at: str | None
    age_seconds: int | None
    #: The privilege that the agent's token lacks, where ``state`` is ``forbidden``.
    privilege: str | None
    reason: str | None


@dataclass(frozen=True, kw_only=True)
class Located(Reported):
    """An object with the cluster that it is in: our id of the cluster, and its name; None outside a cluster."""

    cluster: str | None
    cluster_name: str | None


@dataclass(frozen=True, kw_only=True)
class ClusterRow(Reported):
    """A cluster. ``cluster_id`` is the id that Proxmox VE uses, ``version`` that of its configuration."""

    id: str
    cluster_id: str
    cluster_name: str
    nodes: int
    quorate: int
    version: int
    #: ``quorate``, ``no quorum`` or ``unknown``.
    status: str


@dataclass(frozen=True, kw_only=True)
class Measured(Located):
    """An object with its last reading of usage; values that are not known are left out of ``usage``."""

    state_since: str | None
    unknown_since: str | None
    gone_at: str | None
    #: Fields of GuestUsage or NodeUsage, see :mod:`nanny_ops.protocol.pve.inventory`.
    usage: dict[str, Any] | None
    #: How many parts are ``forbidden``, ``failed`` or ``stale``.
    trouble: dict[str, int]


@dataclass(frozen=True, kw_only=True)
class NodeRow(Measured):
    """A node; ``status`` is online, offline or unknown."""

    id: str
    name: str
    ip: str
    online: int
    pve_version: str
    status: str


@dataclass(frozen=True, kw_only=True)
class GuestUpkeep:
    """Pending updates of a guest; see :class:`nanny_ops.protocol.views.updates.UpkeepRow`."""

    state: UpdateState
    pending: int | None
    security: int | None
    #: Pending updates whose repository does not mark security fixes; if there are any, ``security`` is a minimum.
    unrated: int = 0
    restart_required: bool | None
    looked_at: str | None
    kept_by: KeptBy = ""
    exclusion: Exclusion | None = None


@dataclass(frozen=True, kw_only=True)
class GuestRow(Measured):
    """A container or virtual machine. ``last_status`` is what was reported last, also where ``status`` is unknown."""

    id: str
    vmid: int
    #: ``lxc`` or ``qemu``.
    kind: str
    name: str
    node: str
    ostype: str
    status: str
    last_status: str
    tags: list[str]
    pool: str | None
    lock: str | None
    template: bool | None
    moved_at: str | None
    upkeep: GuestUpkeep
    #: Whether its patches have left it working.
    condition: Condition | None = None
    #: Null unless it needs attention, or a failure still keeps an update from it.
    story: Story | None = None


@dataclass(frozen=True, kw_only=True)
class StorageRow(Located):
    """A storage as one node sees it; ``kind`` is its type in Proxmox VE, such as ``zfspool``."""

    id: str
    name: str
    node: str
    kind: str
    shared: bool
    used: int | None
    total: int | None
    used_fraction: float | None
    #: ``available`` or ``unknown``.
    status: str
    last_status: str
    content: list[str]
    #: Since when it is at least 90 % full.
    full_since: str | None


@dataclass(frozen=True, kw_only=True)
class TaskRow(Located):
    """A task of Proxmox VE that failed; ``about`` is the guest or object that it was for, ``status`` its error."""

    id: str
    upid: str
    node: str
    kind: str
    about: str
    user: str
    status: str
    started_at: str | None
    ended_at: str | None


@dataclass(frozen=True, kw_only=True)
class ClusterDetail(ClusterRow):
    """A cluster with the data quality of each part, and everything that its agents reported."""

    known: list[ReportedPart]
    reported: dict[str, Any]


@dataclass(frozen=True, kw_only=True)
class NodeDetail(NodeRow):
    """A node with the data quality of each part, and everything that its agents reported."""

    known: list[ReportedPart]
    reported: dict[str, Any]


@dataclass(frozen=True, kw_only=True)
class GuestDetail(GuestRow):
    """A guest with the data quality of each part, everything that its agents reported, and when it is patched."""

    known: list[ReportedPart]
    reported: dict[str, Any]
    patch_times: PatchTimes | None = None


@dataclass(frozen=True, kw_only=True)
class StorageDetail(StorageRow):
    """A storage with its data quality."""

    known: list[ReportedPart]


@dataclass(frozen=True, kw_only=True)
class TaskDetail(TaskRow):
    """A failed task with its data quality."""

    known: list[ReportedPart]


@dataclass(frozen=True, kw_only=True)
class UsageHistory:
    """Usage of a node, guest or storage, oldest first. ``truncated``: only the newest points are in it."""

    object: str
    #: ``raw``, ``5min``, ``1h`` or ``1d``.
    resolution: str
    since: str
    until: str
    truncated: bool
    #: ``at``, and each value that is known.
    points: list[dict[str, Any]]


@dataclass(frozen=True, kw_only=True)
class FleetEvent:
    """One change in the fleet; ``seq`` orders events, and a stream continues after it."""

    seq: int
    kind: str
    at: str
    cluster: str | None
    cluster_name: str | None
    #: What changed, such as ``lxc/101`` or ``node/pve1``.
    object: str
    id: str
    name: str
    node: str
    detail: dict[str, Any] = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True)
class PackageRow:
    """One package on one host or guest, as the last patch order there reported it."""

    name: str
    installed: str
    #: The newest version that is available there.
    candidate: str
    #: Whether ``candidate`` fixes a security problem; None where the distribution does not say.
    security: bool | None
    #: ``host`` or ``lxc:<vmid>``.
    target: str
    pending: bool
    #: Why the last order did not install ``candidate``: a ``why`` of its report, or ``rolled_back``; else empty.
    left_because: str = ""
    agent_id: str
    hostname: str
    guest_id: str | None
    guest_name: str | None
    vmid: int | None
    operation_id: str
    seen_at: str
    freshness_seconds: int
    stale: bool
