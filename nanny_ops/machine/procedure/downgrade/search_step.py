"""What a step of a search does in place of a health check: it records exactly which updates the target has now.

The search has a test of its own, and the failure returns on purpose. So a step is not judged, and not rolled back.
"""

from collections.abc import Sequence
from dataclasses import asdict, replace
from functools import partial

import msgspec

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure import target_query
from nanny_ops.machine.procedure.applications import discovery, update
from nanny_ops.machine.procedure.downgrade import installed, reboot, restoring
from nanny_ops.machine.procedure.downgrade.record import Entry, Record
from nanny_ops.machine.procedure.health import baseline as health_baseline
from nanny_ops.machine.procedure.health import dpkg_failure, sample
from nanny_ops.machine.procedure.health.baseline import Baseline, BaselineStore
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.watcher import STARTS_FOR
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.regressions import start_period
from nanny_ops.machine.procedure.regressions.period import Period, PeriodStore
from nanny_ops.machine.procedure.regressions.search_scope import APPLICATION_SERVER
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.targets.script_run import RunResult, packages_or_none
from nanny_ops.protocol.application import Applications, ImageUpdate
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.patch_report import Interrupted
from nanny_ops.protocol.text.plural import first_of

_UNREAD = "The services could not be read before this step, so a failed service may not have been restarted."
_STATE_UNKNOWN = "The installed versions could not be read after this step, so its updates count as downgraded."


def is_step(context: JobContext) -> bool:
    """Return whether a job is a step of a search."""
    return context.plan.downgrade is not None and context.plan.downgrade.is_search_step


def look_before(context: JobContext) -> None:
    """Read the services once, to know which of them to restart; that asks no server. Raises OSError."""
    try:
        context.journal.note(before_step=asdict(_look(context)))
    except MachineError as error:
        context.notes.append(f"{_UNREAD} {error.message}")


def before(context: JobContext) -> Sample | None:
    """Return the state of the target before a patch or a step; None if it was not read."""
    if (stored := context.journal.facts.before_step) is not None:
        return msgspec.convert(stored, Sample)
    baseline = health_baseline.of_job(context)
    return baseline.before if baseline and not baseline.unread else None


def application_servers(context: JobContext) -> list[str]:
    """Return the running servers that each step restarts. They cache code, and the node cannot always tell whose."""
    look = before(context)
    running = [one.name for one in look.units.values() if one.is_service and one.sub == "running"] if look else []
    return [name for name in running if APPLICATION_SERVER.search(name)]


def rebooted(context: JobContext, run_result: RunResult) -> RunResult:
    """Reboot the guest if the search asks for that. Without the reboot the step has failed, as no test would count."""
    has_changed = context.journal.facts.script_begun and run_result.outcome in (*GOOD, Outcome.PARTIAL)
    if not (has_changed and reboot.is_wanted(context)) or reboot.has_run(context):
        return run_result
    try:
        context.step(reboot.STEP, partial(reboot.run, context))
    except StepFailed as error:
        why = f"{run_result.reason} {error.problem.reason}"
        return replace(run_result, outcome=Outcome.NOT_REBOOTED, reason=why, end=StepEnd.FAILED)
    return run_result


def judged(context: JobContext, run_result: RunResult) -> RunResult:
    """Return the result of a step, which has failed only if a package or an image could not be installed."""
    if (failure := update.failure(context)) is None:
        return run_result
    outcome, why = failure
    outcome = Outcome.PARTIAL if outcome is Outcome.UNHEALTHY else outcome
    return replace(run_result, outcome=outcome, reason=f"{why} {run_result.reason}", end=StepEnd.FAILED)


def conclude(context: JobContext, stdout: bytes) -> None:
    """Record which updates the target has after a step, also after one that has failed."""
    facts = context.journal.facts
    if facts.versions_after_step is not None:  # by an earlier supervisor
        return
    named = [*facts.downgraded, *facts.restored]
    dpkg_failure.record(context, stdout)
    _renew_baselines(context)
    try:
        packages, images = Record.of(context), Record.of_images(context)
        state = installed.read(context, packages.read())
        applications = _applications(context) if images.read() else Applications()
        of_packages, of_images = _named(packages.read(), named), _named(images.read(), named)
        pending = [one for one in of_packages if restoring.pending_packages(one, state)]
        pending += [one for one in of_images if restoring.pending_images(one, applications)]
    except (StepFailed, MachineError, OSError) as error:
        context.log(error)
        context.notes.append(_STATE_UNKNOWN)
        return
    still = [one for one in named if _is_among(one, pending)]
    context.remember(still_downgraded=still, versions_after_step=state.versions)
    context.remember(unfinished_after_step=sorted(state.unfinished))
    complete = [one for one in (*of_packages, *of_images) if one not in pending]
    for record in (packages, images):
        try:
            record.change(lambda entry: replace(entry, downgraded=[]) if _is_among(entry.update, complete) else entry)
        except OSError as error:  # a mark that stays only hides earlier updates
            context.log(error)
    _note_in_period(context, stdout, complete)


def interruption(context: JobContext) -> Interrupted | None:
    """Return what dpkg has left unfinished by its own database; a script that was killed cannot report that."""
    names = context.journal.facts.unfinished_after_step
    return Interrupted(what=first_of(names, 10)) if names else None


def _renew_baselines(context: JobContext) -> None:
    """Let the next health check judge only this step; else it would count the restarts and errors of earlier ones."""
    store, order = BaselineStore.of(context), context.plan.downgrade
    if not context.journal.facts.script_begun or not (baselines := store.all_of(context.job.vmid)):
        return
    try:
        present = sample.parse(target_query.run_queries(context.target, sample.queries(None, read_only=True)))
        for baseline in baselines:
            renewed = replace(baseline.with_log_ends(present), last=None, counts=[])
            if order is not None and order.is_unattended:  # it may begin long after the patch
                renewed = replace(renewed, starts_until=context.now().timestamp() + STARTS_FOR)
            store.write(context.job.vmid, renewed)
    except (MachineError, OSError) as error:
        context.log(error)
        context.notes.append("The next health check may count the errors from before this step.")


def _named(entries: Sequence[Entry], updates: Sequence[RecentUpdate]) -> list[Entry]:
    keys = {(one.source, one.patch_id) for one in updates}
    return [one for one in entries if (one.update.source, one.update.patch_id) in keys]


def _is_among(wanted: RecentUpdate, entries: Sequence[Entry]) -> bool:
    return any((one.update.source, one.update.patch_id) == (wanted.source, wanted.patch_id) for one in entries)


def _applications(context: JobContext) -> Applications:
    """Return what Docker runs after the step. Raises MachineError if that is unknown and the step has an image."""
    found = context.journal.facts.applications or discovery.discover(context.target).applications
    if found.problem and context.plan.downgrade is not None and context.plan.downgrade.images:
        raise MachineError(found.problem)
    context.remember(applications=found)
    return found


def _look(context: JobContext) -> Sample:
    answers = target_query.run_queries(context.target, sample.queries(None, read_only=True, states_only=True))
    return sample.parse(answers, states_only=True)


def _note_in_period(context: JobContext, stdout: bytes, restored: Sequence[Entry]) -> None:
    """Add a step to the observation period, or the next check would take it for the work of somebody else."""
    if (first := before(context)) is None:
        return
    store, images = PeriodStore.of(context), context.journal.facts.changed_images
    try:
        if (earlier := store.read()) is None:
            return
        span = Baseline(order_id=context.job.job_id, before=first, last=_look(context), images=images)
        if (period := start_period.extended(context, earlier, span, packages_or_none(stdout) or ())) is not None:
            store.write(_with_images(period, restored))
    except (MachineError, OSError) as error:
        context.log(error)
        context.notes.append("The step could not be added to the monitoring period of the last patch.")


def _with_images(period: Period, restored: Sequence[Entry]) -> Period:
    """Return a period whose patches list their restored images again; a downgrade removes them from that list."""
    patches = []
    for patch in period.patches:
        own: list[ImageUpdate] = [
            one for entry in restored if entry.update.patch_id == patch.id for one in entry.images
        ]
        patches.append(replace(patch, images=[*patch.images, *(one for one in own if one not in patch.images)]))
    return replace(period, patches=patches)
