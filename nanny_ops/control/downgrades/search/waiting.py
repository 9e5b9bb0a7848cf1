"""How long a search waits: for a target that it cannot reach, and for a failure that a restart hides for a while.

A service that dies when it is used runs after each step, whatever its version. The search learns from its own failed
tests how long such a failure takes to return, and a passed test counts only if it has lasted several times as long.
"""

from datetime import timedelta

from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades.parent_order import ParentOrder
from nanny_ops.control.downgrades.progress import SearchProgress
from nanny_ops.control.downgrades.search import failures
from nanny_ops.control.downgrades.symptom_result import MAX_SILENCE
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.protocol.downgrade_run import SearchStep
from nanny_ops.protocol.logic import silence, step_end
from nanny_ops.protocol.logic.step_end import Next
from nanny_ops.protocol.operation import Outcome

#: The pauses between the attempts of one order; together about half an hour.
PAUSES = tuple(timedelta(seconds=seconds) for seconds in (20, 40, 60, 120, 240, 480, 900))


def was_out_of_reach(tx: Tx, child: StoredOrder) -> bool:
    """Return whether an order has changed nothing for a reason that ends by itself, such as a reboot or a backup."""
    if child.outcome == Outcome.TARGET_STOPPED and patch_verdict.of(child).changed is False:
        return True
    end = patch_verdict.end_of(tx, child)
    return step_end.changed_nothing(end) and step_end.follows(end) in (Next.FOLLOW, Next.AWAIT_LOCK, Next.RETRY)


def pause(run: ParentOrder, search: SearchProgress, why: str) -> bool:
    """Begin the next pause; return False if the search has used them all."""
    if search.pauses >= len(PAUSES):
        return False
    search.paused_until = run.now + PAUSES[search.pauses]
    search.pauses += 1
    run.wait(search.paused_until, f"Waiting to try again. {why}".strip())
    return True


def is_paused(run: ParentOrder, search: SearchProgress) -> bool:
    """Return whether a search was woken before the end of its pause, and schedule that end."""
    if search.paused_until is None or run.now >= search.paused_until:
        return False
    run.due_at = search.paused_until
    return True


def required(search: SearchProgress, *, has_all_updates: bool = False) -> timedelta:
    """Return how long a test of a delayed failure must last to pass."""
    if (delay := _delay(search)) is None:
        return failures.PATIENCE if has_all_updates else silence.MINIMUM
    return silence.required(delay)


def is_too_rare(search: SearchProgress) -> bool:
    """Return whether the failure takes so long to return that no test can show its end."""
    return required(search) > MAX_SILENCE


def has_seen_failure(search: SearchProgress) -> bool:
    """Return whether passed tests prove anything; those of a delayed failure do only once that has returned."""
    return not search.delayed or _delay(search) is not None


def valid_steps(search: SearchProgress) -> list[SearchStep]:
    """Return the tests without those that passed, but have since turned out to be too short."""
    needed = required(search).total_seconds()
    too_short = {int(index) for index, seconds in search.durations.items() if seconds < needed}
    return [one for index, one in enumerate(search.steps) if one.result != "works" or index not in too_short]


def _delay(search: SearchProgress) -> timedelta | None:
    """Return the longest time that the failure took to return after a step; None if it has not returned."""
    seconds = [took for index, took in search.durations.items() if search.steps[int(index)].result == "fails"]
    return timedelta(seconds=max(seconds)) if seconds else None
