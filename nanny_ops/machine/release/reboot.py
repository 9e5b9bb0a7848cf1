"""Reboot a guest within its upgrade, and wait until it has booted."""

import time

from nanny_ops.errors import GuestLeftStopped, MachineError, ProxmoxError, ProxmoxUnreachable
from nanny_ops.machine.launch import pending_start
from nanny_ops.machine.launch.pending_start import PendingStart
from nanny_ops.machine.procedure import next_boot, preflight
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox import power
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome

STEP = "reboot"
#: Seconds for the shutdown, which is never forced; until a guest must run programs; and for its services to start.
SHUTDOWN, SILENT, STARTING = 600, 900, 240
PAUSE = 2.0
#: Attempts at a reboot while the API does not answer, and seconds between them.
TRIES, RETRY_PAUSE = 4, 30.0
#: Exits with 3 while systemd is booting; at first it does not even answer.
_BOOTED = """
case $(readlink -f /sbin/init) in *systemd) ;; *) exit 0 ;; esac
case $(systemctl is-system-running 2>/dev/null) in running|degraded|maintenance) exit 0 ;; esac
exit 3
"""


def reboot(context: JobContext) -> str:
    """Reboot the guest, or start it if a killed supervisor has left it stopped.

    Raises StepFailed: ``not_rebooted`` if it runs on as it was, and ``unhealthy`` if it does not come back.
    """
    if context.pve is None:
        raise StepFailed(Outcome.NOT_REBOOTED, f"Proxmox VE cannot be reached: {context.no_pve}")
    if not context.journal.facts.rebooted:
        _require_next_boot(context, context.pve)
        try:
            _restart_patiently(context, context.pve)
        except ProxmoxError as error:
            if isinstance(error, GuestLeftStopped) or context.pve.left_in() == "stopped":
                raise StepFailed(Outcome.UNHEALTHY, f"The guest does not start: {error.message}") from error
            raise StepFailed(Outcome.NOT_REBOOTED, error.message) from error
        context.remember(rebooted=True)
    if context.pve.left_in() == "gone":  # its silence here would look like a failed boot
        reason = "The guest was rebooted, and HA has started it on another node, where it was not checked."
        raise StepFailed(Outcome.TARGET_LOST, reason, end=StepEnd.OUT_OF_SIGHT)
    return _await_boot(context)


def _require_next_boot(context: JobContext, pve: PveGuest) -> None:
    """Raise StepFailed if the next boot of a running VM is not proven."""
    if context.job.guest != "qemu" or pve.left_in() != "running":
        return
    found = next_boot.of_target(context.target)
    if found.end is not None:
        raise StepFailed(Outcome.NOT_REBOOTED, found.text)


def _restart_patiently(context: JobContext, pve: PveGuest) -> None:
    """Repeat a restart whose request got no answer. It may have arrived; a guest that it has stopped is started."""
    for left in range(TRIES - 1, -1, -1):
        try:
            _restart(context, pve)
        except ProxmoxError as error:
            is_unanswered = isinstance(error, ProxmoxUnreachable) or isinstance(error.__cause__, ProxmoxUnreachable)
            if not (left and is_unanswered):
                raise
            context.pace.sleep(RETRY_PAUSE)  # a cancellation must not leave the guest stopped
        else:
            return


def _restart(context: JobContext, pve: PveGuest) -> None:
    """Restart the guest; from its shutdown until it runs again, it is recorded for the guest starter."""
    guest, folder = pve.find(), pending_start.folder_of(context.directory.parent)

    def note() -> None:
        if not context.journal.facts.was_stopped:
            since = time.time() + SHUTDOWN  # a stop within this time is ours
            pending = PendingStart(vmid=pve.vmid, kind=context.job.guest, order_id=context.job.job_id, since=since)
            pending_start.add(folder, pending)

    power.await_idle(pve.api, guest, preflight.BUSY, pace=context.pace)
    if power.current(pve.api, guest).get("status") == "stopped":
        power.start(pve.api, guest, pace=context.pace)
    else:
        power.reboot(pve.api, guest, timeout=SHUTDOWN, pace=context.pace, on_start=note)
    pending_start.remove(folder, pve.vmid)


def _await_boot(context: JobContext) -> str:
    """Wait until the guest has booted; a service that is slow to start is left to the health check."""
    began = context.pace.tick()
    while True:
        try:
            code = context.target.command(["sh", "-c", _BOOTED], 10).exit_code
        except MachineError:
            code = None
        seconds = context.pace.tick() - began
        if code == 0:
            return "The guest has booted."
        if code == 3 and seconds >= STARTING:
            return f"The guest is still starting its services after {STARTING} s."
        if seconds >= SILENT:
            raise StepFailed(Outcome.UNHEALTHY, f"The guest runs no program {SILENT // 60} minutes after its reboot.")
        context.wait(PAUSE)
