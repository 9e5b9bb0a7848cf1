"""The stored requests and results of patches and reboots, as records."""

from dataclasses import dataclass, field
from typing import Any, Literal

from nanny_ops.protocol.application import ImagePlan
from nanny_ops.protocol.dependency import ClientCheck
from nanny_ops.protocol.downgrade import Downgrade
from nanny_ops.protocol.image_name import is_image
from nanny_ops.protocol.kernel_trial import KernelTrial
from nanny_ops.protocol.package_name import namesakes
from nanny_ops.protocol.patch import DEFAULT_TIMEOUT, Mode, ReplacedResult
from nanny_ops.protocol.patch_order import OPTIONS, Hold, PatchOptions, VersionLimit
from nanny_ops.protocol.regression import RegressionOrder
from nanny_ops.protocol.release_upgrade import ReleaseUpgrade
from nanny_ops.protocol.remedies import Undo
from nanny_ops.protocol.repair_wait import RepairDecision, RepairWait
from nanny_ops.protocol.updater import UpdaterPlan, is_application

#: Fields that are stored for every order; its options are stored only if they differ from their defaults.
ALWAYS_STORED = ("mode", "script_args", "exclude", "only", "security_only", "timeout_seconds")


@dataclass(frozen=True)
class SnapshotLimits:
    """How many snapshots a job keeps, and from which age it removes those of earlier patches."""

    count: int
    hours: int


@dataclass(frozen=True, kw_only=True)
class ClientRound:
    """The dry runs that check the clients of one server side by side; the first of them has this record."""

    #: The last order of the server's step when they were placed.
    follows: str
    orders: list[str]
    #: The dry runs that have kept the clients' state; in the round before a change, its own orders.
    baselines: list[str]


@dataclass(frozen=True, kw_only=True)
class PatchSpec(PatchOptions):
    """What a patch was ordered to do."""

    mode: Mode
    script_args: str = ""
    exclude: list[str] = field(default_factory=list)
    only: list[str] = field(default_factory=list)
    security_only: bool = False
    timeout_seconds: int = DEFAULT_TIMEOUT
    holds: list[Hold] = field(default_factory=list)
    #: Packages that it leaves, since their pending versions have broken a target; and those that it was to try anyway.
    held_back: list[Hold] = field(default_factory=list)
    include_held: list[str] = field(default_factory=list)
    #: As in ``PatchRecord``; None where its agent or its script knows no pins.
    pins: list[str] | None = None
    #: The id of the version that came with its agent, where only that may run; the control plane may not have it.
    node_script: str = ""
    #: The script that its request has named; empty if it runs the usual one, and if that is unknown.
    script_id: str = ""
    #: Whether its script is a guess, since it starts a VM whose system is unknown.
    guesses_system: bool = False
    #: As in ``PatchTerms``.
    ignore_exclusion: bool = False
    #: Whether the disks of its guest allow a snapshot, so that ``backup_storage`` is only a fallback.
    expects_snapshot: bool = False
    #: The dry run that it follows.
    as_shown: str = ""
    dry_run_probes: bool = False
    #: As in ``PatchRecord``.
    verifies: str = ""
    tries_health_check: bool = False
    reads_connections: bool = False
    client: ClientCheck | None = None
    regression_check: RegressionOrder | None = None
    reboot: Literal["never", "if-required", "always"] = "never"
    was_rolled_back: bool = False
    served_storages: list[str] = field(default_factory=list)
    #: Whether it is a later look of its rollout at a target that has passed.
    is_recheck: bool = False
    #: That look may restart the services of a lost function if it begins before this Unix time, its window's end.
    remedy_until: int = 0
    client_round: ClientRound | None = None
    #: The CVEs that have chosen its packages.
    cves: list[str] = field(default_factory=list)
    #: As in ``PatchRecord``.
    known_inventory: str = ""
    fixes: list[str] = field(default_factory=list)
    restart_also: list[str] = field(default_factory=list)
    #: Only in stored orders: it has patched a clone, and says nothing about its guest.
    clone_only: bool = False
    #: The packages that wait for the next run, because this run has rolled the guest back; see ``withholding``.
    postponed: list[str] = field(default_factory=list)
    limit: VersionLimit | None = None
    snapshot_limits: SnapshotLimits | None = None
    needed_copies: list[str] = field(default_factory=list)
    downgrade: Downgrade | None = None
    undo: Undo | None = None
    release_upgrade: ReleaseUpgrade | None = None
    #: Of an upgrade: its wait that has no decision yet, the number of its waits so far, and the last decision.
    repair_wait: RepairWait | None = None
    repair_waits: int = 0
    repair_decision: RepairDecision | None = None
    images: ImagePlan | None = None
    #: Why it does not update images although it was asked to.
    images_obstacle: str = ""
    updaters: UpdaterPlan | None = None
    #: Why it runs no updaters although it was asked to.
    updaters_obstacle: str = ""
    #: What its rollout has made the limit of.
    follows_canary: bool = False
    min_age_hours: int = 0
    #: Of a further patch in one run: the first patch of its target.
    follows: str = ""

    @property
    def is_only_regression_check(self) -> bool:
        """Return whether it runs no script."""
        return self.regression_check is not None and self.regression_check.alone

    @property
    def excluded(self) -> list[str]:
        """Return the packages that it excludes: those that a user named, then those that are held."""
        held = dict.fromkeys(hold.name for hold in (*self.holds, *self.held_back))
        names = [*self.exclude, *(name for name in held if name not in self.exclude)]
        # An agent that knows no images or no updaters would pass their patterns to the script.
        if self.images is None:
            names = [name for name in names if not is_image(name)]
        if self.updaters is None:
            names = [name for name in names if not is_application(name)]
        return names

    def for_agent(self) -> dict[str, Any]:
        """Return the fields of :meth:`shown` as its agent gets them."""
        fields = self.shown() | {"exclude": self.excluded_on_node}
        if (limits := self.snapshot_limits) is None:
            return fields
        return fields | {"snapshot_keep": limits.count, "snapshot_max_age_hours": limits.hours}

    @property
    def excluded_on_node(self) -> list[str]:
        """Return the exclusions that its agent gets, which knows applications and images only by their prefixes."""
        names = self.excluded
        others = namesakes([*self.exclude, *(hold.name for hold in self.holds)])  # a suspect has its exact name
        if self.run_updaters:
            names += filter(is_application, others)
        if self.update_images:
            names += filter(is_image, others)
        return names

    @property
    def pins_on_node(self) -> list[str] | None:
        """Return the pins that its agent gets; a rollout makes dry runs of the drafts of patches."""
        return self.pins if self.mode == "apply" and self.release_upgrade is None else None

    def shown(self) -> dict[str, Any]:
        """Return the fields that both its agent and the API get."""
        return {name: getattr(self, name) for name in (*ALWAYS_STORED, *OPTIONS, "holds")} | {"exclude": self.excluded}


@dataclass(frozen=True, kw_only=True)
class UpgradeSpec:
    """The fields of :class:`PatchSpec` that tell an upgrade and its wait; an order of any kind can be read as this."""

    release_upgrade: ReleaseUpgrade | None = None
    repair_wait: RepairWait | None = None


@dataclass(frozen=True, kw_only=True)
class PatchSummary:
    """What is kept of a result with the order; its packages and its report have tables of their own."""

    duration: int | None = None
    exit_code: int | None = None
    stdout_truncated: bool = False
    stderr_truncated: bool = False
    package_count: int | None = None
    #: The number of services that got a new image.
    image_count: int = 0
    #: The applications that got a new version, with their versions.
    updated_applications: list[str] = field(default_factory=list)
    #: Why it ran without the snapshot or backup that it asked for.
    unprotected: str = ""
    #: What the target no longer serves although the patch succeeded, as a sentence; otherwise empty.
    lost: str = ""
    #: The images and applications whose update has failed although the patch succeeded, as a sentence.
    not_updated: str = ""
    history: list[ReplacedResult] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class RebootSpec:
    """What a reboot was ordered to do."""

    reason: str = ""
    timeout_seconds: int
    force: bool = False
    keep_quorum: bool = False
    allow_quorum_loss: bool = False
    #: Whether it is the step of a rollout or node maintenance.
    after_patch: bool = False
    #: Of a guest after its patch: the storages that it serves. It is not rebooted while a backup may write to one.
    served_storages: list[str] = field(default_factory=list)
    #: Whether a node gives a new kernel a trial boot.
    kernel_trial: bool = False
    #: The kernel that a host is expected to start; None if that is unknown.
    kernel: str | None = None
    #: Whether the event ``reboot.overrun`` has been emitted.
    overrun: bool = False


@dataclass(frozen=True, kw_only=True)
class RebootProof:
    """The marks of a target before and after its reboot; for an agent that sends none, the start by its uptime."""

    before: str = ""
    after: str = ""
    #: As in ``RebootResult``.
    end: str = ""
    applied_changes: list[str] = field(default_factory=list)
    trial: KernelTrial | None = None
    #: Microseconds since 1970.
    began_at: int | None = None
