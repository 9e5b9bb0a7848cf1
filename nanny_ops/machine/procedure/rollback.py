"""Roll a guest back to the snapshot made before the change, and check that it is as healthy as before."""

from nanny_ops.errors import ProxmoxError, SnapshotInTheWay
from nanny_ops.machine import pending_start
from nanny_ops.machine.pending_start import PendingStart
from nanny_ops.machine.procedure import guest_state, probe
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox import power, snapshot
from nanny_ops.protocol.operation import Outcome

#: Attempts at a rollback of a locked guest, and seconds between them.
TRIES, PAUSE = 3, 30.0
#: Attempts to start the guest afterwards.
STARTS = 4


def possible(context: JobContext) -> bool:
    """Return whether the plan allows a rollback and the job has a snapshot."""
    protection = context.journal.facts.get("protection") or {}
    return context.plan.rollback == "auto" and protection.get("kind") == "snapshot" and context.pve is not None


def roll_back(context: JobContext) -> str:
    """Roll the guest back, start it, and run the same probes as before. Raises StepFailed."""
    name = str(context.journal.facts["protection"]["name"])
    if context.pve is None:
        raise StepFailed(Outcome.ROLLBACK_FAILED, f"The rollback to {name} failed: {context.no_pve}")
    ran = context.journal.facts.get("found") != "stopped"
    if ran:
        _note_start(context, context.pve)
    if not context.journal.facts.get("rolled_back"):  # if true, an earlier supervisor rolled back and was killed
        _restore_snapshot(context, context.pve, name)
    context.journal.note(rolled_back=True, started=not ran)
    _start(context, context.pve, name, ran=ran)
    guest_state.await_ready(context, check_cancelled=False)
    results = probe.run_until_healthy(context, "after_rollback", check_cancelled=False)
    if unhealthy := probe.newly_unhealthy(context, results):
        failures = "; ".join(f"{result.name}: {result.reason}" for result in unhealthy)
        raise StepFailed(
            Outcome.ROLLBACK_FAILED, f"Rolled back to {name}, but the guest is still not healthy: {failures}"[:2000]
        )
    return f"Rolled back to {name}; the guest is as healthy as before."


def _restore_snapshot(context: JobContext, pve: PveGuest, name: str) -> None:
    """Roll the guest back, which stops it; retry if that fails."""
    for left in range(TRIES - 1, -1, -1):
        try:
            snapshot.rollback(pve.api, pve.find(), name, run_after=False, pace=context.pace)
        except ProxmoxError as error:
            if not left or isinstance(error, SnapshotInTheWay):
                if pve.left_in() == "running":
                    pending_start.remove(pending_start.folder_of(context.directory.parent), pve.vmid)
                message = f"The rollback to {name} failed: {error.message}"
                raise StepFailed(Outcome.ROLLBACK_FAILED, message) from error
            context.pace.sleep(PAUSE)
        else:
            return


def _start(context: JobContext, pve: PveGuest, name: str, *, ran: bool) -> None:
    """Start the guest; if it ran before and cannot be started, it is started later. Raises StepFailed."""
    for left in range(STARTS - 1, -1, -1):
        try:
            power.start(pve.api, pve.find(), pace=context.pace)
            power.await_idle(pve.api, pve.find(), snapshot.IDLE, pace=context.pace)
        except ProxmoxError as error:
            if not left:
                later = " It will be started as soon as possible." if ran else ""
                message = f"Rolled back to {name}, but the guest could not be started: {error.message}{later}"
                raise StepFailed(Outcome.ROLLBACK_FAILED, message) from error
            context.pace.sleep(PAUSE)
        else:
            break
    pending_start.remove(pending_start.folder_of(context.directory.parent), pve.vmid)


def _note_start(context: JobContext, pve: PveGuest) -> None:
    """Record that the guest has to be started, in case this process ends before that."""
    pending = PendingStart(
        vmid=pve.vmid, kind=context.job.guest, order_id=context.job.job_id, since=context.now().timestamp()
    )
    pending_start.add(pending_start.folder_of(context.directory.parent), pending)
