"""Removal of snapshots that nanny-ops created, with one order for each guest."""

from dataclasses import dataclass, field
from typing import Annotated, ClassVar, Literal

from annotated_types import Ge, Le, MaxLen, MinLen

from nanny_ops.protocol.answer import BUILT_ON_USE
from nanny_ops.protocol.application import MAX_SERVICES, Digest
from nanny_ops.protocol.operation import Claim

#: Default, minimum and maximum time limit of an order in seconds. A removal may have to merge gigabytes.
DEFAULT_TIMEOUT, MIN_TIMEOUT, MAX_TIMEOUT = 3600, 60, 24 * 3600
#: Maximum number of snapshots in an order, and of characters in a reason.
MAX_SNAPSHOTS, REASON_CAP = 64, 2000

SnapshotName = Annotated[str, MinLen(2), MaxLen(40)]
#: ``removed``; ``gone``: it did not exist any more; ``refused``: by its description nanny-ops did not create it;
#: ``failed``: Proxmox VE did not remove it; ``left``: not attempted.
RemovalOutcome = Literal["removed", "gone", "refused", "failed", "left"]


@dataclass(frozen=True, kw_only=True)
class Doomed:
    """A snapshot or backup to remove, and the operation that created it, which its description names too."""

    name: SnapshotName
    operation_id: Annotated[str, MinLen(1), MaxLen(64)]
    #: The volume of a backup; empty for a snapshot.
    volume: Annotated[str, MaxLen(512)] = ""
    #: IDs of the container images that the operation has replaced; they are removed from the guest with it.
    images: Annotated[list[Digest], MaxLen(MAX_SERVICES)] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class PruneRequest:
    """Remove old nanny-ops snapshots of a guest, an agent, a cluster or the whole team.

    For each guest, snapshots older than ``older_than_hours`` are removed, and all but the newest ``keep``. Without both
    fields the settings of the control plane apply. With ``dry`` nothing is removed. A snapshot that is still needed
    is removed only with ``guest_id``, and a kept state only with ``guest_id`` and ``keep`` 0.
    """

    guest_id: Annotated[str, MaxLen(64)] = ""
    agent_id: Annotated[str, MaxLen(64)] = ""
    cluster: Annotated[str, MaxLen(255)] = ""
    older_than_hours: Annotated[int, Ge(0), Le(87_600)] | None = None
    keep: Annotated[int, Ge(0), Le(1000)] | None = None
    dry: bool = False
    expires_at: Annotated[str, MaxLen(64)] = ""


@dataclass(frozen=True, kw_only=True)
class PruneRecord:
    """The order that is sent to the agent."""

    id: str
    agent_id: str
    kind: Literal["prune"] = "prune"
    lxc_id: str
    vmid: str
    #: ``lxc:<vmid>`` or ``qemu:<vmid>``.
    target: str
    snapshots: list[Doomed]
    status: str
    timeout_seconds: int = DEFAULT_TIMEOUT
    expires_at: str = ""
    created_at: str = ""


@dataclass(frozen=True, kw_only=True)
class Removal:
    """The result for a snapshot; ``upid`` is the task that removed it or failed to."""

    name: SnapshotName
    outcome: RemovalOutcome
    reason: Annotated[str, MaxLen(REASON_CAP)] = ""
    upid: Annotated[str, MaxLen(255)] = ""


@dataclass(frozen=True, kw_only=True)
class PruneResult:
    """The result of an order, with that of each snapshot."""

    outcome: Annotated[str, MinLen(1), MaxLen(32)]
    reason: Annotated[str, MaxLen(REASON_CAP)] = ""
    removals: Annotated[list[Removal], MaxLen(MAX_SNAPSHOTS)] = field(default_factory=list)
    lease: Annotated[int, Ge(0), Le(2**31 - 1)] = 0
    claim: Claim = ""


@dataclass(frozen=True, kw_only=True)
class Prune:
    """An order to remove snapshots; ``removals`` is empty until the agent reports. In a preview ``id`` is empty."""

    id: str
    agent_id: str
    target: str
    vmid: str
    guest: str
    status: str
    outcome: str | None
    reason: str
    snapshots: list[str]
    removals: list[Removal]
    created_by: str
    created_at: str
    updated_at: str
    expires_at: str
    started_at: str | None
    finished_at: str | None


@dataclass(frozen=True, kw_only=True)
class KeptSnapshot:
    """A snapshot that is kept despite its age or number; ``why`` is a keyword, ``reason`` a sentence."""

    snapshot_id: str
    name: str
    vmid: str
    why: str
    reason: str


@dataclass(frozen=True, kw_only=True)
class Pruning:
    """The response to a request: one order for each guest, and the snapshots that are kept despite their age."""

    __pydantic_config__: ClassVar[dict[str, bool]] = BUILT_ON_USE

    dry: bool
    keep: int | None
    older_than_hours: int | None
    orders: list[Prune]
    spared: list[KeptSnapshot]
