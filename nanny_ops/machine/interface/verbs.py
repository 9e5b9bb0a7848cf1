"""The typed requests (verbs) to a machine: the only interface between the agent's loops and this layer.

Verbs and their results are records. They are executed in process, or for jobs also over the privileged helper's socket,
so no verb carries a callable, an open file or anything else that is local to one process.
"""

from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Any, ClassVar, Literal

from nanny_ops.machine.interface.plan import KeySignature as KeySignature
from nanny_ops.machine.interface.plan import PinPlan, Plan, RegressionPlan
from nanny_ops.protocol.agents.policy import JobToken, PolicyReport
from nanny_ops.protocol.application import ImagePlan
from nanny_ops.protocol.dependency import ClientCheck
from nanny_ops.protocol.diagnosis import DiagnosticStep, Scope, StepResults
from nanny_ops.protocol.drain import ClusterReading, DrainSpec
from nanny_ops.protocol.kept_state import KeptState
from nanny_ops.protocol.kernel_trial import KernelTrial
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import PatchReport, Step
from nanny_ops.protocol.prune import Doomed, Removal
from nanny_ops.protocol.readiness import ReadinessReport
from nanny_ops.protocol.repair_wait import RepairDecision, RepairWait
from nanny_ops.protocol.signature import SigningKey
from nanny_ops.protocol.updater import UpdaterPlan


class JobPhase(StrEnum):
    """The state of a job, as its directory shows it."""

    #: No such directory.
    ABSENT = "absent"
    #: Written, but its supervisor has not started the script: safe to start again.
    READY = "ready"
    RUNNING = "running"
    #: Its result file exists.
    DONE = "done"
    #: The script was started, but has no supervisor and no result; it must never be rerun.
    LOST = "lost"


@dataclass(frozen=True, kw_only=True)
class DescribeHost:
    """Get the facts about this host."""


@dataclass(frozen=True, kw_only=True)
class HostFacts:
    """Facts about this host; names as in the wire record Register."""

    hostname: str
    platform: str
    platform_family: str
    platform_version: str
    kernel_version: str
    kernel_arch: str
    os_type: str
    primary_ip: str
    all_ips: list[str]
    #: True where /usr/bin/pct and /etc/pve say that this is a Proxmox VE node.
    proxmox: bool
    boot_id: str


@dataclass(frozen=True, kw_only=True)
class ReadMetrics:
    """Get one reading of CPU, memory, disks and network."""


@dataclass(frozen=True, kw_only=True)
class MetricsReading:
    """Keyword arguments of the wire's SystemMetrics, without ``agent_id``, ``timestamp`` and ``version``."""

    values: dict[str, Any]


@dataclass(frozen=True, kw_only=True)
class ProxmoxAccess:
    """How to reach one Proxmox VE API: by ``ca_file``, by ``fingerprint``, or with neither by the system's CAs.

    Where ``ca_file`` is in the cluster file system of the node that answers, that node's own certificates count, too.
    """

    url: str
    #: ``user@realm!name=secret``.
    token: str = field(repr=False)
    ca_file: str = ""
    #: SHA-256 of the node's certificate, hex with or without colons.
    fingerprint: str = ""
    timeout_seconds: float = 10.0
    #: Where the cluster file system of the node that answers is mounted; empty where that node is another machine.
    pmxcfs_root: str = ""


@dataclass(frozen=True, kw_only=True)
class ReadProxmox:
    """Get the changes on the responding node and its guests, and in a cluster also cluster-wide changes."""

    access: ProxmoxAccess
    #: Whether to report the cluster, and which other nodes, as the control plane has asked.
    reports_cluster: bool = True
    speaks_for: list[str] = field(default_factory=list)
    #: The serial of the last reading that has arrived; 0 asks for everything.
    acknowledged: int = 0
    #: Seconds after which the reading returns its partial data.
    seconds: float = 90.0
    #: Whether to check the API token's permissions again, and retry everything that was forbidden.
    doubts_rights: bool = False
    #: Whether somebody waits for it, so that slow data which is known already is left to the next reading.
    is_urgent: bool = False


@dataclass(frozen=True, kw_only=True)
class ReadPrivileges:
    """Get the privileges of the API token of ``access``."""

    access: ProxmoxAccess


@dataclass(frozen=True, kw_only=True)
class ReadJobPrivileges:
    """Get the privileges of the helper's API token for jobs, which needs no privilege to read its own."""


@dataclass(frozen=True, kw_only=True)
class FindControlPlane:
    """Get the addresses of the cluster's containers that have the control plane's tag."""

    access: ProxmoxAccess


@dataclass(frozen=True, kw_only=True)
class Addresses:
    """The result of :class:`FindControlPlane`; whoever controls such a container chooses them."""

    by_vmid: dict[int, list[str]]


@dataclass(frozen=True, kw_only=True)
class LocateGuest:
    """Get the node that has a guest now."""

    access: ProxmoxAccess
    guest: Literal["lxc", "qemu"]
    vmid: int


@dataclass(frozen=True, kw_only=True)
class GuestLocation:
    """The result of :class:`LocateGuest`; ``other_node`` is empty if the responding node has the guest."""

    other_node: str = ""


@dataclass(frozen=True, kw_only=True)
class ProxmoxReading:
    """One reading: the fields of the wire's InventoryReport without ``at``.

    ``problems`` holds one sentence per reason why something could not be read.
    """

    serial: int
    node_name: str
    values: dict[str, Any]
    problems: list[str] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class DetailQuery:
    """The backups on the storages of a node or, with ``vmid``, what the guest agent of a VM there reports."""

    node: str
    vmid: int = 0
    #: The VM's options for its guest agent and its network, and the seconds since its start.
    conf: dict[str, str] = field(default_factory=dict)
    uptime: int = 0
    #: Whether it asks for the ZFS snapshots on this machine instead of the backups.
    zfs: bool = False


@dataclass(frozen=True, kw_only=True)
class ReadDetails:
    """Get what Proxmox VE shows only to a token that could also change it; the requests are fixed and read-only."""

    #: Limits of ``seconds`` and of the number of queries.
    max_seconds: ClassVar[int] = 45
    max_queries: ClassVar[int] = 400
    queries: list[DetailQuery]
    #: Seconds after which the answers so far are returned.
    seconds: int


@dataclass(frozen=True, kw_only=True)
class Detail:
    """The answer to a :class:`DetailQuery`: fields of a report, or an ``error``."""

    node: str
    vmid: int
    fields: dict[str, Any] | None = None
    error: str = ""
    #: Whether it was read with ``pvesh``, which costs a hundred times as much as the API.
    costly: bool = False
    #: As in its query.
    zfs: bool = False


@dataclass(frozen=True, kw_only=True)
class Details:
    """The result of :class:`ReadDetails`, without the queries for which no time was left."""

    items: list[Detail]


@dataclass(frozen=True, kw_only=True)
class VerifySignature:
    """Check whether an Ed25519 key (32 bytes) has made a signature (64 bytes) of a message."""

    public_key: bytes
    message: bytes
    signature: bytes


@dataclass(frozen=True, kw_only=True)
class SignatureCheck:
    """The answer to :class:`VerifySignature`."""

    valid: bool


@dataclass(frozen=True, kw_only=True)
class ScriptJob:
    """One run of one verified script on one target.

    ``signatures`` are the valid ones; those of ``threshold`` different keys are verified again just before the script
    starts. A ``threshold`` of 0 means that this machine requires no signatures.
    """

    kind: ClassVar[str] = "script"
    job_id: str
    #: None is this host; otherwise a guest.
    vmid: int | None
    script: bytes
    sha256: str
    argv: list[str]
    timeout_seconds: int
    dry_run: bool
    output_cap: int
    script_id: str = ""
    signatures: list[KeySignature] = field(default_factory=list)
    threshold: int = 0
    #: The order's claim, stored with the job so that an agent that lost its spool can recover it.
    claim: str = ""
    #: The steps around the script; None if there are none, as for a dry run.
    plan: Plan | None = None
    #: What kind of guest ``vmid`` is.
    guest: Literal["lxc", "qemu"] = "lxc"
    #: What the script prints: a list of packages with which its output must end, or any text.
    output: Literal["packages", "text"] = "packages"
    #: What it does about the container images of a guest, beyond listing them.
    images: ImagePlan | None = None
    #: What it does about the updaters of a guest's applications, beyond listing them.
    updaters: UpdaterPlan | None = None
    #: Whether a dry run also finds out if the health check can read the target.
    tries_health_check: bool = False
    #: Whether a dry run reads the target's connections even without that.
    reads_connections: bool = False
    #: Of a dry run: the check of its guest as the client of a server that is changed.
    client: ClientCheck | None = None
    #: Of a dry run: the comparison of its target with the days before its recent patches.
    regression_check: RegressionPlan | None = None
    #: Of a patch: what the target's own package manager is to leave out afterwards; None leaves its pins alone.
    pins: PinPlan | None = None


@dataclass(frozen=True, kw_only=True)
class RebootJob:
    """One reboot of this host or, with ``vmid``, of a guest."""

    kind: ClassVar[str] = "reboot"
    job_id: str
    vmid: int | None
    #: A message for logged-in users.
    reason: str
    #: Seconds from its beginning within which the target must have started again.
    timeout_seconds: int
    claim: str = ""
    #: Whether a node also refuses the reboot if its cluster would lose quorum, or Ceph is not healthy.
    keep_quorum: bool = False
    #: Whether quorum may be lost nonetheless, if all votes are present and HA manages no guest.
    allow_quorum_loss: bool = False
    #: Whether a container may be killed that has not shut down in time, and the checks before it are left out.
    force: bool = False
    guest: Literal["lxc", "qemu"] = "lxc"
    #: Whether it follows a patch of ours, and is therefore refused if the next boot cannot be checked.
    after_patch: bool = False
    #: Of a guest after its patch: the storages that it serves. It is not rebooted while a backup may write to one.
    served_storages: list[str] = field(default_factory=list)
    #: Whether a node that would start another kernel gives that kernel a trial boot, and why its policy forbids that.
    kernel_trial: bool = False
    kernel_trial_refusal: str = ""


@dataclass(frozen=True, kw_only=True)
class PruneJob:
    """The removal of snapshots of one guest, the oldest first."""

    kind: ClassVar[str] = "prune"
    job_id: str
    vmid: int
    snapshots: list[Doomed]
    #: Seconds after which no further removal is started.
    timeout_seconds: int
    claim: str = ""
    guest: Literal["lxc", "qemu"] = "lxc"

    def without_images(self) -> "PruneJob":
        """Return the job for a node whose policy does not let it touch images."""
        return replace(self, snapshots=[replace(item, images=[]) for item in self.snapshots])


@dataclass(frozen=True, kw_only=True)
class RestartJob:
    """The restart of a service of this host or, with ``vmid``, of a guest."""

    kind: ClassVar[str] = "restart"
    job_id: str
    vmid: int | None
    unit: str
    timeout_seconds: int
    claim: str = ""
    guest: Literal["lxc", "qemu"] = "lxc"


@dataclass(frozen=True, kw_only=True)
class RollbackJob:
    """The rollback of a guest to a snapshot, which the order ``operation_id`` must have made."""

    kind: ClassVar[str] = "rollback"
    job_id: str
    vmid: int
    snapshot: str
    operation_id: str
    timeout_seconds: int
    claim: str = ""
    guest: Literal["lxc", "qemu"] = "lxc"
    #: Whether to start the guest afterwards even if it is stopped now.
    start: bool = False
    #: Whether to refuse if the state outside the snapshot has changed, since no person has decided on this rollback.
    guards_state: bool = False
    #: Whether a rollout has ordered it, and orders it again if it is blocked.
    is_unattended: bool = False
    #: Whether the node's policy forbids new pins in the guest.
    forbids_pins: bool = False
    #: The storage for a backup of the current state, if the guest's own storages cannot keep it.
    backup_storage: str = ""


@dataclass(frozen=True, kw_only=True)
class UnpinJob:
    """An update of a target's apt pins: only those for the versions in ``keep`` and for the ``holds`` remain."""

    kind: ClassVar[str] = "unpin"
    job_id: str
    vmid: int | None
    keep: list[str]
    timeout_seconds: int
    claim: str = ""
    guest: Literal["lxc", "qemu"] = "lxc"
    #: The names and patterns of the admin's holds; None leaves their pins as they are.
    holds: list[str] | None = None
    #: Whether the node's policy forbids new pins on the target.
    forbids_pins: bool = False


@dataclass(frozen=True, kw_only=True)
class DrainJob:
    """One step of this node's maintenance; its target is always the host."""

    kind: ClassVar[str] = "drain"
    job_id: str
    spec: DrainSpec
    timeout_seconds: int
    vmid: None = None
    claim: str = ""
    guest: Literal["lxc", "qemu"] = "lxc"
    #: Why the node's policy forbids trial boots; a check only reports it.
    kernel_trial_refusal: str = ""


@dataclass(frozen=True, kw_only=True)
class ReadinessJob:
    """The check of this host or, with ``vmid``, of a guest for its next release; it changes nothing."""

    kind: ClassVar[str] = "readiness"
    job_id: str
    vmid: int | None
    timeout_seconds: int
    claim: str = ""
    guest: Literal["lxc", "qemu"] = "lxc"


Job = ScriptJob | RebootJob | PruneJob | RestartJob | RollbackJob | DrainJob | ReadinessJob | UnpinJob
#: Each kind of job by its name.
JOBS: dict[str, type[Job]] = {
    kind.kind: kind
    for kind in (ScriptJob, RebootJob, PruneJob, RestartJob, RollbackJob, DrainJob, ReadinessJob, UnpinJob)
}


@dataclass(frozen=True, kw_only=True)
class StartJob:
    """Start a job outside the caller's process; asking twice starts it once."""

    job: Job

    @property
    def job_id(self) -> str:
        """Return the job's ID, like the other job verbs."""
        return self.job.job_id


@dataclass(frozen=True, kw_only=True)
class GetJob:
    """Get the state of a job; one whose supervisor was killed gets another."""

    job_id: str


@dataclass(frozen=True, kw_only=True)
class CancelJob:
    """Cancel a job, killing its script and all children."""

    job_id: str


@dataclass(frozen=True, kw_only=True)
class DecideJob:
    """End the wait of a release upgrade for a repair; a decision on any other wait changes nothing."""

    job_id: str
    decision: RepairDecision


@dataclass(frozen=True, kw_only=True)
class DeleteJob:
    """Remove a job's directory; its result has been delivered."""

    job_id: str


@dataclass(frozen=True, kw_only=True)
class JobResult:
    """The result of a job. ``outcome`` is one of protocol.operation.Outcome, ``reason`` a sentence for a person."""

    outcome: str
    reason: str
    exit_code: int | None = None
    started_at: str = ""
    finished_at: str = ""
    duration_ms: int = 0
    packages: list[PackageChange] = field(default_factory=list)
    stdout_truncated: bool = False
    stderr_truncated: bool = False
    report: PatchReport | None = None
    #: The packed state of a guest before its patch, for a check on another node.
    baseline: str = ""
    #: Boot markers of a rebooted target; see :mod:`nanny_ops.machine.system.boot_marker`.
    before: str = ""
    after: str = ""
    #: How a reboot has ended, as a value of ``StepEnd``; empty if its outcome says all.
    end: str = ""
    #: With the end ``locked``: the name of the guest's lock; empty if only a task keeps it busy.
    lock: str = ""
    #: The pending changes of a guest that its reboot has applied.
    applied_changes: list[str] = field(default_factory=list)
    #: The trial boot of a node's new kernel.
    trial: KernelTrial | None = None
    #: The state that an ordered rollback has kept.
    kept_states: list[KeptState] = field(default_factory=list)
    #: What to do for a guest that a failed rollback has left locked; a part of the reason.
    way_out: str = ""
    #: The result for each snapshot that was to be removed.
    removals: list[Removal] = field(default_factory=list)
    reading: ClusterReading | None = None
    readiness: ReadinessReport | None = None
    #: The pins that the target has after a rollback or a pin update.
    pins: list[str] = field(default_factory=list)
    #: After a pin update: as in ``PatchReport``.
    pinned_holds: dict[str, bool] = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True)
class JobState:
    """The state of a job; the paths name files that may still grow while it runs."""

    job_id: str
    phase: JobPhase
    stdout_path: str = ""
    stderr_path: str = ""
    #: For a lost job, the partial result of its last supervisor, if any.
    result: JobResult | None = None
    claim: str = ""
    #: A remark for users while it runs, for example that its script has stalled.
    remark: str = ""
    #: For a running job, all steps so far; the current one has the outcome ``running``.
    steps: list[Step] = field(default_factory=list)
    #: Set while a release upgrade waits for a repair.
    repair_wait: RepairWait | None = None


@dataclass(frozen=True, kw_only=True)
class DescribeHelper:
    """Get the helper's version, policy and keys."""


@dataclass(frozen=True, kw_only=True)
class HelperFacts:
    """Facts about the helper; ``problem`` is the reason if it would start no job now.

    ``keys`` are the names of the trusted keys, ``keys_from`` their source: ``file``, ``registration`` or ``nowhere``.
    """

    version: str
    protocol: int
    keys: list[str]
    keys_from: str
    policy: PolicyReport | None
    problem: str = ""
    #: The ID of the jobs' API token, without its secret; empty if there is none, None from an older helper.
    job_token_id: str | None = None


@dataclass(frozen=True, kw_only=True)
class LearnKeys:
    """Pass on the control plane's keys; a key is accepted only if already trusted keys endorse it."""

    keys: list[SigningKey]


@dataclass(frozen=True, kw_only=True)
class KeysLearned:
    """The result of :class:`LearnKeys`: the names of the keys now trusted."""

    keys: list[str]


@dataclass(frozen=True, kw_only=True)
class RunStep:
    """Run the read-only commands and the traces of an investigation's step."""

    #: Time limit; the longest trace fits, with its compilation.
    seconds: ClassVar[int] = 130
    scope: Scope
    step: DiagnosticStep
    #: What the local policy allows; None allows all. The helper replaces all three by those of its own policy.
    targets: list[str] | None = None
    commands: list[str] | None = None
    folders: tuple[str, ...] = ()

    @property
    def target(self) -> str:
        """Return the target as a policy names it."""
        return "host" if self.scope.type == "node" else str(self.scope.vmid)


@dataclass(frozen=True, kw_only=True)
class DescribeTracing:
    """Get the available means of tracing the kernel, without tracing anything."""


@dataclass(frozen=True, kw_only=True)
class TracingFacts:
    """The available tracers among ``bpftrace``, ``bcc`` and ``tracefs``.

    ``kprobes`` is None where it cannot be seen, and ``problem`` then says why.
    """

    tracers: list[str]
    btf: bool
    kprobes: bool | None
    problem: str = ""


#: The job verbs; all are idempotent and need root.
JobVerb = StartJob | GetJob | CancelJob | DecideJob | DeleteJob
#: The verbs that a privileged helper executes.
HelperVerb = JobVerb | DescribeHelper | LearnKeys | RunStep | DescribeTracing | ReadDetails | ReadJobPrivileges
HelperAnswer = JobState | HelperFacts | KeysLearned | StepResults | TracingFacts | Details | JobToken
#: The verbs that the calling process executes if there is no helper.
Verb = (
    DescribeHost
    | ReadMetrics
    | ReadProxmox
    | ReadPrivileges
    | FindControlPlane
    | LocateGuest
    | VerifySignature
    | JobVerb
    | RunStep
    | DescribeTracing
)
Answer = (
    HostFacts
    | MetricsReading
    | ProxmoxReading
    | JobToken
    | Addresses
    | GuestLocation
    | SignatureCheck
    | JobState
    | StepResults
    | TracingFacts
)
