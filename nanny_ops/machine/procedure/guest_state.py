"""Start a stopped guest, wait until it can run programs, and restore its state at the end."""

from nanny_ops.errors import MachineError, ProxmoxError, TaskFailed
from nanny_ops.machine.launch import pending_start
from nanny_ops.machine.procedure import preflight
from nanny_ops.machine.procedure.job_context import JobContext, Skip
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox import ha, power
from nanny_ops.machine.proxmox.guest_location import Guest
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import LeftIn

#: Seconds to wait for a started guest to run programs, and between two attempts.
READY, PAUSE = 240.0, 2.0
#: Minimum time for a shutdown in seconds; attempts to stop a locked guest, and seconds between them.
SHUTDOWN, STOP_TRIES, STOP_PAUSE = 90, 4, 15.0
#: Exits with 0 once the guest has booted, or if it does not use systemd.
_STARTED = """
command -v systemctl >/dev/null || exit 0
case $(systemctl is-system-running 2>/dev/null) in initializing|starting) exit 1 ;; esac
exit 0
"""


def start(context: JobContext) -> str:
    """Start a guest that was stopped and wait until it can run programs. Raises StepFailed, ProxmoxError."""
    if context.pve is None or not context.journal.facts.was_stopped:
        raise Skip("The guest is already running.")
    api, guest = context.pve.api, context.pve.find()
    status = power.current(api, guest)
    managed = ha.manages(status)
    ha.check(guest, status)
    # Recorded before the start: after a crash, the next supervisor has to stop the guest and restore its HA state.
    context.journal.note(started_guest=True, ha_wanted=_ha_state(context, guest) if managed else "")
    power.start(api, guest, pace=context.pace)
    if managed:
        context.pve.find()  # ends the job as moved if HA has started it on another node, where restore() stops it
    try:
        await_ready(context)
    finally:  # a restricted guest agent is also the better reason for a wait in vain
        preflight.check_guest_agent(context, context.pve)
    return "The guest was stopped and has been started for this job."


def await_ready(context: JobContext, *, check_cancelled: bool = True) -> None:
    """Wait up to :data:`READY` seconds until the target can run programs. Raises StepFailed."""
    until = context.pace.tick() + READY
    while not _is_ready(context):
        if context.pace.tick() >= until:
            message = f"In {context.target_name} no program could be run within {READY:.0f} s after the start."
            raise StepFailed(Outcome.TARGET_STOPPED, message)
        if check_cancelled:
            context.wait(PAUSE)
        else:
            context.pace.sleep(PAUSE)


def restore(context: JobContext) -> str:
    """Stop a guest that this job started, whatever the job's outcome and on whichever node. Raises StepFailed, Skip."""
    if context.pve is None or not context.journal.facts.started_guest:
        raise Skip("The guest was not started by this job.")
    if context.job.vmid in {
        entry.vmid for entry in pending_start.list_pending(pending_start.folder_of(context.directory.parent))
    }:
        context.journal.note(started_guest=False)
        raise Skip("The guest is left running: it was stopped only because an earlier task could not start it again.")
    for left in range(STOP_TRIES - 1, -1, -1):
        start_time = context.pace.tick()
        try:
            _stop(context, context.pve)
        except ProxmoxError as error:
            if isinstance(error, TaskFailed) and context.pace.tick() - start_time >= _shutdown_time(context):
                message = f"The guest was stopped before and is still running: it did not shut down. {error.message}"
                raise StepFailed(Outcome.AGENT_ERROR, message) from error
            if not left:
                message = f"The guest was stopped before and could not be stopped again: {error.message}"
                raise StepFailed(Outcome.AGENT_ERROR, message) from error
            context.pace.sleep(STOP_PAUSE)
        else:
            break
    _restore_ha_state(context, context.pve)
    return "The guest is stopped again, as before."


def left_in(context: JobContext) -> LeftIn:
    """Return the current state of the target if it is known; Proxmox VE reports a frozen guest as running."""
    if context.job.vmid is None:
        return "running"
    return "" if context.pve is None else context.pve.left_in()


def _shutdown_time(context: JobContext) -> int:
    """Return the time limit of a shutdown in seconds: at least that of the script, since databases may need it."""
    return max(SHUTDOWN, context.job.timeout_seconds)


def _stop(context: JobContext, pve: PveGuest) -> None:
    guest = pve.anywhere()
    if power.current(pve.api, guest).get("status") == "stopped":
        return
    power.shutdown(pve.api, guest, timeout=_shutdown_time(context), pace=context.pace)


def _ha_state(context: JobContext, guest: Guest) -> str:
    """Return the requested HA state of a guest, empty if it cannot be read."""
    assert context.pve is not None  # noqa: S101  the caller found the guest through it
    try:
        return ha.requested_state(context.pve.api, guest)
    except ProxmoxError as error:
        context.notes.append(f"The HA state requested for {guest} could not be read: {error.message}")
        return ""


def _restore_ha_state(context: JobContext, pve: PveGuest) -> None:
    """Restore the requested HA state; if that fails, only a note is added, since the guest itself is as before."""
    wanted = context.journal.facts.ha_wanted
    if not wanted:
        return
    guest = Guest(pve.node, context.job.guest, pve.vmid)
    try:
        ha.restore_state(pve.api, guest, wanted, pace=context.pace)
    except ProxmoxError as error:
        command = f"ha-manager set {guest.sid} --state {wanted}"
        context.notes.append(
            f"The requested HA state was '{wanted}' and could not be restored; run '{command}'. {error.message}"
        )


def _is_ready(context: JobContext) -> bool:
    try:
        result = context.target.command(["sh", "-c", _STARTED], 10)
    except MachineError:
        return False
    return result.exit_code == 0 and not result.timed_out
