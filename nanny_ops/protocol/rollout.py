"""Rollouts: patches and reboots of many targets, ring by ring."""

from dataclasses import asdict, dataclass, field
from typing import Annotated, ClassVar, Literal

from annotated_types import Ge, Le, MaxLen, MinLen

from nanny_ops.protocol.answer import BUILT_ON_USE
from nanny_ops.protocol.condition import Condition
from nanny_ops.protocol.image_name import as_package, short
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.patch_order import DECLARED, UntestedRule
from nanny_ops.protocol.reboot import MAX_TIMEOUT, MIN_TIMEOUT
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.selection import Select, Skipped, Word, Words
from nanny_ops.protocol.updater import as_package as application_name
from nanny_ops.protocol.verdict import TargetVerdict

RebootRule = Literal["never", "if-required", "always"]
Versions = Literal["newest", "tested"]
AfterFailure = Literal["wait", "continue"]
RolloutState = Literal[
    "awaiting_approval",
    "waiting",
    "running",
    "baking",
    "paused",
    "halted",
    "aborting",
    "completed",
    "aborted",
    "expired",
]
RingState = Literal["pending", "running", "baking", "passed", "halted", "skipped", "stopped"]
#: ``missed``: a step could not start. ``skipped``: left out by a user, or because the guest is stopped or gone.
TargetState = Literal["pending", "running", "succeeded", "failed", "missed", "skipped"]
TargetStep = Literal["patch", "reboot", "probe"]
RolloutAction = Literal["pause", "resume", "halt", "abort", "retry", "skip-ring"]
FINAL_STATES = frozenset({"completed", "aborted", "expired"})
#: The states in which nothing more starts without a person.
SETTLED_STATES = FINAL_STATES | {"halted", "paused"}
#: Maximum number of rings and of targets in a rollout.
MAX_RINGS, MAX_TARGETS = 20, 10_000
#: The values of ``PlannedTarget.lacks``. A script declares the last two under the same names.
IMAGES, UPDATERS, RESTART_SERVICES, VERSIONS = "images", "updaters", "restart-services", "versions"
MAX_RECHECK_MINUTES = 8 * 60
#: The usual patterns of the tags that make targets members of one service.
SERVICE_TAGS = ("service-*",)


@dataclass(frozen=True, kw_only=True)
class Ring:
    """A ring takes the targets that no earlier ring has and that match ``names`` or ``tags``, if given.

    With ``percent`` it takes only as many as bring the rollout to that share of all targets.
    """

    name: Annotated[str, MaxLen(64)] = ""
    #: Of the first ring: take those of its targets that have updates and the tag ``canary``; else one that has
    #: updates, if possible without the tag ``prod`` and without HA.
    canary: bool = False
    names: Words = field(default_factory=list)
    tags: Words = field(default_factory=list)
    percent: Annotated[int, Ge(1), Le(100)] | None = None
    concurrency: Annotated[int, Ge(1), Le(200)] = 4
    #: Only begin with ``concurrency``, and take one more target for each that succeeds, up to the limits of node,
    #: storage and cluster. An update that no target has passed still goes to no more than ``concurrency`` at a time.
    widen: bool = False
    #: Time to wait after the last target; the ring's targets must then still run and pass their probes.
    bake_seconds: Annotated[int, Ge(0), Le(30 * 86_400)] = 0
    #: The error budget, as a number and as a share of the ring; the larger one counts.
    max_failures: Annotated[int, Ge(0), Le(MAX_TARGETS)] = 0
    max_failure_percent: Annotated[int, Ge(0), Le(100)] = 0
    #: Outcomes of a patch that count as success beside ``ok`` and ``nothing_to_do``.
    accept: Annotated[list[Word], MaxLen(16)] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class RolloutTerms:
    """What a rollout does, and to which targets. Targets that no ring takes form a last ring."""

    policy: PatchTerms
    reboot: RebootRule = "never"
    select: Select = field(default_factory=Select)
    exclude: Select = field(default_factory=Select)
    #: Select all guests of the team; required if ``select`` is empty.
    all: bool = False
    rings: Annotated[list[Ring], MaxLen(MAX_RINGS)] = field(default_factory=list)
    #: Shell patterns; targets that share a matching tag, or an HA group, are members of one service.
    service_tags: Annotated[list[Word], MaxLen(64)] = field(default_factory=lambda: list(SERVICE_TAGS))
    #: Number of different users who must approve the plan, and hours until the request expires.
    approvers: Annotated[int, Ge(0), Le(2)] = 0
    approval_hours: Annotated[int, Ge(1), Le(720)] = 72
    #: How long a target may wait for its agent, its service or quorum before it counts as missed.
    wait_seconds: Annotated[int, Ge(1), Le(86_400)] = 900
    reboot_timeout_seconds: Annotated[int, Ge(MIN_TIMEOUT), Le(MAX_TIMEOUT)] = 900
    #: With ``tested``, later rings install the versions that the first ring has, for each release and architecture.
    versions: Versions = "newest"
    #: The rules for a tested version that is not offered any more, and for an update that no canary got.
    if_gone: UntestedRule = "skip"
    if_untested: UntestedRule = "install"
    #: Hours since a check first saw a version until it is installed; fixes of exploited vulnerabilities do not wait.
    min_age_hours: Annotated[int, Ge(0), Le(90 * 24)] = 0
    #: With ``continue`` it holds back versions that have broken a target and leaves out targets that need repair, and
    #: the next run of its schedule replaces it if failures have halted it.
    after_failure: AfterFailure = "wait"
    #: Minutes after the last ring until the probe ``services`` looks at each changed target once more; 0 for never.
    recheck_minutes: Annotated[int, Ge(0), Le(MAX_RECHECK_MINUTES)] = 0

    @property
    def compares_services(self) -> bool:
        """Return whether it installs updates, and compares each target with its state before them."""
        return self.policy.mode == "apply" and any(probe.kind == "services" for probe in self.policy.probes)

    @property
    def widens(self) -> bool:
        """Return whether a ring widens; the targets that the last run has missed then go first."""
        return any(ring.widen for ring in self.rings)

    @property
    def continues(self) -> bool:
        """Return whether it installs updates, and works around earlier failures."""
        return self.after_failure == "continue" and self.policy.mode == "apply"

    @property
    def is_unattended(self) -> bool:
        """Return whether no person decides what follows a failure, so that later runs go on by themselves."""
        return self.continues

    def describe_policy(self) -> list[str]:
        """Return the mode, the reboot rule and each option that differs from its default, for people."""
        usual = asdict(PatchTerms(mode=self.policy.mode, optional_safeguards=self.policy.optional_safeguards))
        parts = [self.policy.mode, f"reboot {self.reboot}"]
        for name, value in asdict(self.policy).items():
            if value != usual[name] and (name not in DECLARED or DECLARED[name].matters(vars(self.policy))):
                parts.append(name.replace("_", " ") + ("" if value is True else f" {_describe(value)}"))
        if self.versions == "tested":
            parts.append(f"tested versions (if gone {self.if_gone}, if untested {self.if_untested})")
        if self.continues:
            parts.append("continue after a failure")
        if self.recheck_minutes:
            parts.append(f"recheck after {self.recheck_minutes} min")
        return [*parts, f"minimum age {self.min_age_hours} h"] if self.min_age_hours else parts


@dataclass(frozen=True, kw_only=True)
class RolloutRequest(RolloutTerms):
    """A request to plan or start a rollout; without ``window``, ``until`` and ``careful`` it has no time limit."""

    name: Annotated[str, MaxLen(128)] = ""
    #: ID or name of the window in whose occurrences it runs.
    window: Annotated[str, MaxLen(128)] = ""
    #: Instead of a window: it runs from now until this time, in ISO 8601, and then pauses.
    until: Annotated[str, MaxLen(64)] = ""
    #: Start only if the plan still has this hash, of which 12 digits are enough.
    plan_hash: Annotated[str, MaxLen(64)] = ""
    team_id: Annotated[str, MaxLen(64)] = ""
    #: Whether it only carries the patch of targets that somebody has named. Texts then speak of no rollout, only a
    #: failure is mailed, and it ends where another would halt.
    by_hand: bool = False
    #: With ``by_hand``: what an earlier patch has broken on its targets needs no repair, so schedules patch them again.
    accept_loss: bool = False
    #: ID of a rollout that was a dry run: each target gets only the packages that its dry run has shown, as with the
    #: field of a patch. The options that choose packages and script must be those of the dry run.
    as_shown: Annotated[str, MaxLen(128)] = ""
    #: Short for the mode ``apply`` and ``reboot: if-required``. Such a rollout ends where another would halt or pause
    #: by itself. Without ``window``, ``until``, ``approvers`` and ``by_hand`` it has four hours, plus its bake times.
    careful: bool = False

    @property
    def is_reviewed(self) -> bool:
        """Return whether it is a dry run that a person has started, for which the console has a review page."""
        return self.by_hand and self.policy.mode == "dry-run"

    @property
    def is_unattended(self) -> bool:
        """Leave out the patch of guests that a person has named."""
        return self.continues and not self.by_hand

    @property
    def ends_itself(self) -> bool:
        """Return whether it ends where another rollout would halt or pause, since nobody would resume it."""
        return self.careful or self.by_hand

    @property
    def stands_in_for_schedule(self) -> bool:
        """Return whether cron or a playbook may have started it, so that it needs a time limit."""
        return self.careful and not self.by_hand


@dataclass(frozen=True, kw_only=True)
class PlannedPackage:
    """A package that is to be upgraded; ``security`` is null if its repository does not mark security updates."""

    name: str
    old_version: str
    version: str
    security: bool | None = None


@dataclass(frozen=True, kw_only=True)
class PlannedImage:
    """A service whose image has an update, or may have one: ``digest`` is empty if only a pull will tell."""

    project: str
    service: str
    image: str
    digest: str = ""
    #: Why it is left, such as ``outside_data``; empty if it is updated.
    why: str = ""
    #: The project's data that no snapshot covers.
    outside_data: list[str] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class PlannedApplication:
    """An application that has a newer version, or may have one: ``newest`` is empty if only its updater will tell."""

    name: str
    version: str = ""
    newest: str = ""
    #: Why it is left, such as ``no_snapshot``; empty if its updater runs.
    why: str = ""


@dataclass(frozen=True, kw_only=True)
class PlannedTarget:
    """What a rollout is expected to do to a target."""

    target: str
    name: str
    node: str
    services: list[str]
    #: Null if no dry run has checked the target.
    packages: list[PlannedPackage] | None
    dry_run_at: str | None
    reboot: Literal["yes", "no", "unknown"]
    protection: Literal["none", "snapshot", "backup"]
    #: Why the target may be without protection, and what else may keep it from being patched or rebooted.
    protection_gap: str = ""
    warning: str = ""
    #: Whether it would get a snapshot if its node allowed that in spite of bind mounts.
    needs_bind_snapshots: bool = False
    estimate_seconds: int
    estimate_source: Literal["history", "default"]
    #: The gap by the guest's disks and backups alone, if the plan's hash covers that instead of ``protection_gap``. The
    #: token of jobs is left out: it is unknown whenever an agent starts, which must not cost an approval.
    hashed_gap: str | None = None
    #: Why it was chosen as the canary; else empty.
    canary: str = ""
    #: Pending updates that are left, since their versions are suspected of having broken a target.
    held_back: list[PlannedPackage] = field(default_factory=list)
    #: Suspects that it would install unasked; always empty, since every patch skips them.
    suspects: list[PlannedPackage] = field(default_factory=list)
    #: Why it may fail for a reason that is known already; it is no canary then.
    doubt: str = ""
    #: Whether the only doubt is a failure whose proven cause is held back. That is worth no warning.
    is_cause_held: bool = False
    #: Whether an earlier patch has left it in need of repair.
    needs_repair: bool = False
    #: Whether a regression check has found that something fails since an earlier patch; it is patched all the same.
    has_regression: bool = False
    #: Whether a regression check has found a failure, with or without a known cause.
    has_failure: bool = False
    #: Whether it is left out for its ``doubt``, unless that has ended by its turn.
    is_left_out: bool = False
    #: What its last check has warned of in its updates, such as the new major version of a runtime, and what
    #: follows from ``served_storages``.
    cautions: list[str] = field(default_factory=list)
    #: What the rollout would use, but the target's script or NannyAgent lacks, or the node's policy forbids: images,
    #: restart-services, updaters or versions.
    lacks: list[str] = field(default_factory=list)
    #: With ``update_images``: the services whose images may have updates.
    images: list[PlannedImage] = field(default_factory=list)
    #: With ``run_updaters``: the applications that may have a newer version.
    applications: list[PlannedApplication] = field(default_factory=list)
    #: Whether it is a name server of other machines, and so is patched while no other target is.
    serves_dns: bool = False
    #: The storages of Proxmox VE that it serves; it is then patched alone too, and not rolled back automatically.
    served_storages: list[str] = field(default_factory=list)
    #: The guests whose services it uses, by its connections; within a ring they are patched before it.
    uses: list[str] = field(default_factory=list)
    #: Whether it runs a database, or other guests use it; such a guest is the canary only if no other one can be.
    is_needed_by_others: bool = False
    #: The maintenance windows outside which it is not interrupted, and whether all are closed when the run begins.
    windows: list[str] = field(default_factory=list)
    awaits_window: bool = False
    #: The storages whose limits its patch counts against; one that is not shared as ``NODE/STORAGE``.
    storages: list[str] = field(default_factory=list)
    #: Whether the last run has not got to it, so that it goes first in its ring.
    was_missed: bool = False

    @property
    def goes_alone(self) -> bool:
        """Return whether it is patched while no other target is."""
        return self.serves_dns or bool(self.served_storages)

    @property
    def image_updates(self) -> list[str]:
        """Return the images that are updated if they have an update."""
        return sorted({item.image for item in self.images if not item.why})

    @property
    def application_updates(self) -> list[str]:
        """Return the applications whose updaters run."""
        return sorted(item.name for item in self.applications if not item.why)

    @property
    def may_have_work(self) -> bool:
        """Return whether anything is updated, or may be."""
        return self.packages != [] or bool(self.image_updates or self.application_updates)

    @property
    def has_updates(self) -> bool:
        """Return whether a package, an image or an application is known to be updated."""
        if any(item.newest and not item.why for item in self.applications):
            return True
        return bool(self.packages) or any(item.digest and not item.why for item in self.images)

    def gap_in_hash(self) -> str:
        """Return the gap in protection that an approval is bound to."""
        return self.protection_gap if self.hashed_gap is None else self.hashed_gap


@dataclass(frozen=True, kw_only=True)
class PlannedRing:
    """A ring with its targets; ``error_budget`` is the number of them that may fail."""

    name: str
    concurrency: int
    bake_seconds: int
    error_budget: int
    accept: list[str]
    targets: list[PlannedTarget]
    widen: bool = False


@dataclass(frozen=True, kw_only=True)
class RolloutPlan:
    """A plan; ``hash`` covers terms, window, targets, packages, reboots and protection, but no ages or estimates."""

    __pydantic_config__: ClassVar[dict[str, bool]] = BUILT_ON_USE

    hash: str
    request: RolloutRequest
    rings: list[PlannedRing]
    skipped: list[Skipped]
    #: For the targets that are not done; the end is null if they fit into no known window.
    estimate_seconds: int
    estimated_end: str | None
    #: Values of the selection and of the exclusion that no host or guest has; empty once the rollout has ended.
    unmatched: list[str] = field(default_factory=list)
    #: In a preview with ``careful``: why its targets may not fit into its time, and what to change.
    time_warning: str = ""
    #: In a preview: the pause that would refuse its start.
    refusal: str = ""

    @property
    def targets(self) -> list[PlannedTarget]:
        """Return the targets of all rings."""
        return [target for ring in self.rings for target in ring.targets]

    def has_host(self) -> bool:
        """Return whether a host is among the targets; its reboot would stop its guests."""
        return any(target.target == "host" for target in self.targets)

    def held_suspects(self) -> dict[str, str]:
        """Return the suspected packages, images and applications that it leaves: by name, the name and version."""
        versions: dict[str, str] = {}
        for target in self.targets:
            versions |= {item.name: item.version for item in target.held_back}
            versions |= {as_package(item.image): item.digest for item in target.images if item.why == "suspect"}
            versions |= {application_name(one.name): one.newest for one in target.applications if one.why == "suspect"}
        return {name: f"{name} {short(version)}".strip() for name, version in versions.items()}

    def packages(self) -> dict[PlannedPackage, list[str]]:
        """Return each package change with the names of its targets, security updates first."""
        targets: dict[PlannedPackage, list[str]] = {}
        for target in self.targets:
            for package in target.packages or ():
                targets.setdefault(package, []).append(target.name)
        return dict(sorted(targets.items(), key=lambda item: (not item[0].security, item[0].name)))

    def warnings(self, *, brief: bool = False) -> dict[str, list[str]]:
        """Return each gap in protection or knowledge, and each other warning, with the names of its targets.

        ``brief`` leaves out what only follows from the request: no protection, and no dry run.
        """
        targets: dict[str, list[str]] = {}
        for target in self.targets:
            unknown = target.packages is None and self.request.policy.mode == "apply" and not brief
            gap = "" if brief and self.request.policy.protect == "none" else target.protection_gap
            unseen = "No dry run is known, so all pending updates are installed." if unknown else ""
            doubt = "" if target.is_cause_held else target.doubt
            of_server = target.cautions if target.served_storages and not brief else ()
            for text in filter(None, (gap, *of_server, target.warning, doubt, unseen)):
                targets.setdefault(text, []).append(target.name)
        return targets


@dataclass(frozen=True, kw_only=True)
class PlanApprovalRequest:
    """Approve the plan with this hash, of which 12 digits are enough."""

    plan_hash: Annotated[str, MinLen(12), MaxLen(64)]


@dataclass(frozen=True, kw_only=True)
class PlanApproval:
    """A user's approval of the current plan."""

    user_id: str
    email: str
    at: str


@dataclass(frozen=True, kw_only=True)
class RolloutTarget:
    """A target of a rollout; ``ring`` counts from 0, and ``orders`` has the ID of the last order of each step."""

    ring: int
    target: str
    name: str
    node: str
    state: TargetState
    step: TargetStep
    outcome: str | None
    reason: str
    orders: dict[str, str]
    #: Why it was patched without the snapshot or backup that was asked for.
    unprotected: str = ""
    #: What the target no longer serves although the patch succeeded, as a sentence; otherwise empty.
    lost: str = ""
    #: Whether the target works at present, after this patch or another one.
    condition: Condition | None = None
    #: Whether it needs repair at present, after this patch or another one.
    needs_repair: bool = False
    #: From its patch, its reboot and the later probes.
    verdict: TargetVerdict | None = None
    #: The result for people. Null unless the request had ``records=true``.
    record: ResultRecord | None = None

    @property
    def is_left_broken(self) -> bool:
        """Return whether all its steps have succeeded, but it has lost a function that no rollback brought back."""
        return self.state == "succeeded" and self.verdict is not None and self.verdict.has_lasting_failure


@dataclass(frozen=True, kw_only=True)
class RingStatus:
    """The progress of a ring; ``counts`` has the number of targets by state."""

    name: str
    state: RingState
    size: int
    error_budget: int
    counts: dict[str, int]


@dataclass(frozen=True, kw_only=True)
class Rollout:
    """A rollout; ``status`` and ``outcome`` are those of its order, ``ring`` is the index of the current ring."""

    __pydantic_config__: ClassVar[dict[str, bool]] = BUILT_ON_USE

    id: str
    team_id: str
    name: str
    state: RolloutState
    status: str
    outcome: str | None
    reason: str
    request: RolloutRequest
    schedule_id: str
    ring: int
    rings: list[RingStatus]
    counts: dict[str, int]
    #: What its state allows.
    actions: list[RolloutAction]
    plan_hash: str
    approvals: list[PlanApproval]
    approval_expires_at: str | None
    window_end: str | None
    bake_until: str | None
    created_by: str
    created_at: str
    started_at: str | None
    finished_at: str | None
    #: Targets that were patched without the snapshot or backup that was asked for.
    unprotected: int = 0
    #: Targets that no longer serve something although their patch succeeded.
    lost: int = 0
    #: The names of the targets that it has left broken, also by an earlier patch, and that still need repair.
    to_repair: list[str] = field(default_factory=list)
    #: The number of targets by the level of their verdict, the worst first.
    verdict_counts: dict[str, int] = field(default_factory=dict)
    #: As in its report, and also if a security update is held after a failure. Null until it has ended, halted or
    #: paused, in lists, and in answers to actions.
    needs_attention: bool | None = None


def _describe(value: object) -> str:
    if isinstance(value, dict):
        return "(" + " ".join(f"{key}={_describe(item)}" for key, item in value.items() if item and item != "/") + ")"
    return " ".join(map(_describe, value)) if isinstance(value, list) else str(value)
