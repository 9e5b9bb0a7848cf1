"""What saved packages and downgrades add to the report and the package list of a job."""

from collections.abc import Sequence
from dataclasses import replace

from nanny_ops.machine.procedure.downgrade import automatic, image_saving, saving, search_step
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.targets.script_run import packages_or_none
from nanny_ops.protocol.downgrade import ACTION, MAX_UPDATES, RecentUpdate
from nanny_ops.protocol.image_name import as_package, is_image
from nanny_ops.protocol.logic import step_end
from nanny_ops.protocol.operation import GOOD
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import MAX_STEPS, PatchReport
from nanny_ops.protocol.remedies import DataCheck


def with_downgrades(context: JobContext, report: PatchReport, stdout: bytes) -> PatchReport:
    """Return a report with what is not saved, what was downgraded, and what can be; ``stdout`` is the script's."""
    cautions = saving.cautions(context, stdout)
    watch, breakdown = report.watch, context.journal.facts.breakdown
    if watch is not None and breakdown is not None and context.journal.facts.downgrade_runs:
        watch = replace(watch, lost=breakdown.lost[:MAX_STEPS])
    return replace(
        report,
        watch=watch,
        interrupted=search_step.interruption(context) or report.interrupted,
        recent_updates=_recent_updates(context, automatic.last_output(context) or stdout),
        downgraded=_downgraded(context, stdout),
        data_check=_data_check(context),
        cautions=[*report.cautions, *cautions][:MAX_STEPS],
        notes=[*report.notes, *(caution.text for caution in cautions)][:MAX_STEPS],
    )


def packages(context: JobContext, changes: Sequence[PackageChange]) -> list[PackageChange]:
    """Return the changes of the script as they have stayed; to the script, any other version is an upgrade."""
    if context.plan.downgrade is not None:
        restored = {package.name for update in context.journal.facts.restored for package in update.packages}
        older = {one.name for one in changes if one.action == "upgrade"} - restored
        return [replace(one, action=ACTION, security=None) if one.name in older else one for one in changes]
    if context.journal.facts.rolled_back:
        return list(changes)
    if context.plan.undo is not None:
        undone = [one for update in context.journal.facts.downgraded for one in update.packages]
        return [
            PackageChange(name=one.name, version=one.old_version, old_version=one.version, action=ACTION)
            for one in undone
        ]
    names = {package.name for update in context.journal.facts.downgraded for package in update.packages}
    return [one for one in changes if one.name not in names]


def _data_check(context: JobContext) -> DataCheck | None:
    """Return what is known of the data after a requested downgrade; None if that has changed nothing."""
    end = step_end.named(context.journal.facts.end)
    is_unchanged = context.plan.downgrade is None or (end is not None and step_end.changed_nothing(end))
    return None if is_unchanged else context.journal.facts.data_check


def _recent_updates(context: JobContext, stdout: bytes) -> list[RecentUpdate] | None:
    """Return those of images and packages; None unless both are known, since the list replaces the last one."""
    if search_step.is_step(context) and context.journal.facts.versions_after_step is None:
        return None
    of_packages, applications = saving.recent_updates(context, stdout), context.journal.facts.applications
    if saving.MARK not in context.job.script and applications is not None and applications.projects:
        of_packages = []  # this script saves no packages
    if of_packages is None or (of_images := image_saving.recent_updates(context)) is None:
        return None
    return [*of_images, *of_packages][:MAX_UPDATES]


def _downgraded(context: JobContext, stdout: bytes) -> list[RecentUpdate]:
    facts = context.journal.facts
    if facts.rolled_back:
        return []
    if search_step.is_step(context):
        return facts.still_downgraded
    recreated = {as_package(one.image) for one in facts.changed_images}
    if context.plan.downgrade is None or facts.script_outcome in GOOD:
        return [update for update in facts.downgraded if not is_image(update.source) or update.source in recreated]
    changed = recreated | {change.name for change in packages_or_none(stdout) or ()}
    return [update for update in facts.downgraded if any(map(update.has, changed))]
