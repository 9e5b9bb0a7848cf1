"""Name the end of a patch job. Nothing is decided here: ``protocol/logic/step_end.py`` says what follows a name.

=========================================  ========================
what the job has seen                      function
=========================================  ========================
it ended before it changed anything        :func:`without_change`
only updaters ran, and they had no work    :func:`of_idle_updaters`
a hook or a probe failed after the script  :func:`of_failure`
dpkg stopped, and the services work        :func:`of_stop`
its guest went down under the script       :func:`was_interrupted`
it has tried a rollback                    :func:`of_rollback`
a downgrade has mended its guest           :func:`of_downgrade`
it only checked an earlier patch           :func:`of_health_check`
=========================================  ========================

A step that knows better names the end itself, by ``StepFailed(..., end=...)`` or ``journal.note(end=...)``.
"""

from nanny_ops.machine.packages import note
from nanny_ops.machine.procedure import appliance, probe, reachability
from nanny_ops.machine.procedure.applications import update
from nanny_ops.machine.procedure.health import result
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.remedies import decision
from nanny_ops.machine.procedure.updaters import results as updater_results
from nanny_ops.machine.targets.script_run import UNREACHABLE, RunResult, packages_or_none
from nanny_ops.protocol.logic import step_end
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.text import clock

#: The age in seconds up to which a snapshot is rolled back to, only to put dpkg in order. Such a guest serves, and
#: gets its other updates without a rollback too, so that is not worth more than a few minutes of its data.
LITTLE_DISCARDED = 600
#: Outcomes that a step in the guest also has if the guest is moved or stopped under it.
_MAY_BE_OF_THE_GUEST = (*UNREACHABLE, Outcome.AGENT_ERROR, Outcome.HOOK_FAILED, Outcome.UNPROTECTED)
_AFTER_ROLLBACK = (
    StepEnd.BROKEN_AND_MOVED,
    StepEnd.ROLLED_BACK,
    StepEnd.ROLLED_BACK_UNCHECKED,
    StepEnd.ROLLBACK_FAILED,
    StepEnd.LOSS_STAYS,
)


def without_change(context: JobContext, run_result: RunResult) -> StepEnd | None:
    """Return the end of a job that has certainly changed nothing; None if its script may have changed something."""
    if appliance.was_refused_by_script(context, run_result):
        return StepEnd.APPLIANCE
    if context.journal.facts.script_begun and not context.job.dry_run:
        return said_by_script(run_result)
    if run_result.end is StepEnd.DID_NOT_START:  # a check has found what an earlier patch has done
        return run_result.end
    for end in (run_result.end, step_end.named(context.journal.facts.end), said_by_script(run_result)):
        if end is not None and step_end.changed_nothing(end):
            return end
    if run_result.outcome in GOOD:
        return StepEnd.DONE if context.job.dry_run else StepEnd.NOTHING_TO_DO
    if run_result.outcome is Outcome.CANCELLED:
        return StepEnd.CANCELLED
    return _of_guest(context, run_result) or StepEnd.FAILED_UNCHANGED


def said_by_script(run_result: RunResult) -> StepEnd | None:
    """Return the end of a script that says that it has changed nothing, and why; else None."""
    if run_result.outcome is Outcome.NOTHING_TO_DO:
        return StepEnd.NOTHING_TO_DO
    if run_result.outcome is Outcome.UNTESTED:
        return StepEnd.FAILED_UNCHANGED
    if run_result.done is None:
        return None
    notes = note.read(run_result.done.stdout)
    if packages_or_none(run_result.done.stdout) != [] or notes.restarted or notes.may_have_changed:
        return None
    if run_result.outcome is Outcome.BLOCKED:
        return StepEnd.PACKAGES_LOCKED
    if notes.refusal or (notes.system is not None and run_result.done.exit_code == appliance.WRONG_SYSTEM):
        return StepEnd.FAILED_UNCHANGED
    if run_result.outcome is Outcome.DISK_FULL and notes.ended == "disk_full":  # it checks that before it installs
        return StepEnd.NO_WAY_BACK
    if notes.has_no_network and run_result.outcome in (Outcome.SCRIPT_FAILED, Outcome.PARTIAL):
        return StepEnd.NO_NETWORK
    return None


def of_idle_updaters(context: JobContext, run_result: RunResult) -> StepEnd | None:
    """Return the end of a checked job in which only updaters have run, and have found nothing to do; else None."""
    facts = context.journal.facts
    if facts.script_outcome is not Outcome.NOTHING_TO_DO or not updater_results.were_idle(context):
        return None
    watch = result.watch(context)
    is_well = run_result.outcome is Outcome.OK and watch is not None and watch.result == "healthy"
    has_more = context.journal.begun(update.RECREATE) or any(hook.stage == "post" for hook in context.plan.hooks)
    if not is_well or run_result.end is not None or has_more or facts.reboot_follows:
        return None
    return StepEnd.NOTHING_TO_DO


def _of_guest(context: JobContext, run_result: RunResult) -> StepEnd | None:
    """Return the end of a step that has failed because its guest was moved, stopped or out of reach; else None."""
    facts = context.journal.facts
    # Without a state, the preflight has refused the guest as a template or as unknown. A lock that our own snapshot
    # has left does not go away by waiting.
    if run_result.outcome not in _MAY_BE_OF_THE_GUEST or not facts.state_before or facts.left_busy:
        return None
    now = reachability.look(context.pve)
    if now.moved or run_result.outcome is Outcome.TARGET_UNKNOWN:
        return StepEnd.MOVED
    is_unreachable = run_result.outcome in UNREACHABLE
    if now.busy and (is_unreachable or now.is_stopped):
        return StepEnd.LOCKED
    if run_result.outcome is Outcome.NO_PROXMOX or (now.no_answer and is_unreachable):
        return StepEnd.NODE_NOT_READY
    if facts.was_stopped and context.plan.start_stopped:  # the job could not start it, and another would not either
        return None
    # A container that was restarted runs again by now.
    if now.is_stopped or run_result.outcome in (Outcome.TARGET_STOPPED, Outcome.TARGET_LOST):
        return StepEnd.NOT_RUNNING
    return None


def was_interrupted(context: JobContext, run_result: RunResult) -> bool:
    """Return whether the script of a patch has ended because its guest was stopped, restarted or moved."""
    if context.job.vmid is None or context.job.dry_run or not context.journal.facts.script_begun:
        return False
    return run_result.outcome in (Outcome.TARGET_LOST, Outcome.TARGET_STOPPED, Outcome.TARGET_UNKNOWN)


def of_failure(failure: RunResult) -> StepEnd:
    """Return the end of a change after which a hook, a probe or another check has failed."""
    if failure.end is not None:
        return failure.end
    if failure.outcome in (Outcome.UNHEALTHY, Outcome.HOOK_FAILED):
        return StepEnd.UNHEALTHY
    return StepEnd.FAILED  # a cancellation, or trouble on the node, says nothing about the target


def of_stop(context: JobContext, run_result: RunResult) -> StepEnd | None:
    """Return the end of a script in which dpkg has failed for a package; None for any other script."""
    if run_result.outcome is not Outcome.SCRIPT_FAILED or run_result.done is None:
        return None
    notes = note.read(run_result.done.stdout)
    if not notes.failed:
        return None
    if not notes.leaves_half_installed:
        return StepEnd.INSTALLATION_REPAIRED
    if decision.may_roll_back(context) and _would_discard_little(context):
        return StepEnd.INSTALLATION_STOPPED
    return StepEnd.INSTALLATION_STOPPED_LATE


def _would_discard_little(context: JobContext) -> bool:
    facts = context.journal.facts
    if facts.was_stopped:  # it has run for this job only
        return True
    if facts.protection is None or not facts.protection.made_at:
        return False
    age = context.now() - clock.parse_stamp(facts.protection.made_at)
    return abs(age.total_seconds()) <= LITTLE_DISCARDED  # a clock that was set back makes the age unknown


def of_rollback(context: JobContext, *, has_succeeded: bool) -> StepEnd:
    """Return the end of a job that has tried a rollback; the rollback may have noted a more exact one."""
    noted = step_end.named(context.journal.facts.end)
    if noted is not None and noted in _AFTER_ROLLBACK:
        return noted
    return StepEnd.ROLLED_BACK if has_succeeded else StepEnd.ROLLBACK_FAILED


def of_downgrade(run_result: RunResult) -> StepEnd:
    """Return the end of a patch whose guest has passed its check after a downgrade."""
    if run_result.outcome in {*GOOD, Outcome.PARTIAL}:  # a repository that is down does not make the repair doubtful
        return StepEnd.DOWNGRADED
    has_stopped = run_result.done is not None and bool(note.read(run_result.done.stdout).failed)
    return StepEnd.INSTALLATION_REPAIRED if has_stopped else StepEnd.FAILED


def of_health_check(context: JobContext) -> StepEnd | None:
    """Return the end of a check of an earlier patch, whatever its dry run has met after the probes.

    None if only probes of the order fail: the control plane knows which of them failed before the patch too.
    """
    if context.journal.facts.out_of_sight:
        return StepEnd.OUT_OF_SIGHT
    watch = result.watch(context)
    if watch is not None and watch.result == "broken":
        return StepEnd.UNHEALTHY
    if probe.newly_unhealthy(context, context.probes):
        return None
    if watch is not None and watch.result != "healthy":
        return StepEnd.FAILED
    return StepEnd.DONE
