"""What a failed rollback task has left of its guest, and the way out.

Proxmox VE checks the storages, stops the guest, sets the lock ``rollback``, rolls each disk back in turn, and removes
the lock. A task that fails undoes nothing. So without the lock no disk was touched, and with it any disk may have been.
"""

import re

from nanny_ops.errors import MachineError, ProxmoxError, RollbackInterrupted, TaskFailed
from nanny_ops.machine.proxmox import power, snapshot, thin_pool
from nanny_ops.machine.proxmox.guest_location import Guest
from nanny_ops.machine.proxmox.root import RootApi
from nanny_ops.machine.proxmox.task import Api
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.snapshot import rollback_command

LOCK = "rollback"
#: Lines of the task's log that a reason quotes, and characters of each.
LOG_LINES, LOG_WIDTH = 4, 200
#: Proxmox VE's errors that prove a disk to be untouched: a rollback on ZFS is atomic, and LVM's begins with lvremove.
_DISK_UNTOUCHED = re.compile(
    r"zfs error: cannot (?:rollback|open)"
    r"|lvremove '\S+' error:\s+Logical volume .* in use"
    r"|storage '\S+' is not online"
    r"|could not activate storage"
)


def settle(api: Api, root: RootApi, guest: Guest, name: str, failure: ProxmoxError) -> ProxmoxError:
    """Return the error to report for a failed task, and remove its lock if the guest can safely start.

    That is ``failure`` itself if the task has left no lock, and RollbackInterrupted if the lock stays. Raises
    ProxmoxError if the guest cannot be read.
    """
    if "lock" in failure.details:  # it has met a lock, and set none
        return failure
    if power.current(api, guest).get("lock") != LOCK:
        return failure
    if _is_untouched(api, guest, name, failure):
        try:
            root.unlock(guest)
        except MachineError as error:
            state = f"The {guest} is stopped and locked by this rollback, and its disk is unchanged. {error.message}"
            commands = f"'{guest.program} unlock {guest.vmid}' and '{guest.program} start {guest.vmid}'"
            return _interrupted(failure, state, f"Run {commands}.")
        state = "Its disk is unchanged, and the lock of this rollback was removed."
        return TaskFailed(f"{_sentence(failure)} {state}{_log(failure)}", **failure.details)
    state = f"The {guest} is stopped and locked by this rollback; its disks may be partly rolled back."
    return _interrupted(failure, state, way_out(api, guest, name))


def unseen(api: Api, guest: Guest, name: str, failure: ProxmoxError) -> RollbackInterrupted:
    """Return the error to report for a failed task whose guest could not be read afterwards."""
    state = f"The state of the {guest} could not be read; this rollback may have left it stopped and locked."
    return _interrupted(failure, state, f"If the guest is locked: {way_out(api, guest, name)}")


def way_out(api: Api, guest: Guest, name: str) -> str:
    """Return what an admin has to do for a guest that a rollback to ``name`` has left locked."""
    try:
        first = thin_pool.lost_volume_advice(api, guest, name)
    except ProxmoxError:
        first = (
            "On LVM-thin, a volume may be gone; "
            f"'lvcreate -kn -n VOLUME -s GROUP/snap_VOLUME_{name}' creates it again from the snapshot."
        )
    program, vmid = guest.program, guest.vmid
    commands = f"'{program} unlock {vmid}', '{rollback_command(program, vmid, name)}' and '{program} start {vmid}'"
    return f"{first or 'Fix the error that the Proxmox VE task reported.'} Then run {commands}."


def _interrupted(failure: ProxmoxError, state: str, steps: str) -> RollbackInterrupted:
    message = f"{_sentence(failure)} {state} {steps}{_log(failure)}"
    return RollbackInterrupted(message, way_out=steps[:4096], **failure.details)


def _is_untouched(api: Api, guest: Guest, name: str, failure: ProxmoxError) -> bool:
    """Return whether the task has changed no disk; of several disks, it may have rolled back an earlier one."""
    if not _DISK_UNTOUCHED.match(str(failure.details.get("exit_status", ""))):
        return False
    return len(snapshot.disks_of(guest, api.get(f"{guest.path}/snapshot/{name}/config") or {})) == 1


def _sentence(failure: ProxmoxError) -> str:
    """Return the task's own error, without the advice that is meant for other tasks with the same words."""
    return f"{plain(str(failure.details['exit_status']))[:300].rstrip('. ')}."


def _log(failure: ProxmoxError) -> str:
    """Return the end of the task's log, without the line that repeats its error."""
    lines = [line.strip() for line in failure.details.get("log", ()) if not line.startswith("TASK ")]
    quoted = " | ".join(plain(line)[:LOG_WIDTH] for line in lines[-LOG_LINES:])
    return f" The task's log: {quoted}" if quoted else ""
