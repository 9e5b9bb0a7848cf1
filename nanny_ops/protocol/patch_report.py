"""Details of a patch job beside its list of changes: skipped packages, steps, protection, probes and hooks."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, fields, replace
from typing import Annotated, Any, Literal

from annotated_types import Ge, Le, MaxLen

from nanny_ops.protocol.application import MAX_SERVICES, Applications, ImageUpdate, OutsideData, Project, Service
from nanny_ops.protocol.dependency import MAX_CLIENTS, MAX_CONNECTIONS, ClientResult, Connection
from nanny_ops.protocol.downgrade import LEFT, MAX_UPDATES, RecentUpdate, ReplacedPackage
from nanny_ops.protocol.installed import InstalledReport, KernelChangelog
from nanny_ops.protocol.kept_state import KeptState, KeptStates
from nanny_ops.protocol.outside_state import OutsideState, why_no_rollback
from nanny_ops.protocol.pins import MAX_PINS
from nanny_ops.protocol.pve.pending_changes import PendingChanges
from nanny_ops.protocol.readiness import Check, ReadinessReport, ServiceTrial
from nanny_ops.protocol.regression import (
    ForeignUpdate,
    LaterChange,
    Regression,
    RegressionCheck,
    ServiceUpdates,
    SuspectedUpdate,
    Tally,
)
from nanny_ops.protocol.rehearsal import Rehearsal
from nanny_ops.protocol.release_upgrade import ReleaseReport
from nanny_ops.protocol.remedies import DataCheck, Remedies
from nanny_ops.protocol.text.plural import first_of
from nanny_ops.protocol.updater import MAX_UPDATERS, TROUBLE, Updater, UpdaterResult, VersionFile

Word = Annotated[str, MaxLen(64)]
Name = Annotated[str, MaxLen(255)]
Path = Annotated[str, MaxLen(4096)]
Sentence = Annotated[str, MaxLen(4096)]
Milliseconds = Annotated[int, Ge(0), Le(2**53)]

#: Maximum number of entries in the lists of a report.
MAX_LEFT, MAX_PATHS, MAX_STEPS, MAX_EVIDENCE = 10_000, 1_000, 256, 16
#: When dpkg has stopped: the kind of evidence that a failed package has printed, which is also why it is a suspect; and
#: the kind that has a sentence for each service that fails then.
INSTALLATION, SERVICE_LIST = "installation", "service_list"

#: Losses that show only at the next start.
LATENT = frozenset({"disabled", "cannot_start"})

#: State of a target after the job; ``unknown`` if it could not be read.
LeftIn = Literal["", "running", "stopped", "frozen", "gone", "unknown"]
#: Packages that are named as keeping another one back.
MAX_OBSTACLES = 5
#: Addresses of a name server that are reported.
MAX_DNS_ADDRESSES = 32
#: By the name of a service, port, page or check: words such as ``up``, which are only compared with each other.
Abilities = dict[Name, Annotated[list[Name], MaxLen(MAX_STEPS)]]


@dataclass(frozen=True, kw_only=True)
class RemainingPackage:
    """A package that has a newer version but was not upgraded."""

    name: Name
    old_version: Name = ""
    version: Name = ""
    #: held, pinned, kept_back, phased, excluded, exception, conffile, not_selected, not_security, security_unknown,
    #: not_fetched, failed, not_upgradable, untested, tested_gone, newer_than_tested, too_new, node, unprotected or
    #: downgraded.
    why: Word = ""
    #: The reason of an exception, or what keeps it back; added by the control plane.
    reason: Sentence = ""
    #: Whether it is a security update; null if that is unknown.
    security: bool | None = None
    #: Of a security update that apt's preferences keep away: the file, or the name of the setting.
    pinned_by: Name = ""
    #: Of one that apt keeps back: the packages whose updates it needs but does not get, and those it would remove.
    needs: Annotated[list[Name], MaxLen(MAX_OBSTACLES)] = field(default_factory=list)
    removes: Annotated[list[Name], MaxLen(MAX_OBSTACLES)] = field(default_factory=list)

    @property
    def needs_only_removal(self) -> bool:
        """Return whether a patch that may remove packages could install it."""
        return bool(self.removes) and not self.needs


#: The values of ``RemainingPackage.why`` for a hold or pin that somebody else has set in the package manager.
BY_PACKAGE_MANAGER = ("held", "pinned")
#: The codes of a :class:`Caution` that the verdict has as reasons.
REPOSITORY_MISSING, LEFT_FOR_NODE = "repository_missing", "left_for_node"
#: Likewise, for a source of another release of the distribution or Ceph; nothing is installed from that source.
OTHER_RELEASE = "other_release"
#: The codes for faults in a target's sources, the most serious first. Updates may exist that the script cannot find.
SOURCE_FAULTS = (OTHER_RELEASE, REPOSITORY_MISSING)
#: The code for a release that would remove a package; ``--only`` with the caution's package stands for all of it.
REPLACEMENT_LEFT = "replacement_left"
#: The code for what the next boot would lack; after a dry run, what it would lack after the patch.
NEXT_BOOT = "next_boot"
#: The code for a pin that keeps the newest installed kernel from starting.
KERNEL_PINNED = "kernel_pinned"
#: The code for packages that a full upgrade would remove because of our apt pins; only a dry run reports it.
PIN_REMOVES = "pin_removes"
#: The code for files that were changed on the target, and that an update replaces.
OVERWRITTEN = "overwritten"
#: The code for packages whose previous versions are not saved; after a dry run, for those that would not be.
NOT_SAVED = "not_saved"
#: The codes for another program that installs updates, and for software whose updates no script checks.
AUTOMATIC_UPDATES, NOT_CHECKED = "automatic_updates", "not_checked"
#: The code for a hook of ``apt-get update`` that has failed; a dry run starts no such hook.
REFRESH_HOOK = "refresh_hook"
#: The code for services that had failed before the patch of a target with automatic updates.
ALREADY_FAILED = "already_failed"


@dataclass(frozen=True, kw_only=True)
class Caution:
    """A warning of the script about the target's repositories or its plan; the report's ``notes`` have its text too."""

    #: repository_missing; left_for_node (packages are kept back, since they would not work on the node); node_mismatch
    #: (they may not); driver_update (a node's driver, which containers must match); major_version; overwritten;
    #: next_boot; kernel_pinned; not_saved; replacement_left; release_blocked; old_kernels; automatic_updates;
    #: not_checked; already_failed; refresh_hook; pin_removes; or other_release (a source of another release, which is
    #: not used).
    code: Word
    #: What it is about, such as ``Proxmox VE``, ``Node.js 22`` or some files.
    subject: Name = ""
    #: The package, if it is about a single one.
    package: Name = ""
    #: What was found, and what to do.
    text: Sentence = ""


#: The reasons to leave an image or an application that are failures, as opposed to rules or choices.
_FAILED_IMAGE = frozenset({"no_room", "not_pulled", "failed", "not_reached", "not_kept", "damaged"})
_FAILED_UPDATER = TROUBLE - {"no_snapshot", "unfit"}
#: The reasons for which a limit of versions leaves a package.
LEFT_BY_LIMIT = ("tested_gone", "untested", "newer_than_tested", "too_new")
#: Why an order that restarts services has left one, in words.
WHY_NOT_RESTARTED = {
    "protected": "never restarted by nanny-ops",
    "excepted": "excepted in the options of the task",
    "job": "a job or backup may be in progress",
    "needrestart": "excepted in the configuration of needrestart",
    "no_service": "not a service",
    "reboot": "waiting for the reboot",
    "failed": "did not start again",
    "still_stale": "old processes outlived the restart",
}


@dataclass(frozen=True, kw_only=True)
class StaleService:
    """Processes that use replaced files: a service, a program, ``init``, or ``qemu:<vmid>`` for the process of a VM."""

    name: Name
    #: The packages of those files, as far as they are known.
    packages: Annotated[list[Name], MaxLen(MAX_PATHS)] = field(default_factory=list)
    #: A key of :data:`WHY_NOT_RESTARTED`; empty if no restart was ordered, or if a dry run would restart it.
    why: Word = ""

    def describe(self) -> str:
        """Return its name, with the reason why it was left."""
        name = f"QEMU of VM {self.name[5:]}" if self.name.startswith("qemu:") else self.name
        return f"{name} ({WHY_NOT_RESTARTED.get(self.why, self.why)})" if self.why else name


@dataclass(frozen=True, kw_only=True)
class LockHolder:
    """The process that held the package manager's lock when the script gave up; it was not stopped."""

    pid: Annotated[int, Ge(0), Le(2**31 - 1)] = 0
    name: Name = ""


@dataclass(frozen=True, kw_only=True)
class Interrupted:
    """An interrupted transaction of the package manager; ``repaired`` is true if this job repaired it."""

    what: Sentence = ""
    repaired: bool = False


@dataclass(frozen=True, kw_only=True)
class Step:
    """A step of a job; ``outcome`` is ok, skipped, failed, cancelled or unknown (interrupted), times are UTC."""

    name: Word
    outcome: Word = "ok"
    reason: Sentence = ""
    started_at: Word = ""
    duration_ms: Milliseconds = 0


@dataclass(frozen=True, kw_only=True)
class ProbeResult:
    """The result of a probe; ``healthy`` is null if it is unknown."""

    name: Name
    #: before, after or after_rollback.
    stage: Word = "after"
    healthy: bool | None = None
    reason: Sentence = ""


@dataclass(frozen=True, kw_only=True)
class ServiceChange:
    """A difference between what a target served before a patch and what it serves after it."""

    #: service, timer, port, socket, cluster, page, answer (in a protocol), check (of the admin), address, route,
    #: resolver, server (that it uses) or client (that uses it); after a release upgrade also forwarding.
    kind: Word
    #: Such as ``nginx.service`` or ``tcp/443``.
    name: Name
    #: gone, failed, crashing, loopback, disabled (at boot), cannot_start (again), replaced (by another version),
    #: stopped (by a signal), unaccepted (its connections), deserted (by its clients), unsteady (it fails now and
    #: then), changed, new, or unknown (still starting, not checked, or too many to compare).
    how: Word = ""
    #: Whether the target no longer serves something that it did, or will not after its next start.
    lost: bool = False
    text: Sentence = ""

    @property
    def is_lost_now(self) -> bool:
        """Return whether it is lost already, and not only after its next start."""
        return self.lost and self.how not in LATENT


@dataclass(frozen=True, kw_only=True)
class Watch:
    """How the probe ``services`` has judged a target over time, against its state before the patch."""

    #: healthy; broken (firm evidence, which rolls back); degraded (weaker evidence, or it would not start again); or
    #: unknown (it could not be read, or was still starting at the time limit).
    result: Word = "unknown"
    reason: Sentence = ""
    seconds: Annotated[int, Ge(0), Le(2**31 - 1)] = 0
    #: What was lost before a rollback or a downgrade; ``service_changes`` then compares the restored target.
    lost: Annotated[list[ServiceChange], MaxLen(MAX_STEPS)] = field(default_factory=list)
    #: Jobs that were still in progress at its end, and that the reboot after the patch would cut off.
    jobs: Annotated[list[Name], MaxLen(MAX_STEPS)] = field(default_factory=list)
    #: The services that were asked, such as ``redis-server.service (Redis)``, and the admin's checks;
    #: then the services that were only seen running. Both are empty if unknown.
    asked: Annotated[list[Name], MaxLen(MAX_STEPS)] = field(default_factory=list)
    only_running: Annotated[list[Name], MaxLen(MAX_STEPS)] = field(default_factory=list)
    #: Those of ``only_running`` that the target seems to be for, as opposed to the daemons of any system.
    unasked_applications: Annotated[list[Name], MaxLen(MAX_STEPS)] = field(default_factory=list)
    #: The services that it has restarted, since a function was lost.
    restarted: Annotated[list[Name], MaxLen(MAX_STEPS)] = field(default_factory=list)
    #: The services whose main process changed without a reboot, whoever restarted them.
    new_processes: Annotated[list[Name], MaxLen(MAX_STEPS)] = field(default_factory=list)

    def facts(self) -> dict[str, str]:
        """Return what it has proven, for a list of fields."""
        return {
            "asked": ", ".join(self.asked),
            "only seen running": ", ".join(self.only_running),
            "application not asked": ", ".join(self.unasked_applications),
        }


@dataclass(frozen=True, kw_only=True)
class Intake:
    """A way on which a guest takes data from other machines, which a rollback would discard."""

    #: mail, database, files, messages or web (requests that write).
    kind: Word
    #: The port or the service, such as ``tcp/25``.
    name: Name = ""


@dataclass(frozen=True, kw_only=True)
class SavedEvidence:
    """What a failing service or page said, saved before the rollback destroyed it."""

    #: Such as ``nginx.service``.
    subject: Name
    #: log, status, config_test, page, answer, installation or service_list.
    kind: Word = ""
    text: Annotated[str, MaxLen(8192)] = ""
    #: The line of ``text`` that most likely shows the cause; empty if none does.
    line: Annotated[str, MaxLen(512)] = ""

    def lines(self) -> list[str]:
        """Return the lines of its text; a control plane before 0.4.0 stored U+FFFD for each line break."""
        return self.text.split("\n" if "\n" in self.text else "\N{REPLACEMENT CHARACTER}") if self.text else []


@dataclass(frozen=True, kw_only=True)
class Suspect:
    """A package of a patch that may have broken its target."""

    name: Name
    version: Name = ""
    #: named (the error names its file or module), unit (it owns the failing unit or its program), logged (the stack
    #: trace names its file), configuration (it has changed a file that the service reads), script (its installation
    #: restarts the service), runtime (it belongs to the service's language), library (the service loads or needs it),
    #: network (it sets up the network, which is lost), port (it serves a port that clients use),
    #: neighbour (it belongs to another service of the target), installation (dpkg could not install it), and for an
    #: application updater (its updater has changed it) or updater_ran (that has ended with the same version).
    #: After a downgrade that has ended the failure, it is downgraded.
    why: Word = ""


@dataclass(frozen=True, kw_only=True)
class HookResult:
    """The result of a hook; ``outcome`` as for a step."""

    stage: Literal["pre", "post"]
    script_id: Annotated[str, MaxLen(128)] = ""
    outcome: Word = "ok"
    exit_code: Annotated[int, Ge(-(2**31)), Le(2**31)] | None = None
    reason: Sentence = ""
    #: The end of its output.
    tail: Annotated[str, MaxLen(8192)] = ""


@dataclass(frozen=True, kw_only=True)
class Protection:
    """The snapshot or backup that protects a target, or the reason why there is none.

    With the kind ``none`` a name means that a snapshot was requested, but it is unknown whether it was created.
    """

    kind: Literal["none", "snapshot", "backup"] = "none"
    name: Path = ""
    #: Whether this job created it; false for an existing backup.
    ours: bool = False
    #: Storage of a backup.
    storage: Name = ""
    #: The task that created it or failed to.
    upid: Name = ""
    #: Creation time in UTC.
    made_at: Word = ""
    why_not: Sentence = ""
    #: Whether it still existed after the job.
    kept: bool = True
    #: Whether it was removed later; set by the control plane.
    removed_since: bool = False
    #: Of a backup: the line of shell that restores it on the node, and what that destroys.
    restore_command: Sentence = ""
    restore_losses: Sentence = ""


@dataclass(frozen=True, kw_only=True)
class System:
    """The operating system from os-release: ``debian``, ``12``, ``Debian GNU/Linux 12``."""

    id: Name = ""
    version: Name = ""
    name: Name = ""
    #: The last day of support, ISO 8601; empty if unknown.
    support_end: Word = ""


@dataclass(frozen=True, kw_only=True)
class PatchReport:
    """The details of a patch job; unknown fields are empty or null."""

    left: Annotated[list[RemainingPackage], MaxLen(MAX_LEFT)] = field(default_factory=list)
    #: New configuration files saved beside changed ones: ``*.dpkg-dist``, ``*.rpmnew``, ``*.apk-new``, ``*.pacnew``.
    conffiles: Annotated[list[Path], MaxLen(MAX_PATHS)] = field(default_factory=list)
    lock: LockHolder | None = None
    interrupted: Interrupted | None = None
    not_refreshed: Annotated[list[Path], MaxLen(MAX_PATHS)] = field(default_factory=list)
    reboot_required: bool | None = None
    reboot_why: Annotated[list[Name], MaxLen(MAX_PATHS)] = field(default_factory=list)
    services: Annotated[list[Name], MaxLen(MAX_PATHS)] = field(default_factory=list)
    #: The same with details, and with ``init``; then the services that this job has restarted.
    stale: Annotated[list[StaleService], MaxLen(MAX_PATHS)] = field(default_factory=list)
    restarted: Annotated[list[Name], MaxLen(MAX_PATHS)] = field(default_factory=list)
    #: The enabled services that the probe ``services`` has found running before the change.
    boot_services: Annotated[list[Name], MaxLen(MAX_PATHS)] = field(default_factory=list)
    #: What each service, port, page and check was able to do when ``services`` last looked; empty if unknown.
    abilities: Annotated[Abilities, MaxLen(MAX_PATHS)] = field(default_factory=dict)
    #: The abilities that went with each loss. A later report that has them again shows the repair.
    lost_abilities: Annotated[Abilities, MaxLen(MAX_PATHS)] = field(default_factory=dict)
    #: How services, listening sockets, database clusters and probed pages differ from before; null if not compared.
    service_changes: Annotated[list[ServiceChange], MaxLen(MAX_STEPS)] | None = None
    #: Null without the probe ``services``, and from agents without the feature ``watch``.
    watch: Watch | None = None
    #: Why the health check could not read the target; empty if it could, and null if the job has not tried.
    unreadable: Sentence | None = None
    #: The addresses beside loopback on which the target listened on port 53 before the job; null if it has not looked.
    dns_addresses: Annotated[list[Word], MaxLen(MAX_DNS_ADDRESSES)] | None = None
    #: Its connections with other machines during the job; null if it has not looked.
    connections: Annotated[list[Connection], MaxLen(MAX_CONNECTIONS)] | None = None
    #: Of a dry run with ``client``: its result.
    as_client: ClientResult | None = None
    #: How the guests that use the target have worked after this job; added by the control plane.
    clients: Annotated[list[ClientResult], MaxLen(MAX_CLIENTS)] = field(default_factory=list)
    #: After a bad result of the probes: what the failing services said, and the likeliest packages first.
    evidence: Annotated[list[SavedEvidence], MaxLen(MAX_EVIDENCE)] = field(default_factory=list)
    suspects: Annotated[list[Suspect], MaxLen(MAX_STEPS)] = field(default_factory=list)
    #: With ``undo_losses``: the updates behind the ports that others use, which are the suspects if a client breaks.
    port_owners: Annotated[list[Suspect], MaxLen(MAX_STEPS)] = field(default_factory=list)
    #: Of a dry run with ``regression_check``: its result. A patch with nothing to do names itself if it is observed.
    regression_check: RegressionCheck | None = None
    #: Of a patch with a health check: the services and jobs that use its updates.
    service_updates: Annotated[list[ServiceUpdates], MaxLen(MAX_STEPS)] = field(default_factory=list)
    #: Packages that it was to install in a version that no canary got.
    untested: Annotated[list[Name], MaxLen(MAX_PATHS)] = field(default_factory=list)
    installed: InstalledReport | None = None
    #: The updates of the last 14 days that are still installed, by the node's record; null if the job has not looked.
    recent_updates: Annotated[list[RecentUpdate], MaxLen(MAX_UPDATES)] | None = None
    #: The updates that this job has taken back: on order, or as a remedy, the suspected updates first.
    downgraded: Annotated[list[RecentUpdate], MaxLen(MAX_UPDATES)] = field(default_factory=list)
    #: What the job has done about a broken guest; null if it had no need.
    remedies: Remedies | None = None
    #: Of a requested downgrade or a step of a search in a guest; ``remedies`` has the same for an automatic downgrade.
    data_check: DataCheck | None = None
    #: The versions that are pinned on the target, as ``name=version``; null if none was read.
    pins: Annotated[list[Name], MaxLen(MAX_PINS)] | None = None
    #: The names and patterns of the admin's holds in the pin file, each with whether apt obeys it.
    pinned_holds: Annotated[dict[Name, bool], MaxLen(MAX_PINS)] = field(default_factory=dict)
    #: What Docker runs in the guest after the job; null if the job has not looked.
    applications: Applications | None = None
    #: With ``update_images``: what happened to the image of each service.
    images: Annotated[list[ImageUpdate], MaxLen(MAX_SERVICES)] = field(default_factory=list)
    #: The updated projects that have data outside the snapshot; nothing rolls such a guest back by itself.
    outside_data: Annotated[list[Name], MaxLen(MAX_SERVICES)] = field(default_factory=list)
    #: The state on bind mounts and shares, as of the end of the job or its rollback; null if none was found.
    outside_state: OutsideState | None = None
    #: The storages that the guest serves, as in its order; nothing rolls such a guest back by itself.
    served_storages: Annotated[list[Name], MaxLen(1024)] = field(default_factory=list)
    #: Why a reboot at the end of the job might have cut off a backup to one of them; else empty.
    incoming_backup: Annotated[str, MaxLen(4096)] = ""
    #: The applications of the guest that have an updater, after the job; null if the job has not looked.
    updaters: Annotated[list[Updater], MaxLen(MAX_UPDATERS)] | None = None
    #: With ``run_updaters``: what happened to each of them.
    updater_results: Annotated[list[UpdaterResult], MaxLen(MAX_UPDATERS)] = field(default_factory=list)
    kernel_running: Name = ""
    kernel_newest: Name = ""
    #: The newest installed kernel; under a pin, ``kernel_newest`` is the pinned kernel instead. Only apt reports it.
    kernel_installed: Name = ""
    system: System | None = None
    #: The kind of appliance that the target has turned out to be, such as ``truenas``; nothing is installed there.
    appliance: Word = ""
    #: The guest's pending changes in Proxmox VE, and those that its rollout's reboot has applied since.
    pending_changes: PendingChanges = field(default_factory=list)
    applied_changes: PendingChanges = field(default_factory=list)
    #: Null for an ordinary patch.
    release_upgrade: ReleaseReport | None = None
    steps: Annotated[list[Step], MaxLen(MAX_STEPS)] = field(default_factory=list)
    probes: Annotated[list[ProbeResult], MaxLen(MAX_STEPS)] = field(default_factory=list)
    hooks: Annotated[list[HookResult], MaxLen(MAX_STEPS)] = field(default_factory=list)
    protection: Protection | None = None
    #: Whether the target was rolled back; null if that was not necessary.
    rolled_back: bool | None = None
    #: Seconds from the snapshot to the rollback; what the guest wrote in that time is only in the kept state.
    discarded_seconds: Annotated[int, Ge(0), Le(2**31 - 1)] | None = None
    #: The states that were kept before a downgrade or the rollback, oldest first.
    kept_states: KeptStates = field(default_factory=list)
    #: The data that the guest was seen to take from outside around its patch; null if the job has not looked.
    intake: Annotated[list[Intake], MaxLen(MAX_STEPS)] | None = None
    #: With ``rehearse``; ``evidence`` and ``suspects`` are those of the clone if that broke.
    rehearsal: Rehearsal | None = None
    #: How the job has ended, as a value of ``StepEnd``; empty if its outcome says all.
    end: Word = ""
    #: With the end ``locked``: the name of the guest's lock; empty if only a task keeps it busy.
    guest_lock: Word = ""
    #: State of the target before and after the job.
    found: LeftIn = ""
    left_in: LeftIn = ""
    #: Snapshots with a nanny-ops name but without a record; they are never removed.
    strays: Annotated[list[Name], MaxLen(MAX_PATHS)] = field(default_factory=list)
    #: What to do about a lock that the failed removal of a snapshot has left on the guest; empty without one.
    lock_left: Annotated[str, MaxLen(4096)] = ""
    #: The part of the reason that says what to do for a guest that a failed rollback has left locked.
    way_out: Annotated[str, MaxLen(4096)] = ""
    #: nanny-ops snapshots that this job removed, its own and old ones, and backups that made room for its own.
    removed: Annotated[list[Name], MaxLen(MAX_PATHS)] = field(default_factory=list)
    cautions: Annotated[list[Caution], MaxLen(MAX_STEPS)] = field(default_factory=list)
    #: Further notes, such as warnings of the script.
    notes: Annotated[list[Sentence], MaxLen(MAX_STEPS)] = field(default_factory=list)

    @property
    def leaves_half_installed(self) -> bool:
        """Return whether the package manager still has an unfinished transaction after this job."""
        return self.interrupted is not None and not self.interrupted.repaired

    def losses(self) -> list[ServiceChange]:
        """Return what the change has cost the target, also if a rollback has brought it back."""
        changes = [*(self.watch.lost if self.watch else ()), *(self.service_changes or ())]
        return [change for change in changes if change.lost]

    def failed_updates(self) -> list[str]:
        """Return the images and applications whose update was tried and has failed; a patch succeeds nonetheless."""
        images = [item.image for item in self.images if item.why in _FAILED_IMAGE]
        applications = [item.name for item in self.updater_results if item.why in _FAILED_UPDATER]
        return list(dict.fromkeys([*images, *applications]))

    def describe_failed_updates(self) -> str:
        """Return a clause on those; empty without any. A tag that could not be pulled may have had no update."""
        unknown = {item.image for item in self.images if item.why in ("not_pulled", "no_room") and not item.digest}
        clauses = []
        if failed := [name for name in self.failed_updates() if name not in unknown]:
            clauses.append(f"the update of {first_of(failed, 5)} failed")
        if unknown:
            clauses.append(f"the check for an update of {first_of(sorted(unknown), 5)} failed")
        return ", and ".join(clauses)

    def repaired(self) -> list[str]:
        """Return the unfinished work of the package manager that the job has repaired, unless that was undone."""
        if self.interrupted is None or not self.interrupted.repaired or self.rolled_back:
            return []
        return [self.interrupted.what]

    def untested_installed(self) -> list[str]:
        """Return the packages that were installed in a version that no canary tested."""
        left = {item.name for item in self.left if item.why != "pinned"}  # a pin blocks only a still newer version
        return [name for name in self.untested if name not in left]

    def cautions_of(self, code: str) -> list[Caution]:
        """Return the script's warnings with a code."""
        return [caution for caution in self.cautions if caution.code == code]

    def caution_text(self, *codes: str) -> str:
        """Return the texts of the warnings with these codes as one text; empty if there are none."""
        return " ".join(caution.text for code in codes for caution in self.cautions_of(code))

    def source_fault(self) -> str:
        """Return the code of the most serious fault in the target's sources; empty if there is none."""
        return next((code for code in SOURCE_FAULTS if self.cautions_of(code)), "")

    def failed_packages(self) -> list[Suspect]:
        """Return the suspects that dpkg could not install."""
        return [suspect for suspect in self.suspects if suspect.why == INSTALLATION]

    def mended_by(self) -> list[Suspect]:
        """Return the suspects that the job has downgraded by itself, which has ended the failure."""
        return [suspect for suspect in self.suspects if suspect.why == LEFT]

    @property
    def suspected_changes(self) -> list[str]:
        """Return the applied changes if the guest was well until its reboot; they are suspected before any package."""
        return [] if self.losses() or self.failed_packages() else self.applied_changes

    def why_no_rollback(self) -> str:
        """Return why data outside the snapshot, or of other guests, forbids an unattended rollback; else empty."""
        return why_no_rollback(self.outside_data, self.outside_state, self.served_storages)

    def snapshot_name(self) -> str | None:
        """Return the snapshot from before this job; empty if it has none any more, and None if it does not say."""
        if (shield := self.protection) is None:
            return None
        return shield.name if shield.kind == "snapshot" and shield.kept and not shield.removed_since else ""

    def to_restart(self) -> list[str]:
        """Return the services that still use replaced files, each with the reason why this job has left it."""
        return [service.describe() for service in self.stale if service.name != "init"] or self.services

    def changed_services(self, *, lost: bool) -> list[str]:
        """Return the texts of the losses, or those of the other differences."""
        return [change.text for change in self.service_changes or () if change.lost is lost]


#: Types of the entries in a report's lists, and of its other fields.
LISTED = {
    "left": RemainingPackage,
    "steps": Step,
    "probes": ProbeResult,
    "hooks": HookResult,
    "stale": StaleService,
    "evidence": SavedEvidence,
    "suspects": Suspect,
    "port_owners": Suspect,
    "service_updates": ServiceUpdates,
    "cautions": Caution,
    "clients": ClientResult,
    "images": ImageUpdate,
    "updater_results": UpdaterResult,
    "service_changes": ServiceChange,
    "intake": Intake,
    "kept_states": KeptState,
    "connections": Connection,
}
SINGLE = {
    "watch": Watch,
    "lock": LockHolder,
    "as_client": ClientResult,
    "interrupted": Interrupted,
    "system": System,
    "protection": Protection,
    "outside_state": OutsideState,
    "installed": InstalledReport,
    "rehearsal": Rehearsal,
    "remedies": Remedies,
    "data_check": DataCheck,
}


def restored(values: Mapping[str, Any]) -> PatchReport:
    """Convert the JSON of a report back to a report; unknown keys are ignored."""
    report = _known(PatchReport, values)
    for name, kind in LISTED.items():
        if report.get(name):
            report[name] = [kind(**_known(kind, item)) for item in report[name]]
    for name, single in SINGLE.items():
        report[name] = None if report.get(name) is None else single(**_known(single, report[name]))
    if report["watch"] is not None:
        lost = [ServiceChange(**_known(ServiceChange, item)) for item in values["watch"].get("lost", ())]
        report["watch"] = replace(report["watch"], lost=lost)
    if report["installed"] is not None:
        kernels = [KernelChangelog(**_known(KernelChangelog, item)) for item in values["installed"].get("kernels", ())]
        report["installed"] = replace(report["installed"], kernels=kernels)
    if (applications := report.get("applications")) is not None:
        report["applications"] = restored_applications(applications)
    if (updaters := report.get("updaters")) is not None:
        report["updaters"] = [_restored_updater(item) for item in updaters]
    for name in filter(report.get, ("recent_updates", "downgraded")):
        report[name] = [_restored_update(item) for item in report[name]]
    if (upgrade := report.get("release_upgrade")) is not None:
        report["release_upgrade"] = _restored_upgrade(upgrade)
    report["regression_check"] = _restored_check(report.get("regression_check"))
    return PatchReport(**report)


def _restored_check(values: Mapping[str, Any] | None) -> RegressionCheck | None:
    if values is None:
        return None
    regressions = [restored_regression(item) for item in values.get("regressions", ())]
    return RegressionCheck(**_known(RegressionCheck, values) | {"regressions": regressions})


def restored_regression(values: Mapping[str, Any]) -> Regression:
    """Convert the JSON of a regression back; unknown keys are ignored."""
    found = _known(Regression, values)
    found["suspects"] = [_restored_suspect(item) for item in found.get("suspects", ())]
    found["later_changes"] = [LaterChange(**_known(LaterChange, item)) for item in found.get("later_changes", ())]
    for name in ("count_before", "count_since"):
        if found.get(name) is not None:
            found[name] = Tally(**_known(Tally, found[name]))
    return Regression(**found)


def _restored_suspect(values: Mapping[str, Any]) -> SuspectedUpdate:
    found = _known(SuspectedUpdate, values)
    if found.get("foreign") is not None:
        found["foreign"] = ForeignUpdate(**_known(ForeignUpdate, found["foreign"]))
    return SuspectedUpdate(**found)


def _restored_update(values: Mapping[str, Any]) -> RecentUpdate:
    packages = [ReplacedPackage(**_known(ReplacedPackage, item)) for item in values.get("packages", ())]
    return RecentUpdate(**_known(RecentUpdate, values) | {"packages": packages})


def _restored_updater(values: Mapping[str, Any]) -> Updater:
    files = [VersionFile(**_known(VersionFile, item)) for item in values.get("version_files", ())]
    return Updater(**_known(Updater, values) | {"version_files": files})


def _restored_upgrade(values: Mapping[str, Any]) -> ReleaseReport:
    def checks(items: Iterable[Mapping[str, Any]]) -> list[Check]:
        return [Check(**_known(Check, item)) for item in items]

    upgrade = _known(ReleaseReport, values) | {"to_do": checks(values.get("to_do", ()))}
    if (found := values.get("readiness")) is not None:
        trials = [ServiceTrial(**_known(ServiceTrial, item)) for item in found.get("trials", ())]
        upgrade["readiness"] = ReadinessReport(
            **_known(ReadinessReport, found) | {"checks": checks(found.get("checks", ())), "trials": trials}
        )
    return ReleaseReport(**upgrade)


def restored_applications(values: Mapping[str, Any]) -> Applications:
    """Convert the JSON of a guest's applications back; unknown keys are ignored."""
    projects = [_known(Project, project) for project in values.get("projects", ())]
    for project in projects:
        project["services"] = [Service(**_known(Service, item)) for item in project.get("services", ())]
        project["outside"] = [OutsideData(**_known(OutsideData, item)) for item in project.get("outside", ())]
    return Applications(projects=[Project(**project) for project in projects], problem=values.get("problem", ""))


def _known(kind: type[Any], values: Mapping[str, Any]) -> dict[str, Any]:
    names = {field.name for field in fields(kind)}
    return {name: value for name, value in values.items() if name in names}
