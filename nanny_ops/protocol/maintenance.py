"""Maintenance of Proxmox VE nodes: one after the other is drained, patched, rebooted and given its guests back."""

from dataclasses import dataclass, field
from typing import Annotated, ClassVar, Literal

from annotated_types import Ge, Le, MaxLen, MinLen

from nanny_ops.protocol import drain, reboot
from nanny_ops.protocol.answer import BUILT_ON_USE
from nanny_ops.protocol.drain import Gate
from nanny_ops.protocol.kernel_trial import KernelTrial, KernelTrialOutlook
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.rollout import RebootRule
from nanny_ops.protocol.selection import Word
from nanny_ops.protocol.verdict import TargetVerdict

MaintenanceState = Literal["running", "paused", "halted", "aborting", "completed", "aborted", "failed"]
MaintenanceAction = Literal["pause", "resume", "abort"]
NodeState = Literal["pending", "running", "done", "skipped", "failed"]
NodeStep = Literal["plan", "scan", "check", "evacuate", "confirm", "patch", "reboot", "settle", "restore", "verify"]
#: ``stay``: it goes down with the node's reboot. ``blocked``: it can neither move nor stay.
Method = Literal["live", "restart", "ha", "stay", "blocked"]
MAX_NODES = 128
RebootTimeout = Annotated[int, Ge(reboot.MIN_TIMEOUT), Le(reboot.MAX_TIMEOUT)]


@dataclass(frozen=True, kw_only=True)
class MaintenanceOptions:
    """How nodes are drained; by default no guest is interrupted and no disk is copied."""

    #: Concurrent migrations; containers move one at a time.
    parallel: Annotated[int, Ge(1), Le(drain.MAX_PARALLEL)] = 2
    #: Allow containers to be shut down, moved and started.
    restart_containers: bool = False
    #: Allow disks on local storage to be copied to another node and back.
    with_local_disks: bool = False
    #: Remove the snapshot of a patch early if it blocks the migration of a healthy guest; a schedule sets this.
    remove_snapshots: bool = False
    #: Let guests that cannot move stay; a reboot stops them, and they are started again.
    allow_downtime: bool = False
    #: Let a cluster that cannot spare a vote, as one of two nodes, lose quorum during each reboot; refused with HA.
    allow_quorum_loss: bool = False
    #: Let members of one service be down at the same time.
    ignore_services: bool = False
    #: Give a new kernel one trial boot; if it fails, the node returns to the old kernel and the maintenance halts.
    kernel_trial: bool = False
    #: How long a gate or an agent is waited for before the maintenance halts.
    wait_seconds: Annotated[int, Ge(1), Le(86_400)] = 900
    #: Time limit for moving the guests of one node, each way.
    migration_timeout_seconds: Annotated[int, Ge(30), Le(drain.MAX_TIMEOUT)] = 7200


@dataclass(frozen=True, kw_only=True)
class MaintenanceRequest(MaintenanceOptions):
    """A request for a maintenance; with the policy's mode ``dry-run`` it only makes the plan."""

    #: Names of nodes or IDs of their agents, in order.
    nodes: Annotated[list[Annotated[str, MinLen(1), MaxLen(255)]], MinLen(1), MaxLen(MAX_NODES)]
    policy: PatchTerms
    reboot: RebootRule = "if-required"
    reboot_timeout_seconds: RebootTimeout = 900
    #: Shell patterns; targets that share a matching tag are members of one service.
    service_tags: Annotated[list[Word], MaxLen(64)] = field(default_factory=lambda: ["service-*"])
    #: Nothing starts that is expected to end after this time, in ISO 8601.
    until: Annotated[str, MaxLen(64)] = ""
    team_id: Annotated[str, MaxLen(64)] = ""


@dataclass(frozen=True, kw_only=True)
class GuestPlacement:
    """What happens to a running guest."""

    vmid: int
    kind: str
    name: str
    method: Method
    target: str = ""
    local_disks: list[str] = field(default_factory=list)
    #: The snapshots of patches that are still to be removed before it moves.
    snapshots_to_remove: list[str] = field(default_factory=list)
    #: Memory and local disks that a migration copies.
    transfer_bytes: int = 0
    #: The node on which it was last seen; empty if it was destroyed.
    location: str = ""
    #: Whether it ran when it was last seen.
    running: bool = True
    #: True from its first migration on, also a failed one that left it down; from then on it must run.
    moved: bool = False
    #: For how long failed migrations have left it down.
    downtime_seconds: int = 0
    reason: str = ""


@dataclass(kw_only=True)
class MaintenanceNode:
    """The plan and the progress of one node."""

    name: str
    agent_id: str
    state: NodeState = "pending"
    step: NodeStep = "plan"
    reason: str = ""
    gates: list[Gate] = field(default_factory=list)
    guests: list[GuestPlacement] = field(default_factory=list)
    #: Stopped guests that the node's boot would start; their option ``onboot`` is off until the node is done.
    kept_stopped: list[int] = field(default_factory=list)
    #: What else the plan changes for the time of the maintenance, and what it could not check.
    notes: list[str] = field(default_factory=list)
    #: Pending packages, or those installed once ``patched``; both are null while unknown.
    package_count: int | None = None
    reboot_required: bool | None = None
    estimate_seconds: int = 0
    #: True from the first change until the guests are back and the gates have passed.
    drained: bool = False
    patched: bool = False
    rebooted: bool = False
    #: What its next boot would lack, with the remedy; it is then not drained, or at least not rebooted.
    boot_problem: str = ""
    #: With ``kernel_trial``: whether a trial boot is possible; null if that is unknown.
    trial_outlook: KernelTrialOutlook | None = None
    #: The result of the trial boot of its new kernel; null if there was none.
    trial: KernelTrial | None = None
    #: The ID of the last order of each step.
    orders: dict[str, str] = field(default_factory=dict)
    #: Null until its first step has ended, and if it is unknown.
    verdict: TargetVerdict | None = None
    #: The settings that its agent has changed and not undone, such as ``noout`` or ``onboot:105``; null if unknown.
    changed_settings: list[str] | None = None

    @property
    def unconfirmed_trial(self) -> KernelTrial | None:
        """Return the trial boot after which the node runs its old kernel again, if any."""
        return self.trial if self.trial is not None and self.trial.is_unconfirmed else None

    def reason_beside_gates(self) -> str:
        """Return the reason for a view that shows the gates; empty if it repeats a closed one."""
        closed = (gate.reason for gate in self.gates if gate.state != "ok" and gate.reason)
        return "" if any(reason in self.reason for reason in closed) else self.reason


@dataclass(frozen=True, kw_only=True)
class Maintenance:
    """A maintenance; ``status`` and ``outcome`` are those of its order."""

    __pydantic_config__: ClassVar[dict[str, bool]] = BUILT_ON_USE

    id: str
    team_id: str
    state: MaintenanceState
    status: str
    outcome: str | None
    reason: str
    request: MaintenanceRequest
    schedule_id: str
    nodes: list[MaintenanceNode]
    #: What its state allows.
    actions: list[MaintenanceAction]
    created_by: str
    created_at: str
    finished_at: str | None
