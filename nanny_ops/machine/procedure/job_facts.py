"""What the steps of a job record in its journal, for later steps, for the report, and for the next supervisor.

A job survives an upgrade of the agent, so a stored name never changes and keeps its type; ``field(name=...)`` gives the
stored name where a field has a better one. A new fact needs a default that means "not recorded".
"""

from dataclasses import dataclass
from typing import Any, Literal

from msgspec import UNSET, Struct, UnsetType, field

from nanny_ops.protocol.application import Applications, ImageUpdate
from nanny_ops.protocol.dependency import ClientResult, Connection
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.kept_state import KeptState
from nanny_ops.protocol.kernel_trial import KernelTrial
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.outside_state import OutsideState
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import Intake, Protection, SavedEvidence, ServiceChange, Suspect, Watch
from nanny_ops.protocol.readiness import ReadinessReport
from nanny_ops.protocol.regression import RegressionCheck, ServiceUpdates
from nanny_ops.protocol.remedies import DataCheck, Remedies
from nanny_ops.protocol.repair_wait import RepairWait
from nanny_ops.protocol.updater import Updater, UpdaterResult

#: When a target is looked at.
Stage = Literal["before", "after", "after_rollback"]


class Failure(Struct, frozen=True):
    """Why a change is rolled back."""

    outcome: Outcome
    reason: str


class Breakdown(Struct, frozen=True, kw_only=True):
    """What the health check has found before a job tries a downgrade."""

    lost: list[ServiceChange]
    evidence: list[SavedEvidence]
    suspects: list[Suspect]
    watch: Watch | None = None
    changes: list[ServiceChange] | None = None


class RemedyState(Struct, frozen=True, kw_only=True):
    """How far a job has got with the remedies for its broken guest."""

    #: Recorded first, since the checks may pass again when the next supervisor comes.
    cause: Failure
    end: StepEnd
    #: The sources of the updates for the two rounds of downgrades, the likeliest first.
    suspects: list[str]
    others: list[str]
    #: Why a suspect is not among them.
    refusal: str = ""
    #: Whether a sign of a migration forbids the downgrades.
    has_migrated: bool = False
    #: Whether the state before them is kept; None until that was tried.
    is_protected: bool | None = None
    report: Remedies


class LogEnds(Struct, frozen=True):
    """Where the logs of a target end at one moment: its clock, and the size of each log file."""

    time: int
    sizes: dict[str, int]


class ScriptResult(Struct, frozen=True, kw_only=True):
    """How the script has ended; the fields after ``reason`` are those of its process, whose output is in files."""

    outcome: Outcome
    reason: str
    #: Unset if there is no result of a process; None is the code of one that even SIGKILL did not end.
    exit_code: int | UnsetType | None = UNSET
    timed_out: bool = False
    stopped: bool = False
    stdout_truncated: bool = False
    stderr_truncated: bool = False
    seconds: float = 0.0
    #: What the names of those files begin with.
    prefix: str = ""


class ProjectWork(Struct, frozen=True, kw_only=True):
    """The recreation of one Compose project."""

    project: str
    updates: list[ImageUpdate]
    has_outside_data: bool
    #: The calls of the functions of ``recreation.sh``, and the containers that they recreate, also in other projects.
    calls: list[list[str]] = field(default_factory=list)
    containers: list[str] = field(default_factory=list)
    #: What an earlier release has recorded in their place: one ``up``, and the ID of each other image that it looks at.
    argv: list[str] = field(default_factory=list)
    pins: dict[str, str] = field(default_factory=dict)


class UpdaterRun(Struct, frozen=True, kw_only=True):
    """The turn of one application's updater; it is recorded just before the updater starts, and again at its end."""

    result: UpdaterResult
    has_ended: bool = False
    was_cancelled: bool = False
    #: Whether the application or a part of it has got another version.
    has_moved: bool = False
    #: Whether it has left something that must be rolled back, even if the guest still answers.
    is_half_done: bool = False
    #: Whether it has ended by its own decision before any change that can be seen.
    is_idle: bool = False
    #: Whether it is a likelier cause of a broken guest than the packages.
    is_lead: bool = False
    packages: list[PackageChange] = field(default_factory=list)


class Fingerprint(Struct, frozen=True, kw_only=True):
    """The settings of a container: a hash of each, and the names of those in which it differs from its image."""

    hashes: dict[str, str]
    own: list[str]


class ContainerState(Struct, frozen=True, kw_only=True):
    """A container just before a recreation."""

    name: str
    is_up: bool
    started: str
    #: By network.
    addresses: dict[str, list[str]]
    #: The containers whose addresses it may have cached, and those whose namespaces it shares.
    uses: list[str]
    owners: list[str]
    #: None unless it is to be recreated.
    settings: Fingerprint | None


class NetworkItem(Struct, frozen=True):
    """An ``address``, a ``route`` or ``forwarding``; a dynamic address is named by its network, as it may change."""

    kind: str
    name: str

    @property
    def is_ipv4(self) -> bool:
        """Return whether it belongs to IPv4."""
        return ":" not in self.name and "IPv6" not in self.name


class Knock(Struct, frozen=True):
    """A TCP port of a guest that has answered its node, if only with a refusal."""

    address: str
    port: int
    is_open: bool

    def __str__(self) -> str:
        """Return its name for messages."""
        return f"{self.address}:{self.port}"


class VmSigns(Struct, frozen=True, kw_only=True):
    """The signs of life of a virtual machine, beside its guest agent: whether it has sent packets, and its ports."""

    has_sent: bool
    knocks: list[Knock]


@dataclass(frozen=True)
class StageFacts:
    """What was seen of a target in one stage."""

    profile_rows: list[str]
    page_rows: list[str]
    watch: Watch | None = None
    changes: list[ServiceChange] | None = None


class JobFacts(Struct, frozen=True, kw_only=True):
    """All facts of a job; those that it has not recorded have their default."""

    # Every job
    #: The SHA-256 of the order with which the job began, and the time of that in UTC.
    seal: str = ""
    began: str = ""
    #: The value of a ``StepEnd``, noted by whichever step knows how the job ends; a later one replaces it.
    end: str = ""
    #: The kind of appliance that the guest has turned out to be before the script.
    appliance: str = ""
    #: The free bytes of the storage to which the update writes; 0 if they are ample, or unknown.
    storage_free: int = 0

    # The guest's state
    #: Its state before the job, and its node; empty for a host, and without Proxmox VE's API.
    state_before: Literal["", "running", "stopped"] = field(name="found", default="")
    node: str = ""
    #: Whether the job may have started it, and so has to stop it again.
    started_guest: bool = field(name="started", default=False)
    #: The state that was requested of HA before that start.
    ha_wanted: str = ""
    #: Whether the job may have cleared its HA flag ``auto-rebalance``, and so has to set it again.
    rebalancing_paused: bool = False
    #: Its pending changes in Proxmox VE, as last read before the patch, the reboot or the rollback.
    pending_changes: list[str] = field(default_factory=list)

    # Protection
    #: The name of the snapshot, recorded before Proxmox VE is asked for it.
    snapshot: str | None = None
    #: Whether a snapshot or backup was requested, and whether its failure may have left the guest locked or frozen.
    protecting: bool = False
    left_busy: bool = False
    #: What was made, or why nothing was; None until that is known.
    protection: Protection | None = None
    #: A sentence on what the protection does not cover.
    protection_remark: str = ""
    removed_snapshots: list[str] = field(name="removed", default_factory=list)
    #: Snapshots with our kind of name that no job of this node has recorded.
    strays: list[str] = field(default_factory=list)
    #: What to do about the lock that the failed removal of a snapshot has left on the guest.
    lock_left: str = ""
    #: What to do for a guest that its failed rollback has left locked.
    way_out: str = ""
    #: The state on bind mounts and shares at its last comparison; None if the guest has none.
    outside_state: OutsideState | None = None
    #: As in ``PatchReport``.
    incoming_backup: str = ""

    # The script
    #: Whether the target was protected and ran; from then on, the post hooks that always run are due.
    ready: bool = False
    #: Whether the script may have started, so that it must not be started again.
    script_begun: bool = False
    script_result: ScriptResult | None = field(name="verdict", default=None)
    #: The new version of each package that it has changed.
    changed_packages: dict[str, str] = field(name="changed", default_factory=dict)
    #: Whether the control plane will order a reboot after this patch.
    reboot_follows: bool = False
    #: Whether it may; after an incomplete patch, that depends on the terms of the rollout.
    reboot_may_follow: bool = False

    # Health
    #: The probes that failed before the change, and so are no reason for a rollback.
    unhealthy_before: list[str] = field(name="ill", default_factory=list)
    #: The probes that could not run before the change, each with the reason; they prove nothing unless they pass.
    unread_before: dict[str, str] = field(default_factory=dict)
    #: Why the health check cannot read the target, or run one of its own checks; empty if it can.
    unreadable: str | None = None
    #: The addresses on which the target listened on port 53 before the change; None if the job has not looked.
    dns_addresses: list[str] | None = None
    #: As in ``PatchReport``.
    connections: list[Connection] | None = None
    as_client: ClientResult | None = None
    regression_check: RegressionCheck | None = None
    service_updates: list[ServiceUpdates] = field(default_factory=list)
    #: A ``Baseline`` as JSON, if the services are watched. Its record is in ``health``, above this module.
    baseline: dict[str, Any] | None = None
    #: The services that ran before the change; only releases up to 0.2 have recorded it, in place of a profile.
    services_before: list[str] | None = field(name="serving", default=None)
    #: The services that start at boot.
    boot_services: list[str] = field(default_factory=list)
    #: Of the last look, and those that went with its losses; see ``health/abilities.py``.
    abilities: dict[str, list[str]] = field(default_factory=dict)
    lost_abilities: dict[str, list[str]] = field(default_factory=dict)
    #: The data that any look has seen the target take from outside.
    intake: list[Intake] | None = None
    #: The rows of the profile and of the fetched pages, the result of the watch and its differences; see :meth:`at`.
    profile_before: list[str] = field(default_factory=list)
    profile_after: list[str] = field(default_factory=list)
    profile_after_rollback: list[str] = field(default_factory=list)
    pages_before: list[str] = field(default_factory=list)
    pages_after: list[str] = field(default_factory=list)
    pages_after_rollback: list[str] = field(default_factory=list)
    watch_after: Watch | None = None
    watch_after_rollback: Watch | None = None
    changes_after: list[ServiceChange] | None = None
    changes_after_rollback: list[ServiceChange] | None = None
    #: What the failing services said, and the packages that may have broken them.
    evidence: list[SavedEvidence] = field(default_factory=list)
    suspects: list[Suspect] = field(default_factory=list)
    #: As in ``PatchReport``.
    port_owners: list[Suspect] = field(default_factory=list)
    #: Why the checks after the change prove nothing, such as a migration of the guest; empty if they count.
    out_of_sight: str = ""
    #: The differences with which the job has ended; None if nothing was compared.
    service_changes: list[ServiceChange] | None = None

    # Rollback
    #: Recorded before a rollback begins, since the probes may pass again when the next supervisor comes.
    rollback_cause: Failure | None = field(name="found_ill", default=None)
    #: The task of Proxmox VE; empty if there is none, or the last has failed.
    rollback_task: str = ""
    #: None if no rollback was tried.
    rolled_back: bool | None = None
    #: The time between snapshot and rollback, whose changes of data are discarded.
    discarded_seconds: int | None = None
    #: The states that the job has kept, oldest first.
    kept_states: list[KeptState] = field(default_factory=list)
    #: Of an ordered rollback: whether the guest ran before it or is to run after it; None until it begins.
    guest_ran: bool | None = field(name="ran", default=None)

    # Downgrades
    #: The updates that an order is to take back, or that the job has taken back by itself.
    downgraded: list[RecentUpdate] = field(default_factory=list)
    #: The updates of images for which an order's ``image_work`` is planned.
    chosen_images: list[RecentUpdate] = field(default_factory=list)
    #: The downgraded updates that an order is to install again.
    restored: list[RecentUpdate] = field(default_factory=list)
    #: Of a step of a search: the look before it, the versions of all recorded packages after it, and which of its
    #: updates are downgraded then, wholly or in part.
    before_step: dict[str, Any] | None = None
    versions_after_step: dict[str, str] | None = None
    still_downgraded: list[RecentUpdate] = field(default_factory=list)
    #: The updates that an order may downgrade, as chosen before its snapshot, and what is known of their data.
    chosen_updates: list[RecentUpdate] = field(default_factory=list)
    data_check: DataCheck | None = None
    #: The packages of recent updates that dpkg has not finished after that step.
    unfinished_after_step: list[str] = field(default_factory=list)
    #: The pins that the target has at the end; None if no pin file was read.
    pins: list[str] | None = None
    #: The failure that has led to the remedies, and their progress.
    breakdown: Breakdown | None = None
    remedies: RemedyState | None = None
    #: How often they have started the script, and the name of the last run that has changed packages.
    downgrade_runs: int = 0
    downgrade_output: str = ""

    # An ordered reboot
    #: What identifies the boot before it; None until that is read.
    boot_marker: str | None = field(name="before", default=None)
    reboot_problem: str = field(name="problem", default="")
    #: Why its next boot was not checked, if it was rebooted nonetheless.
    next_boot_remark: str = ""
    #: Whether the reboot of a node is a trial boot, or else the result that says why it is not.
    trial_armed: bool = False
    trial_skipped: KernelTrial | None = None
    #: Whether the guest was shut down and could not be started.
    left_stopped: bool = field(name="stopped", default=False)
    #: Read before it; None unless the guest is a virtual machine whose guest agent answered.
    vm_signs: VmSigns | None = None

    # Applications
    #: Whether a Docker engine runs; None if that is unknown.
    has_docker: bool | None = None
    #: The tags under which pulled images wait, recorded before each pull.
    waiting_tags: list[str] = field(default_factory=list)
    #: The projects to recreate, and the services whose images stay as they are.
    image_work: list[ProjectWork] = field(default_factory=list)
    images_left: list[ImageUpdate] = field(default_factory=list)
    #: All containers before the recreation.
    containers_before: list[ContainerState] = field(default_factory=list)
    #: Whether the recreation itself has failed or done damage, for which no image is to blame.
    recreation_at_fault: bool = False
    #: How many of those projects were recreated; None until that step has ended.
    projects_done: int | None = None
    #: The images that containers may have got.
    changed_images: list[ImageUpdate] = field(default_factory=list)
    #: The guest's applications after the job; None if they were not listed.
    applications: Applications | None = None

    # Updaters
    updater_runs: list[UpdaterRun] = field(default_factory=list)
    #: The guest's updaters after the job; None if they were not listed.
    updaters: list[Updater] | None = None

    # A release upgrade
    readiness: ReadinessReport | None = None
    #: The checks of the readiness that the order has overridden.
    overridden: list[str] = field(default_factory=list)
    #: The network before the upgrade, None if it could not be read; and what is missing of it afterwards.
    network: list[NetworkItem] | None = None
    network_lost: list[ServiceChange] = field(default_factory=list)
    #: Whether the job has rebooted the guest.
    rebooted: bool = False
    #: The answers of the upgraded guest, under the keys kernel, build, unneeded and obsolete.
    leftovers: dict[str, list[str]] = field(default_factory=dict)
    #: How often it has begun to wait for a repair; the wait that is open, and the failure that has led to it.
    repair_waits: int = 0
    repair_wait: RepairWait | None = None
    repair_cause: Failure | None = None
    #: Whether a person has continued it, and the installation has not been finished since.
    must_resume: bool = False
    #: Read between the last repair and the reboot; None without a repair.
    logs_at_repair: LogEnds | None = None

    # A rehearsal
    #: The version of each package that was downloaded for it; None without a download.
    downloaded: dict[str, str] | None = None
    #: The ID of the clone, and why it could not be removed.
    clone: int = 0
    clone_left: str = ""
    #: The version of each package that the clone has installed.
    rehearsed: dict[str, str] = field(default_factory=dict)
    #: What the clone proves nothing about.
    unproven: list[str] = field(default_factory=list)
    #: Its result, and what broke on the clone.
    rehearsal: Literal["passed", "broken", "none"] = "none"
    clone_failure: str = field(name="broken", default="")
    clone_lost: list[str] = field(default_factory=list)

    @property
    def was_stopped(self) -> bool:
        """Return whether the target is a guest that was stopped before the job."""
        return self.state_before == "stopped"

    @property
    def script_outcome(self) -> Outcome | None:
        """Return the outcome of the script; None if it has not ended."""
        return self.script_result.outcome if self.script_result else None

    def at(self, stage: Stage) -> StageFacts:
        """Return what was seen in a stage; nothing is watched before the change."""
        if stage == "before":
            return StageFacts(self.profile_before, self.pages_before)
        if stage == "after":
            return StageFacts(self.profile_after, self.pages_after, self.watch_after, self.changes_after)
        return StageFacts(
            self.profile_after_rollback,
            self.pages_after_rollback,
            self.watch_after_rollback,
            self.changes_after_rollback,
        )


#: The fields that decide nothing, so that a job can go on without them. Any other one that cannot be read ends it.
ONLY_REPORTED = frozenset(
    {
        "abilities",
        "appliance",
        "applications",
        "as_client",
        "boot_services",
        "clone_failure",
        "connections",
        "discarded_seconds",
        "evidence",
        "images_left",
        "dns_addresses",
        "leftovers",
        "intake",
        "lock_left",
        "logs_at_repair",
        "lost_abilities",
        "next_boot_remark",
        "node",
        "overridden",
        "pending_changes",
        "pins",
        "port_owners",
        "protection_remark",
        "regression_check",
        "service_updates",
        "strays",
        "suspects",
        "unproven",
        "unreadable",
        "updaters",
        "way_out",
    }
)
