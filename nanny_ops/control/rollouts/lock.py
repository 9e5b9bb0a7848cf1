"""Guests that are locked, mostly by the night's backup: they wait behind the other targets and are no failure.

If a locked guest is the last one in a ring in which another target succeeded, the guest moves to the last ring, and
approvals remain valid. The wait is limited, because a lock may have been left behind by mistake.
"""

from datetime import datetime, timedelta
from typing import NamedTuple

from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.rollouts import window
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.protocol.logic.order_end import BACKUP
from nanny_ops.protocol.text.clock import EPOCH

#: How long a backup may take; a lock that lasts longer was probably left behind.
MAX_BACKUP = timedelta(hours=12)
#: The pause after an order that met a lock which the inventory does not show.
RETRY = timedelta(minutes=2)


class Wait(NamedTuple):
    """The name of the lock that a target waits for, and the reason that it shows meanwhile."""

    lock: str
    reason: str


def is_waiting(target: Target) -> bool:
    """Return whether a target waits for a lock."""
    return target.state == "pending" and target.awaited_lock is not None


def find(run: Run, target: Target, machine: Candidate) -> Wait | None:
    """Return the lock that a target has to wait for; a host's reboot waits for those of its guests."""
    if run.request.policy.mode != "apply" or target.step == "probe":
        return None
    for guest in run.locked_guests(target.scope):
        if machine.guest and guest.vmid == machine.guest.vmid:
            return _wait_for(guest.lock)
        if not machine.guest and target.step == "reboot" and (guest.node, guest.lock) == (machine.node, BACKUP):
            return Wait(BACKUP, f"Locked ({BACKUP}): the reboot waits for the backup of {guest.name}.")
    last = order_store.find(run.tx, target.order_id) if target.order_id else None
    is_recent = last and is_waiting(target) and (last.finished_at or EPOCH) > run.now - RETRY
    return Wait(target.awaited_lock, target.reason) if is_recent and target.awaited_lock else None


def met_by(run: Run, child: StoredOrder) -> Wait:
    """Return the lock that an order has met; one whose name its result does not tell counts as a backup's."""
    if child.kind == "reboot":
        lock = (child.result or {}).get("lock")
    else:
        lock = (patch_store.report_of(run.tx, child.id) or {}).get("guest_lock")
    if not lock and child.request.get("served_storages"):  # of a patch or a reboot
        return Wait(BACKUP, f"Postponed until after the other targets. {child.reason}")
    return _wait_for(lock or BACKUP)


def is_overdue(run: Run, lock: str, since: datetime) -> bool:
    """Return whether to give up: a backup may last into the next window, other locks as long as any obstacle."""
    patience, began = timedelta(seconds=run.request.wait_seconds), since
    if lock != BACKUP:
        return run.now >= began + patience
    current, _ = window.current_and_next(run.tx, run.progress, run.now)
    opened = current.start if current and (run.progress.window_id or run.progress.schedule_id) else began
    return run.now >= max(began + MAX_BACKUP, opened + patience)


def are_all_that_is_left(run: Run) -> bool:
    """Return whether the ring has only unpatched targets left that wait for a lock."""
    pending = rollout_store.in_state(run.tx, run.progress, "pending")
    waiting = bool(pending) and all(is_waiting(target) and target.step == "patch" for target in pending)
    return waiting and not rollout_store.in_state(run.tx, run.progress, "running")


def _wait_for(lock: str) -> Wait:
    return Wait(lock, f"Locked ({lock}): postponed until after the other targets.")
