"""Reboot a guest after a downgrade or a reinstallation, for a failure that has shown only after its reboot.

Without a reboot, such a failure could neither end nor return. Proxmox VE's own reboot is used, since it keeps an HA
guest on this node.
"""

from nanny_ops.errors import GuestLeftStopped, ProxmoxError, ProxmoxGone
from nanny_ops.machine.launch import pending_start
from nanny_ops.machine.launch.pending_start import PendingStart
from nanny_ops.machine.procedure import guest_state, start_check
from nanny_ops.machine.procedure.guest_rollback import OWN_STOP, may_pass
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox import power
from nanny_ops.protocol.operation import Outcome

STEP = "reboot"
#: Seconds for which a lock or a lost quorum is waited out, and between two attempts.
PATIENCE, PAUSE = 900.0, 15.0


def is_wanted(context: JobContext) -> bool:
    """Return whether a job reboots its guest after it has changed packages."""
    order = context.plan.undo or context.plan.downgrade
    return order is not None and order.reboots and context.job.vmid is not None


def has_run(context: JobContext) -> bool:
    """Return whether the guest was rebooted after the job's last change."""
    step = context.journal.ended(STEP)
    return is_wanted(context) and step is not None and step.outcome == "ok"


def run(context: JobContext) -> str:
    """Reboot the guest, and wait until it runs programs. Raises StepFailed, ProxmoxError."""
    if (pve := context.pve) is None:
        raise StepFailed(Outcome.NOT_REBOOTED, f"The guest was not rebooted. {context.no_pve}")
    until = context.pace.tick() + PATIENCE
    while True:
        try:
            _restart(context, pve)
        except ProxmoxError as error:
            is_final = isinstance(error, GuestLeftStopped) or not (may_pass(error) or isinstance(error, ProxmoxGone))
            if is_final or context.pace.tick() >= until:
                raise
            context.pace.sleep(PAUSE)
        else:
            guest_state.await_ready(context, check_cancelled=False)
            return "The guest was rebooted, since its failure had shown only after a reboot."


def _restart(context: JobContext, pve: PveGuest) -> None:
    """Raise ProxmoxError; the guest starter then starts a guest that was left stopped."""
    guest, starts = pve.find(), pending_start.folder_of(context.directory.parent)

    def note_start() -> None:
        since = context.now().timestamp() + OWN_STOP
        pending_start.add(
            starts, PendingStart(vmid=guest.vmid, kind=guest.kind, order_id=context.job.job_id, since=since)
        )

    power.await_idle(pve.api, guest, OWN_STOP, pace=context.pace)
    if power.current(pve.api, guest).get("status") == "stopped":  # as after an earlier supervisor
        power.start(pve.api, guest, pace=context.pace)
    else:
        start_check.check_node(pve.api, guest)
        power.reboot(pve.api, guest, force=True, pace=context.pace, on_start=note_start)
    pending_start.remove(starts, guest.vmid)
