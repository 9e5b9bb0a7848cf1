"""The ways in which a step of a patch can end, and the one table that says what follows each.

A step is the patch itself, the reboot, a health check or a rollback. Whoever sees a step end gives that end a name: a
job on the node, or the control plane for an order that never began. Nobody decides more than that name. The node reads
the table for the remedies within its job, and a rollout reads it for everything after a job.

To add a way of failing, add a member to :class:`StepEnd` and its row to :data:`TABLE`, and name it where it is seen.
``docs/development/architecture.md`` has an example.
"""

from enum import Enum, StrEnum, auto
from typing import NamedTuple


class StepEnd(StrEnum):
    """How a step has ended. The values are sent by agents and stored, so they never change."""

    #: The step did its work, and the target is as healthy as before, as far as the step has looked.
    DONE = "done"
    #: The patch broke a guest, which has passed its check again after a downgrade.
    DOWNGRADED = "downgraded"
    #: The patch has left updates out, as for a failed download or a hook, and the target is as healthy as before.
    #: A rollout that goes on after failures names this end in place of the job's; ``incomplete.py`` says when.
    INCOMPLETE = "incomplete"

    # The step has changed nothing.
    #: Somebody cancelled the order before it began.
    CANCELLED = "cancelled"
    #: The order waited until the window had no time left for it.
    OUT_OF_TIME = "out_of_time"
    #: The agent did not fetch the order.
    NOT_FETCHED = "not_fetched"
    #: The guest is on another node now.
    MOVED = "moved"
    #: The guest was not running, as during a migration or a backup in the mode ``stop``.
    NOT_RUNNING = "not_running"
    #: Proxmox VE has locked the guest, mostly for its backup.
    LOCKED = "locked"
    #: The target could not resolve the name of a repository, or could not connect to it.
    NO_NETWORK = "no_network"
    #: The node lacks quorum, its API or a storage of the guest does not answer, or HA would not carry out a rollback.
    NODE_NOT_READY = "node_not_ready"
    #: The target has no room for the update, or a required snapshot is impossible; waiting mends neither.
    NO_WAY_BACK = "no_way_back"
    #: A storage of the guest lacks room, which the removal of any snapshot may free. Agents send the end above.
    STORAGE_FULL = "storage_full"
    #: Another process in the target held the lock of the package manager, such as unattended-upgrades.
    PACKAGES_LOCKED = "packages_locked"
    #: The job was killed before its script began, as by a restart of the node.
    CUT_SHORT = "cut_short"
    #: The next boot would lack a module, its initramfs or its entry in the boot loader, so the reboot was left out.
    NEXT_BOOT_UNSAFE = "next_boot_unsafe"
    #: That could not be checked, as when the guest agent is silent, so the reboot after a patch was left out.
    NEXT_BOOT_UNREAD = "next_boot_unread"
    #: There was no update to install.
    NOTHING_TO_DO = "nothing_to_do"
    #: The guest has turned out to be an appliance, which its package manager does not keep current.
    APPLIANCE = "appliance"
    #: The settings of the VM's guest agent, or SELinux, forbid it to install updates.
    AGENT_RESTRICTED = "agent_restricted"
    #: Any other failure before the first change, such as that of a pre hook, of a rehearsal or of a dry run.
    FAILED_UNCHANGED = "failed_unchanged"

    # The target was changed, and is broken.
    #: The health check, a probe or a hook that must succeed has failed.
    UNHEALTHY = "unhealthy"
    #: The job found the guest unhealthy, and could not roll it back since it had moved to another node by then.
    BROKEN_AND_MOVED = "broken_and_moved"
    #: The guest has passed its own check, but a guest that uses it fails since, even after a restart.
    BROKE_CLIENTS = "broke_clients"
    #: The guest ran before its reboot or its patch, and Proxmox VE cannot start it.
    DID_NOT_START = "did_not_start"
    #: The virtual machine was started, and neither its guest agent nor its network shows that it has booted.
    DID_NOT_BOOT = "did_not_boot"

    # The target was changed and serves as before, but the package manager stopped at a package.
    #: The job has put the package manager in order again, without the new version of that package.
    INSTALLATION_REPAIRED = "installation_repaired"
    #: The package is left half installed, and a rollback would discard little.
    INSTALLATION_STOPPED = "installation_stopped"
    #: The package is left half installed, and a rollback would discard too much of what the guest has written.
    INSTALLATION_STOPPED_LATE = "installation_stopped_late"

    # The target was changed, and its health is in doubt.
    #: The node lost sight of the guest before it had checked it: the guest moved, or Proxmox VE did not answer.
    OUT_OF_SIGHT = "out_of_sight"
    #: The guest was stopped or restarted under the script, as by a migration, so dpkg may have been cut off. If the
    #: check finds it as healthy as before, it is patched again, with a repair first.
    INTERRUPTED = "interrupted"
    #: A probe fails so soon after the reboot that its service may still be starting.
    STILL_STARTING = "still_starting"
    #: The virtual machine serves after its reboot, but its guest agent is silent, so it cannot be checked.
    AGENT_SILENT = "agent_silent"
    #: Any other failure. The outcome and the report of the order say how much is known.
    FAILED = "failed"

    # The guest was rolled back.
    #: It was checked afterwards, and is as healthy as before its patch.
    ROLLED_BACK = "rolled_back"
    #: It was not checked afterwards: the rollback was an order of its own, or HA started the guest on another node.
    ROLLED_BACK_UNCHECKED = "rolled_back_unchecked"
    #: With ``undo_losses``: it still lacks all that it was rolled back for, so the updates are not the cause.
    LOSS_STAYS = "loss_stays"
    #: The rollback failed, or the guest is not healthy after it.
    ROLLBACK_FAILED = "rollback_failed"


class Change(Enum):
    """What a step has done to its target."""

    NOTHING = auto()
    SOUND = auto()
    BROKEN = auto()
    HALF_INSTALLED = auto()
    IN_DOUBT = auto()
    UNDONE = auto()


class Next(Enum):
    """What follows the end of a step."""

    #: Take the next step, or end the target as succeeded.
    GO_ON = auto()
    #: Take the next step, and then patch the target again. If updates stay out, it fails at no cost of error budget.
    CATCH_UP = auto()
    #: Order the step again as soon as a window has time for it.
    REPEAT = auto()
    #: Have Proxmox VE read afresh, and order the step again on the node that has the guest then.
    FOLLOW = auto()
    #: Order the step again when the lock is gone; the other targets go first.
    AWAIT_LOCK = auto()
    #: Order the step again after a pause, for as long as the rollout lets a target wait.
    RETRY = auto()
    #: Order a health check on the node that has the guest; its end decides.
    CHECK = auto()
    #: Undo the updates by the remedies that ``remedy.py`` chooses. Without one, the target has failed.
    UNDO = auto()
    #: End the target as skipped, which is no failure.
    SKIP = auto()
    #: End the target as missed. The report names it, but it does not count against the error budget.
    MISS = auto()
    #: End the target as failed, which counts against the error budget of its ring.
    FAIL = auto()


class Row(NamedTuple):
    """What an end has done to the target, and what follows."""

    change: Change
    next: Next


TABLE: dict[StepEnd, Row] = {
    StepEnd.DONE: Row(Change.SOUND, Next.GO_ON),
    StepEnd.DOWNGRADED: Row(Change.SOUND, Next.GO_ON),
    # These say nothing against the updates, so none may halt a rollout.
    StepEnd.INCOMPLETE: Row(Change.SOUND, Next.CATCH_UP),
    StepEnd.CANCELLED: Row(Change.NOTHING, Next.SKIP),
    StepEnd.OUT_OF_TIME: Row(Change.NOTHING, Next.REPEAT),
    StepEnd.NOT_FETCHED: Row(Change.NOTHING, Next.MISS),
    StepEnd.MOVED: Row(Change.NOTHING, Next.FOLLOW),
    StepEnd.NOT_RUNNING: Row(Change.NOTHING, Next.FOLLOW),
    StepEnd.LOCKED: Row(Change.NOTHING, Next.AWAIT_LOCK),
    StepEnd.NO_NETWORK: Row(Change.NOTHING, Next.RETRY),
    StepEnd.NODE_NOT_READY: Row(Change.NOTHING, Next.RETRY),
    StepEnd.NO_WAY_BACK: Row(Change.NOTHING, Next.MISS),
    StepEnd.STORAGE_FULL: Row(Change.NOTHING, Next.RETRY),
    StepEnd.PACKAGES_LOCKED: Row(Change.NOTHING, Next.RETRY),
    StepEnd.CUT_SHORT: Row(Change.NOTHING, Next.RETRY),
    StepEnd.NEXT_BOOT_UNSAFE: Row(Change.NOTHING, Next.MISS),
    StepEnd.NEXT_BOOT_UNREAD: Row(Change.NOTHING, Next.RETRY),
    StepEnd.NOTHING_TO_DO: Row(Change.NOTHING, Next.GO_ON),
    StepEnd.APPLIANCE: Row(Change.NOTHING, Next.SKIP),
    StepEnd.AGENT_RESTRICTED: Row(Change.NOTHING, Next.SKIP),
    # This one needs no snapshot either, but waiting does not mend it, and it may speak against the updates.
    StepEnd.FAILED_UNCHANGED: Row(Change.NOTHING, Next.FAIL),
    # Only firm evidence undoes updates, since that removes security fixes, and may end in a rollback.
    StepEnd.UNHEALTHY: Row(Change.BROKEN, Next.UNDO),
    StepEnd.BROKEN_AND_MOVED: Row(Change.BROKEN, Next.UNDO),
    StepEnd.BROKE_CLIENTS: Row(Change.BROKEN, Next.UNDO),
    StepEnd.DID_NOT_START: Row(Change.BROKEN, Next.UNDO),
    StepEnd.DID_NOT_BOOT: Row(Change.BROKEN, Next.UNDO),
    # A repair in place discards nothing, so the job tries that first. All three hold the package back.
    StepEnd.INSTALLATION_REPAIRED: Row(Change.SOUND, Next.FAIL),
    StepEnd.INSTALLATION_STOPPED: Row(Change.HALF_INSTALLED, Next.UNDO),
    StepEnd.INSTALLATION_STOPPED_LATE: Row(Change.HALF_INSTALLED, Next.FAIL),
    # Doubt never rolls back. The snapshot is kept, and the report asks for a person.
    StepEnd.OUT_OF_SIGHT: Row(Change.IN_DOUBT, Next.CHECK),
    StepEnd.INTERRUPTED: Row(Change.IN_DOUBT, Next.CHECK),
    StepEnd.STILL_STARTING: Row(Change.IN_DOUBT, Next.CHECK),
    StepEnd.AGENT_SILENT: Row(Change.IN_DOUBT, Next.FAIL),
    StepEnd.FAILED: Row(Change.IN_DOUBT, Next.FAIL),
    # The guest works again, but its updates have failed.
    StepEnd.ROLLED_BACK: Row(Change.UNDONE, Next.FAIL),
    StepEnd.ROLLED_BACK_UNCHECKED: Row(Change.UNDONE, Next.CHECK),
    StepEnd.ROLLBACK_FAILED: Row(Change.BROKEN, Next.FAIL),
    # The guest needs a person, but none of its updates is held.
    StepEnd.LOSS_STAYS: Row(Change.UNDONE, Next.FAIL),
}


def named(value: str) -> StepEnd | None:
    """Return the end that an agent has named; None if it has named none, or one of a later release."""
    try:
        return StepEnd(value)
    except ValueError:
        return None


def follows(end: StepEnd) -> Next:
    """Return what follows an end."""
    return TABLE[end].next


def changed_nothing(end: StepEnd) -> bool:
    """Return whether a step has left its target as it found it, so that it needs neither a check nor its snapshot."""
    return TABLE[end].change is Change.NOTHING


def was_prevented(end: StepEnd) -> bool:
    """Return whether circumstances kept a step from its work, which says nothing against its target or its updates."""
    return changed_nothing(end) and follows(end) not in {Next.GO_ON, Next.FAIL}


def is_broken(end: StepEnd) -> bool:
    """Return whether there is firm evidence that a step has left its target broken."""
    return TABLE[end].change is Change.BROKEN
