"""Errors of Proxmox VE: API, tasks, guests and QEMU guest agents; they never become HTTP responses."""

from nanny_ops.errors.machine import MachineError


class ProxmoxError(MachineError):
    """Proxmox VE returned an error."""

    code = "proxmox_error"


class ProxmoxUnauthorized(ProxmoxError):
    """Proxmox VE does not accept the API token."""

    code = "proxmox_unauthorized"


class ProxmoxForbidden(ProxmoxError):
    """The API token lacks a privilege."""

    code = "proxmox_forbidden"


class ProxmoxGone(ProxmoxError):
    """The guest does not exist on that node."""

    code = "proxmox_gone"


class ProxmoxUnreachable(ProxmoxError):
    """The Proxmox VE API cannot be reached."""

    code = "proxmox_unreachable"


class NoQuorum(ProxmoxError):
    """The cluster has no quorum, so nothing can be changed or started; bring more of its nodes online."""

    code = "no_quorum"


class GuestLocked(ProxmoxError):
    """The guest is locked, or busy with another task."""

    code = "guest_locked"


class GuestStopped(ProxmoxError):
    """The guest is not running."""

    code = "guest_stopped"


class GuestRunning(ProxmoxError):
    """The guest is already running."""

    code = "guest_running"


class SnapshotImpossible(ProxmoxError):
    """The guest's storage does not support snapshots."""

    code = "snapshot_impossible"


class SnapshotNeeded(ProxmoxError):
    """The snapshot cannot be removed, because a clone or another snapshot depends on it."""

    code = "snapshot_needed"


class BackupFreezes(ProxmoxError):
    """The backup would suspend the guest, because its storage does not support snapshots."""

    code = "backup_freezes"


class BackupLimit(ProxmoxError):
    """The storage has the maximum number of protected backups of this guest; remove a backup, or raise the limit."""

    code = "backup_limit"


class SnapshotInTheWay(ProxmoxError):
    """The guest cannot be rolled back to this snapshot, because newer ones exist; remove those first."""

    code = "snapshot_in_the_way"


class SnapshotHeld(ProxmoxError):
    """The snapshot is not removed for now, because another tool holds it on ZFS or a replication needs it."""

    code = "snapshot_held"


class GuestLeftLocked(ProxmoxError):
    """The removal of a snapshot failed, and its lock keeps the guest from starting; unlock the guest."""

    code = "guest_left_locked"


class RollbackUnsafe(ProxmoxError):
    """The rollback was not started, because it would fail or damage the guest."""

    code = "rollback_unsafe"


class StateNotKept(RollbackUnsafe):
    """The guest was neither rolled back nor downgraded, because its current state cannot be kept."""

    code = "state_not_kept"


class RollbackInterrupted(ProxmoxError):
    """The rollback failed half-way; the guest is stopped and locked, and its disks need repair."""

    code = "rollback_interrupted"

    @property
    def way_out(self) -> str:
        """Return the part of the message that says what an admin has to do."""
        return str(self.details.get("way_out", ""))


class TaskFailed(ProxmoxError):
    """A Proxmox VE task failed."""

    code = "task_failed"


class GuestLeftStopped(TaskFailed):
    """The guest was shut down for a reboot and could not be started again."""

    code = "guest_left_stopped"


class TaskUnfinished(ProxmoxError):
    """A Proxmox VE task exceeded its time limit, and may still be running."""

    code = "task_unfinished"


class TaskLost(ProxmoxError):
    """Proxmox VE does not know the task; its result is unknown."""

    code = "task_lost"


class GuestAgentError(ProxmoxError):
    """The QEMU guest agent returned an error."""

    code = "guest_agent_error"


class GuestAgentOff(GuestAgentError):
    """The QEMU guest agent is disabled in the VM's configuration; enable it and restart the VM."""

    code = "guest_agent_off"


class GuestAgentSilent(GuestAgentError):
    """The QEMU guest agent does not respond; check that it is installed and running in the VM."""

    code = "guest_agent_silent"


class GuestAgentFrozen(GuestAgentSilent):
    """The VM's file systems stay frozen, as for a snapshot, so its guest agent runs nothing."""

    code = "guest_agent_frozen"


class GuestAgentForbids(GuestAgentError):
    """The configuration of the QEMU guest agent in the VM forbids this command."""

    code = "guest_agent_forbids"


class GuestProgramMissing(GuestAgentError):
    """The program cannot be started in the VM."""

    code = "guest_program_missing"


class GuestProgramLost(GuestAgentError):
    """The QEMU guest agent does not know the program any more; its result is unknown."""

    code = "guest_program_lost"


class GuestProgramUnfinished(GuestAgentError):
    """A program in the VM exceeded its time limit; it may still be running."""

    code = "guest_program_unfinished"


class GuestFileDamaged(GuestAgentError):
    """A file was transferred incompletely."""

    code = "guest_file_damaged"
