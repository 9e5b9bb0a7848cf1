"""Compose the reason of a patch job: what happened, and in which state the target is left. It decides nothing."""

from nanny_ops.machine.packages import note
from nanny_ops.machine.procedure import comparison, hook, probe, protection
from nanny_ops.machine.procedure.applications import update
from nanny_ops.machine.procedure.downgrade import automatic
from nanny_ops.machine.procedure.health import result
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.procedure.updaters import results as updater_results
from nanny_ops.machine.targets.script_run import RunResult, describe, packages_or_none
from nanny_ops.protocol.logic import step_end
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import GOOD, Outcome

INTERRUPTED = (
    "A package transaction may be incomplete. The next task reports whether it is, and a patch with --repair "
    "completes it."
)
#: What an end adds to the words of the script.
_OF_END = {
    StepEnd.NO_NETWORK: "Nothing was installed.",
    StepEnd.INSTALLATION_REPAIRED: "dpkg is in a consistent state, without the version that failed.",
    StepEnd.INSTALLATION_STOPPED_LATE: "The target was not rolled back, and the package is still half installed.",
}


def _of_end(run_result: RunResult) -> str:
    is_repaired = run_result.end is StepEnd.INSTALLATION_REPAIRED
    if is_repaired and run_result.done and note.read(run_result.done.stdout).report().leaves_half_installed:
        return "A package that was half installed before this patch is still half installed."
    return _OF_END.get(run_result.end, "") if run_result.end else ""


def of_job(context: JobContext, run_result: RunResult, *, restored: bool) -> str:
    """Add to a reason what is different about the target now, such as a guest that still runs."""
    facts = context.journal.facts
    words = [run_result.reason, automatic.summary(context)]
    words.append(_of_end(run_result))
    if not facts.rolled_back:
        words.append(update.summary(context))
    words.append(updater_results.summary(context))
    if run_result.outcome not in (Outcome.UNHEALTHY, Outcome.ROLLBACK_FAILED):  # these name what is lost
        words.append(comparison.losses(context))
    words.append(_doubt(context, run_result))
    if run_result.outcome is Outcome.CANCELLED:
        words.append(_left_by_cancel(context))
        if restored and facts.started_guest:
            words.append("The guest is stopped again, as before.")
    if not restored:
        step = context.journal.ended("restore")
        words.append(step.reason if step else "The guest may still be running, though it was stopped before.")
    words.append(_snapshot(context, run_result))
    if facts.script_begun:
        words.append(facts.protection_remark)
    words.append(facts.lock_left)
    return " ".join(filter(None, words))


def of_failed_step(context: JobContext, error: StepFailed) -> str:
    """Return the reason of a step that has ended the job before its script could."""
    if error.says_unchanged or context.journal.facts.script_begun:
        return error.problem.reason
    return f"{error.problem.reason} The script was not started."


def unproven(context: JobContext) -> str:
    """Return a sentence on the probes that prove nothing, since they could not run before; empty without any."""
    names = ", ".join(probe.unproven(context))
    return f"The target's health is unknown, because these probes could not run: {names[:1000]}." if names else ""


def without_restarts(run_result: RunResult) -> str:
    """Return the reason of a script without its lists of restarts, which a rollback makes void."""
    stdout = run_result.done.stdout if run_result.done else b""
    notes = note.read(stdout)
    if run_result.outcome not in GOOD or not (notes.stale or notes.restarted):
        return run_result.reason
    return describe(len(packages_or_none(stdout) or ()), note.Notes(left=notes.left))


def _doubt(context: JobContext, run_result: RunResult) -> str:
    """Return why the health of the target is unknown; empty if it is known."""
    if why := context.journal.facts.out_of_sight:
        return f"The target's health is unknown. {why}"
    watch = result.watch(context)
    if watch and watch.result == "unknown":
        return f"The target's health is unknown. {watch.reason}"
    if run_result.outcome in GOOD and context.journal.begun("probe"):
        return unproven(context)
    return ""


def _left_by_cancel(context: JobContext) -> str:
    """Describe what a cancelled order has changed."""
    facts = context.journal.facts
    if not facts.script_begun:
        ran = any(context.journal.begun(hook.step_name(number)) for number in range(len(context.plan.hooks)))
        return "A hook was started; no package was changed." if ran else "Nothing was changed."
    cut_short = facts.script_outcome is Outcome.CANCELLED
    return INTERRUPTED if cut_short and not context.job.dry_run else ""


def _snapshot(context: JobContext, run_result: RunResult) -> str:
    """Return a sentence on the snapshot that a failed job has left; empty without one."""
    left = protection.get_protection(context)
    if run_result.outcome in GOOD or left is None or left.kind != "snapshot" or not left.kept:
        return ""
    if run_result.end is not None and step_end.changed_nothing(run_result.end):
        return f"Snapshot {left.name} is not needed; this job could not remove it, so it expires."
    return f"Snapshot {left.name} was kept."
