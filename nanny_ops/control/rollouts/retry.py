"""When a step that has changed nothing is ordered again, and how often.

Each order carries the number of its attempt, so the limit holds across restarts and jumps of the clock.
"""

from datetime import timedelta

from nanny_ops.control.fleet import fresh_reading
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import downgrade as patch_downgrade
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.rollouts import window
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.protocol.logic import step_end
from nanny_ops.protocol.logic.step_end import Next, StepEnd

#: The pause after the first attempt; each further one is twice as long, up to the longest.
FIRST_PAUSE = timedelta(minutes=1)
LONGEST_PAUSE = timedelta(minutes=15)
#: How long a step is repeated at least in a window, when nobody is waiting for the rollout's end.
PATIENCE_AT_NIGHT = timedelta(hours=1)
#: How long a patch or a reboot is repeated at most without a window, since a person is probably waiting for it.
PATIENCE_BY_HAND = timedelta(minutes=3)


def is_allowed(run: Run, order: StoredOrder) -> bool:
    """Return whether the pauses before an order's attempt have not used up the time that a target may wait."""
    patience = timedelta(seconds=run.request.wait_seconds)
    if is_unattended(run):
        patience = max(patience, PATIENCE_AT_NIGHT)
    elif not _has_window(run) and not order.spec.is_urgent:
        patience = min(patience, PATIENCE_BY_HAND)
    waited = sum((pause_after(run, attempt) for attempt in range(order.spec.attempt)), timedelta())
    return waited < patience


def is_unattended(run: Run) -> bool:
    """Return whether a window has started a rollout, so that nobody waits for its end."""
    return _has_window(run) and not window.is_run_by_hand(run.tx, run.progress)


def _has_window(run: Run) -> bool:
    return bool(run.progress.schedule_id or run.progress.window_id or run.request.stands_in_for_schedule)


def pause_after(run: Run, attempt: int) -> timedelta:
    """Return the pause after an attempt, of which the first is 0."""
    doubled: timedelta = FIRST_PAUSE * 2 ** min(attempt, 4)
    return min(doubled, LONGEST_PAUSE, timedelta(seconds=run.request.wait_seconds))


def ask_for_reading(run: Run, target: Target) -> None:
    """Have the agents of a target's cluster read Proxmox VE now."""
    fresh_reading.ask(run.tx, target.team_id, target.scope, run.now)


def last_attempt(run: Run, target: Target, order_id: str) -> tuple[StoredOrder, Next] | None:
    """Return an order with what follows it, if that is another attempt."""
    order = order_store.find(run.tx, order_id) if order_id else None
    if order is None or order.finished_at is None or order.team_id != target.team_id:
        return None
    if order.id in {
        target.orders.failed_check,
        target.orders.undo,
    }:  # it has found the guest broken, whatever else it met
        return None
    end = patch_verdict.end_of(run.tx, order)
    is_check = order.kind == "patch" and order.spec.mode == "dry-run"
    if end is StepEnd.OUT_OF_SIGHT and (is_check or patch_downgrade.is_undo(order)):
        return order, Next.FOLLOW
    if end is StepEnd.INTERRUPTED:
        return order, Next.FOLLOW
    follows = step_end.follows(end)
    if follows is Next.AWAIT_LOCK and target.step == "probe":  # ``lock`` knows only patches and reboots
        return order, Next.RETRY
    return (order, follows) if follows in {Next.FOLLOW, Next.RETRY} else None


def is_due(run: Run, target: Target, order: StoredOrder, follows: Next) -> bool:
    """Return whether the time has come for the attempt after an order.

    A guest that was not on its node is followed as soon as Proxmox VE has been read again.
    """
    since = order.finished_at or run.now
    if since > run.now:  # the clock was set back
        return True
    if follows is Next.FOLLOW and order.vmid is not None:
        is_known = fresh_reading.read_since(run.tx, target.scope, order.vmid, since)
        if not is_known and run.now < since + fresh_reading.POLLED_WITHIN:
            return False
        if order.spec.attempt == 0:
            return True
    return run.now >= since + pause_after(run, order.spec.attempt)
