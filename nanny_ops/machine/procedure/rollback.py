"""Roll a guest back to the snapshot made before the change, and check that it is as healthy as before."""

from contextlib import suppress

from nanny_ops.errors import ProxmoxError, SnapshotInTheWay, TaskLost, TaskUnfinished
from nanny_ops.machine.procedure import guest_state, probe
from nanny_ops.machine.procedure.guest_rollback import GuestRollback
from nanny_ops.machine.procedure.health import result
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox import snapshot
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import Protection
from nanny_ops.protocol.text import clock

#: Seconds that the task may take; nobody is there to give it more, and a large disk on Ceph is rewritten.
SECONDS = 4 * 3600.0
#: Attempts at a rollback of a locked guest, and seconds between them.
TRIES, PAUSE = 3, 30.0
#: Attempts to start the guest afterwards.
STARTS = 4


def possible(context: JobContext) -> bool:
    """Return whether the plan allows a rollback and the job has a snapshot."""
    protection = context.journal.facts.protection
    has_snapshot = protection is not None and protection.kind == "snapshot"
    return context.plan.rollback == "auto" and has_snapshot and context.pve is not None


def roll_back(context: JobContext) -> str:
    """Roll the guest back, start it, and run the same probes as before. Raises StepFailed."""
    protection = context.journal.facts.protection
    if protection is None:
        raise StepFailed(Outcome.ROLLBACK_FAILED, "The job has no snapshot to roll back to.")
    name = protection.name
    if context.pve is None:
        raise StepFailed(Outcome.ROLLBACK_FAILED, f"The rollback to {name} failed: {context.no_pve}")
    ran = not context.journal.facts.was_stopped
    steps = GuestRollback(
        pve=context.pve,
        name=name,
        journal=context.journal,
        directory=context.directory,
        job_id=context.job.job_id,
        seconds=SECONDS,
        now=lambda: context.now().timestamp(),
    )
    if not context.journal.facts.rolled_back:  # if true, an earlier supervisor rolled back and was killed
        if not steps.has_task:
            _note_discarded(context, protection)
        _restore_snapshot(context, steps, ran=ran)
    context.journal.note(started_guest=not ran)
    _start(context, steps, ran=ran)
    guest_state.await_ready(context, check_cancelled=False)
    if problem := _problem(context):
        raise StepFailed(Outcome.ROLLBACK_FAILED, f"Rolled back to {name}, but {problem}"[:2000])
    if not any(one.healthy for one in context.probes if one.stage == "after_rollback"):
        return f"Rolled back to {name}; the guest runs, but no probe has shown that it is healthy."
    return f"Rolled back to {name}; the guest is as healthy as before."


def _problem(context: JobContext) -> str:
    """Return how the guest is worse off than before the patch; empty if it is not."""
    results = probe.run_until_healthy(context, "after_rollback", check_cancelled=False)
    failures = [f"{item.name}: {item.reason}" for item in probe.newly_unhealthy(context, results)]
    lost = [change.text for change in result.changes(context, "after_rollback") or () if change.is_lost_now]
    if failures or lost:
        return f"the guest is still not healthy: {'; '.join(failures or lost)}"
    watch = result.watch(context, "after_rollback")
    return f"whether the guest is healthy is unknown. {watch.reason}" if watch and watch.result == "unknown" else ""


def _note_discarded(context: JobContext, protection: Protection) -> None:
    """Record the time since the snapshot, while the guest still runs."""
    protected = context.journal.ended("protect")
    if made_at := protection.made_at or (protected and protected.started_at):
        context.remember(discarded_seconds=max(0, round((context.now() - clock.parse_stamp(made_at)).total_seconds())))


def _restore_snapshot(context: JobContext, steps: GuestRollback, *, ran: bool) -> None:
    """Roll the guest back, which stops it; another task is sent only after the last has failed. Raises StepFailed."""
    for left in range(TRIES - 1, -1, -1):
        try:
            if not steps.has_task:
                steps.check(snapshot.IDLE)
            steps.run(must_run=ran)
        except ProxmoxError as error:
            is_final = isinstance(error, TaskUnfinished | TaskLost) if steps.has_task else False
            if not left or is_final or isinstance(error, SnapshotInTheWay):
                raise _give_up(steps, error, ran=ran) from error
            context.pace.sleep(PAUSE)
        else:
            return


def _give_up(steps: GuestRollback, error: ProxmoxError, *, ran: bool) -> StepFailed:
    """Return the failure of a rollback, and start a guest that ran unless the task may still be at work."""
    if steps.has_task:
        later = " The guest is started once it is free." if ran else ""
        reason = f"The rollback to {steps.name} was begun, and its end is unknown: {error.message}{later}"
        return StepFailed(Outcome.ROLLBACK_FAILED, reason)
    if ran:
        with suppress(ProxmoxError):  # the guest starter goes on trying
            steps.start(must_run=True)
    return StepFailed(Outcome.ROLLBACK_FAILED, f"The rollback to {steps.name} failed: {error.message}")


def _start(context: JobContext, steps: GuestRollback, *, ran: bool) -> None:
    """Start the guest; if it ran before and cannot be started, it is started later. Raises StepFailed."""
    for left in range(STARTS - 1, -1, -1):
        try:
            steps.start(must_run=ran)
        except ProxmoxError as error:
            if not left:
                later = " It will be started as soon as possible." if ran else ""
                message = f"Rolled back to {steps.name}, but the guest could not be started: {error.message}{later}"
                raise StepFailed(Outcome.ROLLBACK_FAILED, message) from error
            context.pace.sleep(PAUSE)
        else:
            return
