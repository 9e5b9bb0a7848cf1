"""The record of one patch: its failure details and its facts, under a headline that states the worst thing.

The control plane supplies the failure details.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field

from nanny_ops.protocol import result_record, search_result
from nanny_ops.protocol.downgrade import Downgrade
from nanny_ops.protocol.logic import patch_facts
from nanny_ops.protocol.logic.patch_facts import NAMED, Packages
from nanny_ops.protocol.logic.waiting_updates import removal_command
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import (
    LEFT_FOR_NODE,
    NOT_CHECKED,
    OTHER_RELEASE,
    REPLACEMENT_LEFT,
    REPOSITORY_MISSING,
    PatchReport,
)
from nanny_ops.protocol.release_upgrade import ReleaseUpgrade
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.text.plural import at_least, counted, first_of
from nanny_ops.protocol.verdict import DOWN, TargetVerdict, VerdictReason

#: The headline of a task that failed, by its outcome; ``{task}`` is ``update``, ``downgrade`` or the like.
_FAILURES: dict[str, str] = {
    Outcome.REHEARSAL_FAILED: "the {task} failed in a rehearsal on a clone",
    Outcome.NOT_REHEARSED: "the rehearsal could not run",
    Outcome.UNPROTECTED: "no snapshot or backup could be taken",
    Outcome.PARTIAL: "{task} partly failed",
    Outcome.UNKNOWN: "the result of the {task} is unknown",
    Outcome.TARGET_LOST: "contact was lost during the {task}",
    Outcome.DISK_FULL: "{task} failed (disk full)",
    Outcome.TARGET_STOPPED: "not running",
    Outcome.UNHEALTHY: "failed the health check after the {task}",
    Outcome.QUARANTINED: "a package is half installed",
    Outcome.NOT_REBOOTED: "{task} installed, but the reboot failed",
    Outcome.EARLIER_FAILURE: "skipped after an earlier failure",
    Outcome.REFUSED: "{task} refused",
    Outcome.CANCELLED: "{task} cancelled",
    Outcome.TIMED_OUT: "{task} timed out",
    Outcome.EXPIRED: "{task} expired",
    Outcome.BLOCKED: "{task} blocked",
}
#: What went wrong after a successful installation, by the code of the worst reason.
_LATER_FAILURES = {
    "service_lost": "a service failed",
    "failed_later": "a service failed later",
    "check_worse": "a custom check failed",
    "would_not_start": "a service would not start after a reboot",
    "down_after_patch": "the health check failed",
    "wrong_kernel": "the newest kernel does not boot",
    "health_unknown": "the health check could not run",
}
#: The headline of a rollout's target without a patch, by its state.
_WITHOUT_PATCH = {"pending": "not started", "missed": "skipped"}
#: The facts that would be wrong for a dry run, which installs nothing.
_ONLY_AFTER_A_CHANGE = ("untested_installed", "conffiles", "to_restart")


@dataclass(frozen=True, kw_only=True)
class Patch:
    """What a patch task was asked to do, and what it reported."""

    #: Its outcome, or its status until it ends.
    outcome: str
    is_dry_run: bool = False
    #: The VMID of its guest, or else the name of its host, for commands.
    vmid: str = ""
    host: str = ""
    release_upgrade: ReleaseUpgrade | None = None
    downgrade: Downgrade | None = None
    run_updaters: bool = False
    changes: Sequence[PackageChange] = ()
    report: PatchReport = field(default_factory=PatchReport)
    #: Whether the target was rebooted as a part of this patch, and whether it was rebooted at any time since.
    rebooted: bool = False
    rebooted_since: bool = False
    #: The other patches of its run whose updates the guest kept.
    kept: Sequence["Patch"] = ()

    @property
    def task(self) -> str:
        """Return the noun for this kind of task."""
        if self.release_upgrade is not None:
            return "release upgrade"
        if self.downgrade is not None:
            return "downgrade"
        return "update check" if self.is_dry_run else "update"


def record(patch: Patch, verdict: TargetVerdict, details: ResultRecord) -> ResultRecord:
    """Return the complete record; ``details`` are the failure details for ``verdict``."""
    facts = _facts(patch, verdict)
    if _is_reboot_unstated(patch, verdict):
        facts = facts.adding(
            pending=VerdictReason(code="reboot_required", names=patch.report.reboot_why).record().values("pending")
        )
    if facts.values("installed"):  # the failure details only count the updates
        details = details.replacing(installed=None)
    return result_record.merged(result_record.of(headline(patch, verdict)), details, facts)


def without_patch(state: str, outcome: str | None, verdict: TargetVerdict, details: ResultRecord) -> ResultRecord:
    """Return the record of a rollout's target that was not patched."""
    has_failed = state in {"failed", "missed"} and outcome and outcome not in GOOD
    words = outcome if outcome and has_failed else _WITHOUT_PATCH.get(state, state)
    return details.replacing(headline(Patch(outcome=words), verdict))


def beside_table(record: ResultRecord, changes: Sequence[PackageChange]) -> ResultRecord:
    """Return the record of a dry run without its list of updates, for a view that shows them in a table."""
    listed = Packages.of(changes).listed()
    return record.replacing(pending=[value for value in record.values("pending") if value != listed])


def headline(patch: Patch, verdict: TargetVerdict) -> str:
    """Return the worst thing that happened, in a few words that follow the name of the target."""
    if verdict.has_lasting_failure:
        return "rolled back, but a service still fails"
    if verdict.reason(Outcome.ROLLBACK_FAILED):
        return f"the {patch.task} failed, and the rollback did not restore the guest"
    if _is_rolled_back(patch, verdict):
        but = ", but the health status is unknown" if verdict.level in DOWN else ""
        others = f"; {_installed(patch.kept, 'other update')}" if patch.kept else ""
        return f"rolled back after a failed {patch.task}{but}{others}"
    if patch.outcome not in set(Outcome):
        return patch.outcome.replace("_", " ")
    if patch.outcome not in GOOD:
        unchanged = "; nothing was changed" if verdict.changed is False and not patch.is_dry_run else ""
        return _FAILURES.get(patch.outcome, "{task} failed").format(task=patch.task) + unchanged
    if verdict.is_at_least("failed"):
        done = "updated" if patch.task == "update" and patch.outcome == Outcome.OK else _done(patch)
        code = verdict.reasons[0].code if verdict.reasons else "health_unknown"
        is_reboot = patch.report.reboot_required and not patch.rebooted
        return f"{done}, but {_LATER_FAILURES.get(code, 'the reboot failed' if is_reboot else 'a later step failed')}"
    return _after_failure(verdict) or _done(patch) + _reboot(patch, verdict)


def _is_reboot_unstated(patch: Patch, verdict: TargetVerdict) -> bool:
    """Return whether a reboot is required that the verdict omits, as for a dry run or a failed script."""
    is_stated = verdict.reason("reboot_required", "next_boot", "queued", "running") is not None
    is_void = patch.rebooted_since or patch.report.found == "stopped" or _is_rolled_back(patch, verdict)
    return bool(patch.report.reboot_required) and not (is_stated or is_void or verdict.level in DOWN)


def _is_rolled_back(patch: Patch, verdict: TargetVerdict) -> bool:
    has_reason = verdict.reason(Outcome.ROLLED_BACK, Outcome.ROLLBACK_FAILED) is not None
    return has_reason or patch.outcome == Outcome.ROLLED_BACK or bool(patch.report.rolled_back)


def _after_failure(verdict: TargetVerdict) -> str:
    """Return the headline of a patch that succeeded after a failure in the same run; empty for any other patch."""
    if verdict.repair is not None and verdict.is_repaired:
        return f"updated, then {verdict.repair.headline}"
    search = verdict.search
    return search_result.headline(search) if search is not None and (search.rollbacks or search.held) else ""


def _reboot(patch: Patch, verdict: TargetVerdict) -> str:
    if patch.rebooted:
        return "; rebooted"
    return "; reboot required" if verdict.reason("reboot_required") and not patch.rebooted_since else ""


def _done(patch: Patch) -> str:
    """Return what a task with a good outcome did."""
    if patch.release_upgrade is not None:
        return f"{'upgraded to' if patch.outcome == Outcome.OK else 'already runs'} Debian {patch.release_upgrade.to}"
    if patch.downgrade is not None and patch.downgrade.is_search_step:
        return "versions installed for a step of the search"
    if patch.downgrade is not None:
        names = first_of(patch.downgrade.packages, 3)
        return f"downgraded {names}" if patch.outcome == Outcome.OK else "nothing to downgrade"
    if patch.is_dry_run:
        return _pending(patch.changes) if patch.changes else _nothing(patch.report)
    has_changed = patch.outcome == Outcome.OK or bool(patch.kept)
    installed = _installed([*patch.kept, patch]) if has_changed else ""
    if failure := patch.report.describe_failed_updates():
        return f"{installed}, but {failure}" if installed else failure
    return installed or _nothing(patch.report)


def _installed(patches: Sequence[Patch], noun: str = "update") -> str:
    packages = Packages.of(change for patch in patches for change in patch.changes)
    images = {item.image for patch in patches for item in patch.report.images if not item.why}
    applications = {item.name for patch in patches for item in patch.report.updater_results if not item.why}
    if count := packages.updates + len(images) + len(applications):
        return f"{counted(count, noun)} installed"
    return f"{counted(len(packages.removed), 'package')} removed" if packages.removed else "updated"


def _pending(changes: Sequence[PackageChange]) -> str:
    security = sum(bool(change.security) for change in changes)
    unrated = sum(change.security is None for change in changes)
    including = f", including {at_least(counted(security, 'security update'), unrated)}" if security else ""
    return f"{counted(len(changes), 'update')} pending{including}"


def _nothing(report: PatchReport) -> str:
    """Return the headline of a task that found nothing to install. It claims no more than the task checked."""
    if report.cautions_of(OTHER_RELEASE):
        return "no update was found for the installed release"
    if report.cautions_of(REPOSITORY_MISSING):
        return "no update was found in the configured repositories"
    needs_protection = any(package.why == "unprotected" for package in report.left)
    if needs_protection or report.cautions_of(LEFT_FOR_NODE) or report.cautions_of(REPLACEMENT_LEFT):
        return "no update can be installed"
    has_held_package = any(package.why in ("exception", "held", "pinned") for package in report.left)
    if has_held_package or any(image.why == "suspect" for image in report.images):
        return "only held updates are pending"
    current = {item.name for item in report.updater_results if item.why in ("current", "only_packages")}
    has_application = any(item.name not in current for item in report.updaters or ())
    if has_application or report.cautions_of(NOT_CHECKED) or patch_facts.has_unchecked_images(report):
        return "no package has an update"
    return "nothing to update"


def _facts(patch: Patch, verdict: TargetVerdict) -> ResultRecord:
    """Return what the task installed and skipped. Nothing of a patch that was rolled back remains."""
    is_kept = not _is_rolled_back(patch, verdict) and _has_result(patch, verdict)
    installed = [*patch.kept, *([patch] if is_kept and not patch.is_dry_run else [])]
    if not (is_kept or installed):
        return ResultRecord()
    facts = _of_changes(installed, patch, verdict)
    if is_kept:
        if patch.is_dry_run:
            facts = patch_facts.without(_of_report(patch, patch, verdict), *_ONLY_AFTER_A_CHANGE)
        is_dry_run, updaters = patch.is_dry_run, patch.run_updaters
        facts = patch_facts.in_detail(facts, patch.report, verdict, is_dry_run=is_dry_run, updaters=updaters)
    if names := facts.get("needs_removal"):
        facts["removal_commands"] = [f"'{removal_command(names, patch.vmid, patch.host)}'"]
    packages = Packages.of(change for one in installed for change in one.changes)
    if patch.release_upgrade is not None or patch.downgrade is not None:
        return _of_other_task(patch, facts)
    pending = result_record.of(pending=Packages.of(patch.changes).listed() if patch.is_dry_run else "")
    return result_record.merged(pending, patch_facts.as_record(facts, packages, rebooted=patch.rebooted))


def _has_result(patch: Patch, verdict: TargetVerdict) -> bool:
    """Return whether the package list is reliable; after a failed script, packages may be half installed."""
    is_repaired = verdict.search is not None and any(one.result == "repaired" for one in verdict.search.tries[-1:])
    return is_repaired or patch.outcome in {*GOOD, Outcome.PARTIAL, Outcome.UNHEALTHY, Outcome.NOT_REBOOTED}


def _of_changes(installed: Sequence[Patch], patch: Patch, verdict: TargetVerdict) -> patch_facts.Facts:
    if not installed:
        return {}
    # A last patch with nothing to install has neither a snapshot nor a health check.
    *earlier, newest = [one for one in installed if one.outcome != Outcome.NOTHING_TO_DO] or installed
    return patch_facts.with_earlier(_of_report(newest, patch, verdict), [one.report for one in earlier])


def _of_report(source: Patch, patch: Patch, verdict: TargetVerdict) -> patch_facts.Facts:
    held = [one.name for one in verdict.search.held] if verdict.search else []
    is_changed = not source.is_dry_run and source.outcome != Outcome.NOTHING_TO_DO
    facts = patch_facts.of(source.report, changed=is_changed, rebooted=patch.rebooted_since, explained=held)
    facts = patch_facts.agreeing_with(facts, verdict)
    if not is_changed:  # there was nothing to protect
        facts = patch_facts.without(facts, "snapshot", "backup", "earlier_backup", "backup_refused")
    stated = {"no_protection": "no_snapshot", "restart_required": "to_restart", "not_verified": "no_health_check"}
    return patch_facts.without(facts, *(kind for code, kind in stated.items() if verdict.reason(code)))


def _of_other_task(patch: Patch, facts: patch_facts.Facts) -> ResultRecord:
    """Return the facts of a release upgrade or a downgrade, whose packages are not ordinary updates."""
    if patch.downgrade is None:
        changed = f"{counted(len(patch.changes), 'package')} changed" if patch.changes else ""
        own = result_record.of(installed=changed, note=patch.report.notes)
        facts = patch_facts.without(facts, "conffiles")  # the report's list of remaining work has them
    else:
        restored = first_of(patch.downgrade.restore, NAMED)
        names = first_of(patch.downgrade.packages, NAMED)
        versions = [f"{change.name} {change.old_version} to {change.version}" for change in patch.changes]
        downgraded = names if restored or not versions else first_of(versions, NAMED)
        own = result_record.of(downgraded=downgraded, installed=restored)
        if patch.outcome == Outcome.NOTHING_TO_DO:
            own = ResultRecord()
        facts = patch_facts.without(facts, "skipped", "images", "image_versions", "updaters_off", "images_unchecked")
    return result_record.merged(own, patch_facts.as_record(facts, rebooted=patch.rebooted))
