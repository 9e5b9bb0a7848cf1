"""Reboots: ordered by users, acknowledged by the agent, completed by proof that the target has restarted."""

from dataclasses import dataclass, field
from typing import Annotated, ClassVar, Literal

from annotated_types import Ge, Le, MaxLen, MinLen

from nanny_ops.protocol.answer import BUILT_ON_USE
from nanny_ops.protocol.emergency import Emergency
from nanny_ops.protocol.kernel_trial import KernelTrial
from nanny_ops.protocol.operation import Claim
from nanny_ops.protocol.pve.pending_changes import PendingChanges

#: Seconds from the acknowledgement until the target must have restarted: default, minimum and maximum.
DEFAULT_TIMEOUT, MIN_TIMEOUT, MAX_TIMEOUT = 300, 30, 3600
#: Seconds for which the reboot of a guest waits for the guest's jobs; they do not count against its time limit.
JOB_WAIT = 300
#: Maximum length of an agent's reason that is stored, and that is accepted.
REASON_CAP, REASON_SENT = 2000, 65536
#: Maximum length of a boot marker: a boot ID, with the start time for guests.
MARK_CAP = 128


@dataclass(frozen=True, kw_only=True)
class RebootRequest:
    """Order a reboot of a host or guest; ``reason`` is sent to the agent."""

    agent_id: Annotated[str, MinLen(1), MaxLen(64)]
    lxc_id: Annotated[str, MaxLen(64)] = ""
    vmid: Annotated[str, MaxLen(64)] | int = ""
    reason: Annotated[str, MaxLen(1024)] = ""
    timeout_seconds: Annotated[int, Ge(MIN_TIMEOUT), Le(MAX_TIMEOUT)] = DEFAULT_TIMEOUT
    expires_at: Annotated[str, MaxLen(64)] = ""
    #: Whether a container that does not shut down in time may be killed, and a target is rebooted without the
    #: checks of its jobs, its next boot and its cluster. VMs are never killed.
    force: bool = False
    #: A reason to go ahead outside the guest's maintenance window.
    emergency: Emergency = ""


@dataclass(frozen=True, kw_only=True)
class RebootRecord:
    """The order that is sent to the agent; unknown times are empty."""

    id: str
    agent_id: str
    kind: Literal["reboot"] = "reboot"
    lxc_id: str
    vmid: str
    reason: str
    requested_at: str
    status: str
    timeout_seconds: int
    acknowledged_at: str
    completed_at: str
    error_message: str
    #: ``host``, ``lxc:<vmid>`` or ``qemu:<vmid>``.
    target: str = ""
    #: Whether a node also refuses the reboot if its cluster would lose quorum, or Ceph is not healthy.
    keep_quorum: bool = False
    #: Whether quorum may be lost nonetheless, if all votes are present and HA manages no guest.
    allow_quorum_loss: bool = False
    #: Time until which it must have started.
    expires_at: str = ""
    #: Whether a container may be killed that does not shut down in time.
    force: bool = False
    #: Whether it follows the patch of a rollout or node maintenance, and is refused if the next boot cannot be checked.
    after_patch: bool = False
    #: Of a guest after its patch: the storages that it serves. It is not rebooted while a backup may write to one.
    served_storages: list[str] = field(default_factory=list)
    #: Whether a node that would start another kernel gives that kernel a trial boot.
    kernel_trial: bool = False


@dataclass(frozen=True, kw_only=True)
class RebootResult:
    """The result of a reboot; different boot markers ``before`` and ``after`` prove that the target restarted."""

    outcome: Annotated[str, MinLen(1), MaxLen(32)]
    reason: Annotated[str, MaxLen(REASON_CAP)] = ""
    before: Annotated[str, MaxLen(MARK_CAP)] = ""
    after: Annotated[str, MaxLen(MARK_CAP)] = ""
    #: How it has ended, as a value of ``StepEnd``; empty if its outcome says all.
    end: Annotated[str, MaxLen(64)] = ""
    #: With the end ``locked``: the name of the guest's lock; empty if only a task keeps it busy.
    lock: Annotated[str, MaxLen(64)] = ""
    #: The pending changes of a guest that its reboot has applied.
    applied_changes: PendingChanges = field(default_factory=list)
    #: The trial boot of a node's new kernel; null if none was requested, or if the kernel did not change.
    trial: KernelTrial | None = None
    lease: Annotated[int, Ge(0), Le(2**31 - 1)] = 0
    claim: Claim = ""


@dataclass(frozen=True, kw_only=True)
class RebootFailure:
    """The reason why an agent could not reboot the target."""

    error: Annotated[str, MaxLen(REASON_SENT)] = ""


@dataclass(frozen=True, kw_only=True)
class RebootAnswer:
    """The response to an agent's acknowledgement or failure."""

    success: bool
    message: str


@dataclass(frozen=True, kw_only=True)
class Reboot:
    """A reboot order; ``reason`` is the user's reason for it, ``explanation`` explains its status."""

    __pydantic_config__: ClassVar[dict[str, bool]] = BUILT_ON_USE

    id: str
    agent_id: str
    target: str
    lxc_id: str
    vmid: str
    status: str
    outcome: str | None
    reason: str
    explanation: str
    timeout_seconds: int
    created_by: str
    created_at: str
    updated_at: str
    expires_at: str
    acknowledged_at: str | None
    finished_at: str | None
    #: Boot markers of the target before and after the reboot; empty if the agent reported none.
    before: str = ""
    after: str = ""
    #: Whether a container may be killed that does not shut down in time.
    force: bool = False
