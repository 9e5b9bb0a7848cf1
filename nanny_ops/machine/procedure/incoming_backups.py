"""Keep the patch and the reboot of a guest away from the backups that write to a storage which it serves.

The job asks Proxmox VE itself, since the control plane's last reading may be minutes old.
"""

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure import preflight
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.proxmox import storage_server
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome

#: Seconds between two looks; each asks every node.
PAUSE = 15


def await_end(context: JobContext) -> None:
    """Wait for such backups as long as for one of the guest itself. Raises StepFailed."""
    until = context.pace.tick() + preflight.BUSY
    while found := _obstacle(context):
        reason, end = found
        if end is not StepEnd.LOCKED or context.pace.tick() >= until:
            raise StepFailed(Outcome.BLOCKED, f"{reason} Nothing was changed.", says_unchanged=True, end=end)
        context.wait(PAUSE)


def note(context: JobContext) -> None:
    """Record a backup that has begun during the patch, which a reboot would cut off."""
    if found := _obstacle(context):
        context.remember(incoming_backup=found[0][:4096])


def _obstacle(context: JobContext) -> tuple[str, StepEnd] | None:
    storages = context.plan.served_storages
    if not storages:
        return None
    try:
        reason = storage_server.running_backup(context.pve.api if context.pve else context.root, storages)
    except MachineError as error:
        unknown = f"Whether a backup writes to a storage that this guest serves is unknown: {error.message}"
        return unknown, StepEnd.NODE_NOT_READY
    return (reason, StepEnd.LOCKED) if reason else None
