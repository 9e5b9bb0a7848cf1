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
    plan, facts = context.job.updaters, context.journal.facts
    if plan is None or not is_ordered(context):
        return []
    found = [
        replace(run.result, is_repeated=not run.is_half_done and run.result.obstacle_id() in plan.told)
        for run in facts.updater_runs
    ]
    problem = _problem(context)
    if found and not problem:  # each has had its turn; one that has got a new name is not a further one
        return found
    versions = dict.fromkeys(plan.wanted, "")
    if facts.updaters is not None:
        versions = {updater.name: updater.version for updater in facts.updaters}
    known = {result.name for result in found}
    missed = UpdaterResult(name="", why="unfit" if problem else "not_reached", reason=problem)
    found += [replace(missed, name=name[:64], old_version=old) for name, old in versions.items() if name not in known]
    return found[:MAX_UPDATERS]


def sentences(context: JobContext) -> str:
    """Return what has happened to the first applications."""
    runs = context.journal.facts.updater_runs[:NAMED]
    return " ".join(run.result.describe(rolled_back=None) for run in runs)


def summary(context: JobContext) -> str:
    """Return what the reason of a job adds on its applications; their :func:`failure` is in that reason already."""
    facts = context.journal.facts
    runs = [run for run in facts.updater_runs if not run.is_half_done and not run.was_cancelled]
    if facts.rolled_back:
        runs = [run for run in runs if run.is_lead]
    words = [run.result.describe(rolled_back=facts.rolled_back) for run in runs[:NAMED]]
    return " ".join([*words, _problem(context)]).strip()


def _problem(context: JobContext) -> str:
    """Return why the step has failed, if no updater is the cause."""
    step = context.journal.ended(UPDATERS)
    if step is None or step.outcome != "failed" or failure(context) is not None:
        return ""
    return step.reason[:1024]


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
