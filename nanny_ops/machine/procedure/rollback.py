"""Roll a guest back to the snapshot made before the change, and check that it is as healthy as before."""

from contextlib import suppress

from nanny_ops.errors import (
    MachineError,
    ProxmoxError,
    ProxmoxGone,
    ProxmoxUnreachable,
    RollbackInterrupted,
    RollbackUnsafe,
)
from nanny_ops.machine.procedure import guest_state, probe
from nanny_ops.machine.procedure.guest_rollback import LOCKED_MEANWHILE, GuestRollback, may_pass
from nanny_ops.machine.procedure.health import result
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.outside_state import guard
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox import snapshot
from nanny_ops.protocol.logic import health
from nanny_ops.protocol.logic.health import Health
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import INSTALLATION, Protection
from nanny_ops.protocol.text import clock

#: Seconds that the task may take; nobody is there to give it more, and a large disk on Ceph is rewritten.
SECONDS = 4 * 3600.0
#: Seconds for which an obstacle that may pass is waited out. The guest is broken, and nobody else will roll it back.
PATIENCE = 1800.0
#: Seconds between two attempts, and attempts to start the guest afterwards.
PAUSE, STARTS = 30.0, 4


def roll_back(context: JobContext) -> str:
    """Roll the guest back, start it, and run the same probes as before; the journal gets the end. Raises StepFailed."""
    try:
        return _roll_back(context)
    except StepFailed as error:
        # Whatever has failed, the guest was changed; an end such as "moved" would say that it was not.
        end = StepEnd.ROLLBACK_FAILED
        if error.end is StepEnd.BROKEN_AND_MOVED or error.end is StepEnd.LOSS_STAYS:
            end = error.end
        context.remember(end=end)
        raise StepFailed(Outcome.ROLLBACK_FAILED, error.problem.reason, end=end) from error


def _roll_back(context: JobContext) -> str:
    protection = context.journal.facts.protection
    if protection is None:
        raise StepFailed(Outcome.ROLLBACK_FAILED, "The job has no snapshot to roll back to.")
    if context.pve is None:
        raise StepFailed(Outcome.ROLLBACK_FAILED, f"The rollback to {protection.name} failed: {context.no_pve}")
    ran = not context.journal.facts.was_stopped
    steps = GuestRollback(
        pve=context.pve,
        name=protection.name,
        journal=context.journal,
        directory=context.directory,
        job_id=context.job.job_id,
        seconds=SECONDS,
        now=lambda: context.now().timestamp(),
        revives=True,
        backup_storage=context.plan.backup_storage,
        root=context.root,
        pmxcfs=context.pmxcfs,
    )
    if not context.journal.facts.rolled_back:  # if true, an earlier supervisor rolled back and was killed
        _restore_snapshot(context, steps, protection, ran=ran)
    context.journal.note(started_guest=not ran)
    if unseen := _start(context, steps, ran=ran):
        return _leave_unchecked(context, steps.name, unseen)
    found = _check(context)
    # The probes do not need the API, so its failure excuses no loss that they have seen.
    if not found.is_acceptable and (unseen := _out_of_sight(context.pve, is_worse=found.state == "worse")):
        return _leave_unchecked(context, steps.name, unseen)
    if _does_failure_stay(context):
        has_regained = health.has_regained(result.changes(context), result.changes(context, "after_rollback"))
        has_helped = has_regained or _has_failed_package(context)
        if not has_helped:
            context.remember(suspects=[])
        reason = health.after_lasting_failure(steps.name, has_helped=has_helped)
        raise StepFailed(Outcome.ROLLBACK_FAILED, reason, end=StepEnd.LOSS_STAYS)
    if not found.is_acceptable:
        raise StepFailed(Outcome.ROLLBACK_FAILED, found.after_rollback(steps.name))
    context.remember(end=StepEnd.ROLLED_BACK)
    return found.after_rollback(steps.name)


def _check(context: JobContext) -> Health:
    """Compare the started guest with its state before the patch."""
    try:
        guest_state.await_ready(context, check_cancelled=False)
    except StepFailed as error:
        return Health("unknown", error.problem.reason)
    probes = probe.run_until_healthy(context, "after_rollback", check_cancelled=False)
    changes = result.changes(context, "after_rollback")
    return health.compare(probes, probe.not_passed_before(context), changes, result.watch(context, "after_rollback"))


def _has_failed_package(context: JobContext) -> bool:
    return any(suspect.why == INSTALLATION for suspect in context.journal.facts.suspects)


def _does_failure_stay(context: JobContext) -> bool:
    """Return whether the guest went back for a loss that it still has."""
    watch = result.watch(context)
    if not context.plan.undo_losses or watch is None or watch.result != "broken":
        return False
    if context.journal.facts.script_outcome is Outcome.SCRIPT_FAILED and not _has_failed_package(context):
        return False
    return health.loss_stays(result.changes(context), result.changes(context, "after_rollback"))


def _out_of_sight(pve: PveGuest, *, is_worse: bool) -> str:
    """Return why this node could not have checked the guest; empty if it could."""
    try:
        node = pve.anywhere().node
    except ProxmoxError as error:
        return "" if is_worse else f"This node can no longer find the guest: {error.message}"
    return "" if node == pve.node else f"The guest is on node {node} now, and was not checked there yet."


def _leave_unchecked(context: JobContext, name: str, why: str) -> str:
    """Leave the check to the rollout, and drop what the probes have made of a guest that was not there."""
    context.probes[:] = [found for found in context.probes if found.stage != "after_rollback"]
    context.remember(end=StepEnd.ROLLED_BACK_UNCHECKED, watch_after_rollback=None, changes_after_rollback=None)
    return f"Rolled back to {name}. {why}"


def _note_discarded(context: JobContext, protection: Protection) -> None:
    """Record the time since the snapshot, while the guest still runs."""
    protected = context.journal.ended("protect")
    if made_at := protection.made_at or (protected and protected.started_at):
        context.remember(discarded_seconds=max(0, round((context.now() - clock.parse_stamp(made_at)).total_seconds())))


def _restore_snapshot(context: JobContext, steps: GuestRollback, protection: Protection, *, ran: bool) -> None:
    """Keep the state and roll back; another task is sent only if the last changed nothing. Raises StepFailed."""
    until = context.pace.tick() + PATIENCE
    while True:
        try:
            if not steps.has_task:
                steps.check(snapshot.IDLE)
                _check_outside_state(context)
                _note_discarded(context, protection)
            steps.run(must_run=ran)
        except StepFailed as error:
            advice = (
                f"The updates are still installed; 'nanny-ops snapshot rollback {steps.name}' rolls the guest back on "
                "its current node."
            )
            reason = f"The rollback to {steps.name} failed: {error.problem.reason} {advice}"
            has_only_moved = error.end is StepEnd.MOVED and not steps.has_task
            end = StepEnd.BROKEN_AND_MOVED if has_only_moved else None
            raise StepFailed(Outcome.ROLLBACK_FAILED, reason, end=end) from error
        except ProxmoxError as error:
            # After ProxmoxGone, the next attempt finds out where the guest is.
            if context.pace.tick() >= until or not (may_pass(error) or isinstance(error, ProxmoxGone)):
                if isinstance(error, RollbackInterrupted):
                    context.remember(way_out=error.way_out)
                raise StepFailed(Outcome.ROLLBACK_FAILED, _give_up(steps, error, ran=ran)) from error
            context.pace.sleep(PAUSE)
        else:
            return


def _check_outside_state(context: JobContext) -> None:
    """Raise RollbackUnsafe if the state outside the snapshot has changed while the rollback had to wait."""
    if obstacle := guard.obstacle(context):
        raise RollbackUnsafe(obstacle)


def _give_up(steps: GuestRollback, error: ProxmoxError, *, ran: bool) -> str:
    """Start a guest that ran if its disks are unchanged, and return the reason with the guest's state."""
    failure = f"The rollback to {steps.name} failed: {error.message}"
    if isinstance(error, RollbackInterrupted):
        return failure
    if steps.has_task:
        later = " The guest is started once it is free." if ran else ""
        unknown = f"The rollback to {steps.name} was started, but its result is unknown: {error.message}"
        return f"{unknown} {LOCKED_MEANWHILE}{later}"
    if ran:
        with suppress(MachineError, StepFailed):  # the guest starter goes on trying
            steps.start(must_run=True)
    states = {
        "running": "The guest is running, and the updates are still installed.",
        "stopped": "The guest is stopped, and the updates are still installed.",
    }
    return f"{failure} {states.get(steps.pve.left_in(), 'Whether the guest is running is unknown.')}"


def _start(context: JobContext, steps: GuestRollback, *, ran: bool) -> str:
    """Start the guest, and return why this node cannot check it; empty if it can. Raises StepFailed.

    A guest that ran before and cannot be started now is started later.
    """
    errors: list[ProxmoxError] = []
    while len(errors) < STARTS:
        if errors:
            context.pace.sleep(PAUSE)
        try:
            node = steps.start(must_run=ran).node
        except ProxmoxError as error:
            errors.append(error)
        else:
            return "" if node == steps.pve.node else f"The guest runs on node {node}, and was not checked there yet."
    later = " It will be started as soon as possible." if ran else ""
    # The first failure has the cause; later ones often only meet what it has left, such as HA's state "error".
    failures = [failure for failure in errors if not isinstance(failure, ProxmoxUnreachable)]
    if not failures:
        return f"This node can no longer find the guest, which may still be stopped: {errors[0].message}{later}"
    reason = f"Rolled back to {steps.name}, but the guest could not be started: {failures[0].message}{later}"
    raise StepFailed(Outcome.ROLLBACK_FAILED, reason)
