"""The changes of a target's state. Each one judges the target anew and writes it.

====================  ==================================================================================
state                 means
====================  ==================================================================================
``pending``           Its ``step`` has no order yet, or is to be ordered again.
``running``           The order of its step is open.
``succeeded``         All its steps are done.
``failed``            A step has failed; it counts against the error budget of its ring.
``missed``            A step could not begin; it needs attention, but costs no budget.
``skipped``           It is left out, as a stopped guest is.
====================  ==================================================================================
"""

from dataclasses import replace
from datetime import datetime

from nanny_ops.control.rollouts import lock, target_end, verification
from nanny_ops.control.rollouts import verdict as rollout_verdict
from nanny_ops.control.rollouts.repeat import advance, bounds, progress
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.rollout import TargetState, TargetStep

GONE = "The target no longer exists, or is no longer in the team."
_OPEN = frozenset({"pending", "running"})


def change(run: Run, target: Target, changed: Target) -> None:
    """Give a target the values of its ``changed`` copy, and write it if any differs."""
    if changed.state in {"failed", "missed", "skipped"} and progress.is_between_rounds(run, target):
        _end_tries(run, target, "obstacle", changed.reason)
        return
    was_open = target.state in _OPEN
    _write(run, target, changed)
    if was_open and target.state not in _OPEN:
        _write(run, target, advance.after_round(run, target))
        if target.state in _OPEN:
            end_tries_if_due(run, target)
        else:
            advance.after_end(run, target)


def _write(run: Run, target: Target, changed: Target) -> None:
    if changed == target:
        return
    if target.orders.rounds or changed.orders.rounds:
        run.undecided = None
    vars(target).update(vars(changed))
    rollout_verdict.save(run.tx, run.request, target, run.progress.rings[target.ring].accept)


def end(run: Run, target: Target, state: TargetState, outcome: str | None, reason: str) -> None:
    """End a target as succeeded, failed, missed or skipped."""
    ended = replace(target, state=state, outcome=outcome, reason=reason, waiting_since=None, awaited_lock=None)
    change(run, target, ended)


def wait(run: Run, target: Target, reason: str, since: datetime | None = None) -> None:
    """Leave a target at its step without an order; ``since`` is when a wait began that has a time limit."""
    change(run, target, replace(target, state="pending", reason=reason, waiting_since=since, awaited_lock=None))


def go_to(run: Run, target: Target, changed: Target, step: TargetStep, reason: str = "") -> None:
    """Take a target to a step; ``changed`` is its copy with the outcome and the orders that it has by then."""
    moved = replace(changed, state="pending", step=step, reason=reason, waiting_since=None, awaited_lock=None)
    change(run, target, moved)


def await_lock(run: Run, target: Target, found: lock.Wait) -> None:
    """Let a target wait for a lock of Proxmox VE, or give it up if the lock has lasted too long."""
    since = target.waiting_since or run.now
    if lock.is_overdue(run, found.lock, since):
        advice = "If no Proxmox VE task is running, remove the lock with 'pct unlock' or 'qm unlock'."
        give_up(run, target, Outcome.BLOCKED, f"Locked ({found.lock}) for too long. {advice}")
    else:
        waiting = replace(target, state="pending", reason=found.reason, waiting_since=since, awaited_lock=found.lock)
        change(run, target, waiting)


def give_up(run: Run, target: Target, outcome: str, reason: str) -> None:
    """End a target whose step cannot begin. It is missed, unless it was changed and cannot be shown healthy."""
    if target.step == "patch":
        end(run, target, "missed", outcome, reason)
    elif target.step == "reboot":
        end(run, target, "missed", outcome, f"Patched, but not rebooted. {reason}")
    elif target.orders.rollback:
        unseen = (
            f"Rolled back to {verification.snapshot_of(run, target)}, but no health check confirmed that the guest is "
            "healthy."
        )
        fail(run, target, Outcome.ROLLBACK_FAILED, f"{unseen} {reason} {target_end.cause_of_rollback(run, target)}")
    elif target.orders.failed_check:
        cause = target_end.cause_of_rollback(run, target)
        fail(run, target, Outcome.UNHEALTHY, f"{cause} The guest could not be repaired. {reason}")
    else:
        fail(run, target, Outcome.UNHEALTHY, reason)


def fail(run: Run, target: Target, outcome: str | None, reason: str) -> None:
    """End a target as failed."""
    orders = target.orders
    if orders.failed_check:
        # The verdict reads the evidence from the order ``probe``, which by now is a remedy or the check after it.
        is_check = orders.failed_check not in {orders.patch, orders.reboot}
        target.orders = replace(orders, probe=orders.failed_check if is_check else "")
    end(run, target, "failed", outcome, reason)


def end_tries_if_due(run: Run, target: Target) -> None:
    """End a target between two tries that gets no further one."""
    if progress.is_between_rounds(run, target) and (stop := bounds.stop(run, target)):
        _end_tries(run, target, stop, "")


def end_tries_by_recheck(run: Run, target: Target, recheck_id: str) -> None:
    """End a target between two tries whose recheck has found a loss."""
    ended = advance.close(run, target, "obstacle", "")
    _write(run, target, replace(ended, orders=replace(ended.orders, recheck=recheck_id)))
    advance.after_end(run, target)


def _end_tries(run: Run, target: Target, stop: str, detail: str) -> None:
    _write(run, target, advance.close(run, target, stop, detail))
    advance.after_end(run, target)
