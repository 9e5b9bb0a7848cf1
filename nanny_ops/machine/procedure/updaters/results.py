"""What the updaters of a job have come to, for its other steps and for its report."""

from collections.abc import Sequence
from dataclasses import replace

from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.protocol.logic.progress import UPDATERS
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.updater import MAX_UPDATERS, UpdaterResult

#: Applications that the reason of a job names.
NAMED = 3


def is_ordered(context: JobContext) -> bool:
    """Return whether the job is to run updaters."""
    job = context.job
    return job.updaters is not None and job.updaters.run and job.vmid is not None and not job.dry_run


def has_run(context: JobContext) -> bool:
    """Return whether an updater may have started."""
    return any(run.result.has_run for run in context.journal.facts.updater_runs)


def were_idle(context: JobContext) -> bool:
    """Return whether updaters have run, and each has ended before it changed anything that can be seen."""
    return has_run(context) and all(run.is_idle for run in context.journal.facts.updater_runs if run.result.has_run)


def failure(context: JobContext) -> tuple[Outcome, str] | None:
    """Return the outcome and reason if an updater was cancelled, or has left its work half done."""
    for run in context.journal.facts.updater_runs:
        if run.was_cancelled:
            return Outcome.CANCELLED, f"The updater of {run.result.name} was ended, and may have done half its work."
        if run.is_half_done:
            return Outcome.UNHEALTHY, run.result.describe(rolled_back=None)
    return None


def for_report(context: JobContext) -> list[UpdaterResult]:
    """Return a result for each application, also if the job has not come to the updaters."""
    if not is_ordered(context):
        return []
    facts = context.journal.facts
    found = [run.result for run in facts.updater_runs]
    why, reason = "not_reached", ""
    step = context.journal.ended(UPDATERS)
    if step is not None and step.outcome == "failed" and failure(context) is None:
        why, reason = "unfit", step.reason[:1024]
    if has_run(context) and why == "not_reached":  # each has had its turn; one with a new name is not a further one
        return found
    known = {result.name for result in found}
    others = [updater for updater in facts.updaters or () if updater.name not in known]
    found += [UpdaterResult(name=one.name, why=why, reason=reason, old_version=one.version) for one in others]
    return found[:MAX_UPDATERS]


def sentences(context: JobContext) -> str:
    """Return what has happened to the first applications."""
    runs = context.journal.facts.updater_runs[:NAMED]
    return " ".join(run.result.describe(rolled_back=None) for run in runs)


def summary(context: JobContext) -> str:
    """Return what the reason of a job adds on its applications; a failure of an updater is in that reason already."""
    facts = context.journal.facts
    runs = [run for run in facts.updater_runs if not run.is_half_done and not run.was_cancelled]
    words = [
        run.result.describe(rolled_back=facts.rolled_back) for run in runs if not (facts.rolled_back and run.result.why)
    ]
    step = context.journal.ended(UPDATERS)
    if step is not None and step.outcome == "failed" and failure(context) is None:
        return " ".join([*words[:NAMED], step.reason])
    return " ".join(words[:NAMED])


def with_packages(context: JobContext, of_script: Sequence[PackageChange]) -> list[PackageChange]:
    """Return the packages that the script has changed, and those that updaters have."""
    later = [change for run in context.journal.facts.updater_runs for change in run.packages]
    changes = list(of_script)
    for change in later:
        earlier = next((one for one in changes if one.name == change.name), None)
        if earlier is None:
            changes.append(change)
        else:
            changes[changes.index(earlier)] = replace(change, old_version=earlier.old_version)
    return changes
