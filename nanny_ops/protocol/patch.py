"""Patch orders, their results, and patch scripts."""

from dataclasses import dataclass, field
from typing import Annotated, ClassVar, Literal

from annotated_types import Ge, Le, MaxLen, MinLen

from nanny_ops.protocol.answer import BUILT_ON_USE
from nanny_ops.protocol.application import ImagePlan
from nanny_ops.protocol.condition import Condition
from nanny_ops.protocol.dependency import ClientCheck
from nanny_ops.protocol.downgrade import Downgrade
from nanny_ops.protocol.emergency import Emergency
from nanny_ops.protocol.explanation import Explanation
from nanny_ops.protocol.operation import Claim
from nanny_ops.protocol.package_name import is_for_package_manager
from nanny_ops.protocol.patch_order import Hold, PatchOptions, VersionLimit, option_argv
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.regression import RegressionOrder
from nanny_ops.protocol.release_upgrade import ReleaseUpgrade
from nanny_ops.protocol.remedies import Undo
from nanny_ops.protocol.repair_wait import RepairWait
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.updater import UpdaterPlan
from nanny_ops.protocol.verdict import TargetVerdict

Mode = Literal["dry-run", "apply"]
Identifier = Annotated[str, MinLen(1), MaxLen(128)]
PackageName = Annotated[str, MinLen(1), MaxLen(255)]
PackageNames = Annotated[list[PackageName], MaxLen(1000)]

#: Default and maximum time limit of a script in seconds.
DEFAULT_TIMEOUT = 3600
MAX_TIMEOUT = 86_400
#: Default time in seconds after which an order that was not started expires.
DEFAULT_EXPIRY = 86_400
#: Maximum size of each output stream in bytes; the rest is cut off and marked.
OUTPUT_CAP = 16 * 1024 * 1024
#: The size of a script, and the length of its name.
MAX_SCRIPT, MAX_SCRIPT_NAME = 1024 * 1024, 100


@dataclass(frozen=True, kw_only=True)
class PatchTerms(PatchOptions):
    """The terms of a patch order, without its target."""

    mode: Mode
    script_id: Annotated[str, MaxLen(128)] = ""
    script_args: Annotated[str, MaxLen(4096)] = ""
    exclude: PackageNames = field(default_factory=list)
    only: PackageNames = field(default_factory=list)
    #: Suspects of failed patches to install although they are held, by the names that the list of holds has.
    include_held: PackageNames = field(default_factory=list)
    security_only: bool = False
    #: Install just the updates that close these CVEs; of a selection, only the exposed targets get an order.
    cves: Annotated[list[Annotated[str, MaxLen(64)]], MaxLen(100)] = field(default_factory=list)
    timeout_seconds: Annotated[int, Ge(1), Le(MAX_TIMEOUT)] = DEFAULT_TIMEOUT
    #: UTC in ISO 8601; empty means one day from now.
    expires_at: Annotated[str, MaxLen(64)] = ""
    #: Patch a guest although an admin has excluded it. Of a selection, that is only done for those in ``vmids``.
    ignore_exclusion: bool = False
    #: A reason to go ahead outside the guest's maintenance window.
    emergency: Emergency = ""
    #: Let NannyAgent patch without the snapshot and the health check, which it lacks, instead of refusing its targets.
    #: The control plane sets this unless the request names ``protect`` or ``probes``.
    optional_safeguards: bool = False


@dataclass(frozen=True, kw_only=True)
class PatchRequest(PatchTerms):
    """An order to patch a host or guest."""

    agent_id: Identifier
    lxc_id: Annotated[str, MaxLen(64)] = ""
    vmid: Annotated[str, MaxLen(64)] | int = ""
    #: ID of a dry run of the same target: its packages are upgraded with its script and options, and any deviation is
    #: reported in ``differences``.
    as_shown: Annotated[str, MaxLen(128)] = ""


@dataclass(frozen=True, kw_only=True)
class Difference:
    """A package whose upgrade differs from the dry run; versions are empty if there is none."""

    name: str
    shown: str = ""
    done: str = ""
    #: another_version, not_shown, not_done, or the reason in :class:`RemainingPackage`.
    why: str = ""
    reason: str = ""


@dataclass(frozen=True, kw_only=True)
class PatchRecord(PatchOptions):
    """The order that is sent to the agent."""

    id: str
    agent_id: str
    kind: Literal["patch"] = "patch"
    mode: Mode
    script_id: str
    script_url: str
    #: For a node that allows no own scripts: the name of the script of the agent's package, which is not fetched.
    shipped_script: str = ""
    script_args: str = ""
    lxc_id: str = ""
    vmid: str = ""
    exclude: list[str] = field(default_factory=list)
    only: list[str] = field(default_factory=list)
    security_only: bool = False
    timeout_seconds: int = DEFAULT_TIMEOUT
    expires_at: str = ""
    created_at: str = ""
    status: str = "pending"
    #: ``host``, ``lxc:<vmid>`` or ``qemu:<vmid>``; empty in version 1 of the API, which does not support VMs.
    target: str = ""
    #: Whether a dry run also makes the probes unit, tcp, http and load, and reports them with the stage ``before``.
    dry_run_probes: bool = False
    #: With these: the ID of the target's last patch, with whose state before it the probe ``services`` compares.
    verifies: str = ""
    #: Whether a dry run also finds out if the health check can read the target; see ``unreadable`` of its report.
    tries_health_check: bool = False
    #: Whether a dry run reads the target's connections even without that.
    reads_connections: bool = False
    #: Of a dry run: the check of its guest as the client of a server that is changed.
    client: ClientCheck | None = None
    #: Of a dry run: compares its target with the days before its recent patches.
    regression_check: RegressionOrder | None = None
    #: The rule of the rollout that reboots the target after this patch, and then verifies it.
    reboot: Literal["never", "if-required", "always"] = "never"
    #: Whether that rollout has rolled the guest back already. The job may then downgrade, but never rolls back.
    was_rolled_back: bool = False
    #: The storages that the guest serves. The job waits for backups to them, trusts none there, and does not roll back.
    served_storages: list[str] = field(default_factory=list)
    #: The guest's snapshots and backups that are still needed; the job removes none of them.
    needed_copies: list[str] = field(default_factory=list)
    #: The exceptions from which packages were added to ``exclude``.
    holds: list[Hold] = field(default_factory=list)
    #: The versions to pin on the target, as ``name=version``; other pins go. Null leaves all as they are.
    pins: list[str] | None = None
    #: Asks for the installed packages: the digest of the list that the control plane has, or ``none``.
    known_inventory: str = ""
    #: Packages whose update is a security fix according to advisories.
    fixes: list[str] = field(default_factory=list)
    #: With ``restart_services``: those that an earlier patch broke; they are restarted even if they are not stale.
    restart_also: list[str] = field(default_factory=list)
    limit: VersionLimit | None = None
    #: Upgrades the guest to its next release, by the agent's own script in place of ``script_id``.
    release_upgrade: ReleaseUpgrade | None = None
    #: Takes these recent updates back, and installs nothing; only for an agent with the feature ``downgrade``.
    downgrade: Downgrade | None = None
    #: Downgrades the updates of an earlier patch if they have broken the guest, and installs nothing.
    undo: Undo | None = None
    #: Off unless it is sent: version 1 of the API can neither use the saved packages nor switch them off.
    save_packages: bool = False
    #: Only with this may ``exclude`` have patterns of images.
    images: ImagePlan | None = None
    #: Only with this are the guest's updaters listed, and may ``exclude`` have patterns of applications.
    updaters: UpdaterPlan | None = None


@dataclass(frozen=True, kw_only=True)
class ScriptDigest:
    """The response to ``GET /api/patches/{script_id}/sha256``, in lower-case hex."""

    sha256: str


@dataclass(frozen=True, kw_only=True)
class PackageChange:
    """A package that was changed, or would be by a dry run."""

    name: PackageName
    version: Annotated[str, MaxLen(255)] = ""
    old_version: Annotated[str, MaxLen(255)] = ""
    action: Annotated[str, MaxLen(64)] = "upgrade"
    #: Null if its repository does not mark security updates.
    security: bool | None = None
    repository: Annotated[str, MaxLen(255)] = ""
    #: Bytes to download; null if unknown.
    size: Annotated[int, Ge(0), Le(2**53)] | None = None


@dataclass(frozen=True, kw_only=True)
class ResultMetadata:
    """The ``metadata`` part of uploaded results; ``duration`` in milliseconds."""

    operation_id: Identifier
    success: bool
    duration: Annotated[int, Ge(0), Le(2**53)] = 0
    lxc_id: Annotated[str, MaxLen(64)] = ""
    timestamp: Annotated[str, MaxLen(64)] = ""
    package_list: Annotated[list[PackageChange], MaxLen(50_000)] = field(default_factory=list)
    #: The outcome, and a sentence with the reason.
    outcome: Annotated[str, MaxLen(64)] = ""
    reason: Annotated[str, MaxLen(4096)] = ""
    exit_code: Annotated[int, Ge(-(2**31)), Le(2**31)] | None = None
    started_at: Annotated[str, MaxLen(64)] = ""
    stdout_truncated: bool = False
    stderr_truncated: bool = False
    #: Required to report the result of a started order: the fencing token of its lease, or the claim for that lease.
    lease: Annotated[int, Ge(0), Le(2**31 - 1)] = 0
    claim: Claim = ""
    #: Further details of the run.
    report: PatchReport | None = None
    #: Whether the script may still be running; the target then stays locked until the script's time limit.
    may_run: bool = False
    #: Of a guest in a cluster: its packed state before the patch, for a check on another node. The API never shows it.
    baseline: str = ""


@dataclass(frozen=True, kw_only=True)
class ReplacedResult:
    """A former result of an operation that a late report replaced."""

    status: str
    outcome: str | None
    reason: str
    at: str


@dataclass(frozen=True, kw_only=True)
class PatchOperation(PatchOptions):
    """A patch order with its status and result; ``duration`` in milliseconds.

    Lists of orders have null for ``package_list``; ``package_count`` is its length, null before there is a result.
    """

    __pydantic_config__: ClassVar[dict[str, bool]] = BUILT_ON_USE

    id: str
    agent_id: str
    mode: Mode
    status: str
    outcome: str | None
    reason: str
    #: ``host``, ``lxc:<vmid>`` or ``qemu:<vmid>``.
    target: str
    lxc_id: str
    vmid: str
    #: The id of its guest if that has left the VMID of ``target`` since; else empty.
    former_guest_id: str = ""
    script_id: str
    script_url: str
    script_args: str
    exclude: list[str]
    #: Exceptions that hold packages back; ``exclude`` includes them. For a waiting order these are the current ones,
    #: else those at its start.
    holds: list[Hold] = field(default_factory=list)
    only: list[str]
    security_only: bool
    timeout_seconds: int
    created_by: str
    #: The CVEs that have chosen ``only``.
    cves: list[str] = field(default_factory=list)
    #: Set if it upgrades its guest to the next release.
    release_upgrade: ReleaseUpgrade | None = None
    #: Set if it takes updates back.
    downgrade: Downgrade | None = None
    #: Set while an upgrade has failed, and waits for a person to continue it or to roll it back.
    repair_wait: RepairWait | None = None
    #: ID of the dry run whose packages it upgrades, else empty.
    as_shown: str = ""
    #: Deviations from the dry run; null in lists, before the end, without a dry run, or once that is deleted.
    differences: list[Difference] | None = None
    #: ID of its rollout or other parent; empty for a single order.
    batch_id: str = ""
    created_at: str
    updated_at: str
    expires_at: str
    delivered_at: str | None
    started_at: str | None
    finished_at: str | None
    #: A sentence that says what a waiting order waits for, else empty.
    waiting_for: str = ""
    #: What spoke against a patch when it was placed or began, but has not stopped it, such as a blackout.
    warnings: list[str] = field(default_factory=list)
    #: Time of the last report of the agent that runs it, if it stopped reporting; else null.
    silent_since: str | None = None
    #: Latest time until which its target is locked for other orders; null if it is not locked.
    holds_until: str | None = None
    duration: int | None
    exit_code: int | None
    stdout_truncated: bool
    stderr_truncated: bool
    package_count: int | None
    package_list: list[PackageChange] | None
    history: list[ReplacedResult]
    #: The number of services that got a new container image; ``report.images`` has the details.
    image_count: int = 0
    #: The applications that their updaters gave a new version; ``report.updater_results`` has the details.
    updated_applications: list[str] = field(default_factory=list)
    #: Why it changed its target without the snapshot or backup that it asked for; otherwise empty.
    unprotected: str = ""
    #: What the target no longer serves although the patch succeeded, as a sentence; otherwise empty.
    lost: str = ""
    #: Whether the target works at present, after this patch or another one; null without a result.
    condition: Condition | None = None
    #: How it has left its target; null if unknown.
    verdict: TargetVerdict | None = None
    #: After a patch that broke its target: the suspects if its node has named none, and what happens or can be done
    #: next, as sentences. Empty in lists.
    advice: list[str] = field(default_factory=list)
    #: Sentences on the security updates that its pins still keep out, although they are not confirmed as faulty.
    pinned_fixes: str = ""
    #: A model's opinion on why it was rolled back or broke its clone; after a search on clones, on the patch that had
    #: failed before it. Null in lists, and if no model has answered.
    explanation: Explanation | None = None
    #: When the script's output was deleted because of its age, else null.
    outputs_dropped_at: str | None = None
    #: Whether an order has rebooted its target since, which ends the reboot and the restarts that its report asks for.
    #: False in lists.
    rebooted_since: bool = False
    #: Whether ``advice`` knows more of the cause than the verdict's suspect, as after tries.
    is_suspect_outdated: bool = False
    #: Further details of the run; null in lists and if there are none.
    report: PatchReport | None = None
    #: The result for people. In a rollout it also covers the reboot, the rollback and the repeated patches. Null in
    #: lists, and before the task ends.
    record: ResultRecord | None = None


@dataclass(frozen=True, kw_only=True)
class ScriptVersion:
    """An immutable version of a script, without its content."""

    id: str
    name: str
    description: str
    sha256: str
    #: Whether it is part of nanny-ops.
    shipped: bool
    #: Distributions for which it is the default; empty for scripts that users added.
    families: list[str]
    created_by: str | None
    created_at: str


@dataclass(frozen=True, kw_only=True)
class ScriptUpload:
    """A script to add; its ``#!`` line names the interpreter."""

    name: Annotated[str, MinLen(1), MaxLen(128)]
    content: Annotated[str, MinLen(1), MaxLen(MAX_SCRIPT)]
    description: Annotated[str, MaxLen(1024)] = ""


def script_argv(record: PatchRecord, extra: list[str]) -> list[str]:
    """Return the arguments of a script: ``--dry-run`` first, then options as ``--name=value``, then ``extra``."""
    argv = ["--dry-run"] if record.mode == "dry-run" else []
    if packages := [name for name in record.exclude if is_for_package_manager(name)]:
        argv.append("--exclude=" + ",".join(packages))
    if record.only:
        argv.append("--only=" + ",".join(record.only))
    if record.security_only:
        argv.append("--security-only")
    if record.restart_services:
        argv.append("--restart-services")
        argv += ["--restart-except=" + ",".join(record.restart_except)] if record.restart_except else []
        argv += ["--restart-also=" + ",".join(record.restart_also)] if record.restart_also else []
    if record.known_inventory:
        argv.append(f"--inventory={record.known_inventory}")
    if record.fixes:
        argv.append("--fixes=" + ",".join(record.fixes))
    return argv + option_argv(record) + (record.limit.argv() if record.limit else []) + extra
