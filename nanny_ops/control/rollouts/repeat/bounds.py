"""Whether a target gets another try in this run."""

from datetime import timedelta

from nanny_ops.control.failures import condition, failure_history
from nanny_ops.control.forecasts import estimate
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.rollouts import after_failure, window
from nanny_ops.control.rollouts.repeat import catch_up, progress, rest
from nanny_ops.control.rollouts.state import ACTIVE, Run
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.protocol.logic.step_end import StepEnd

#: What a failure adds to a patch: the wait for a service that does not come, the remedy, and the check after it.
FAILURE = timedelta(minutes=10)
#: Rounds of one guest in one run; each restarts services, even if it passes.
MAX_ROUNDS = 20


def needs(run: Run, target: Target) -> timedelta:
    """Return the time for a target's next patch; after a failure, that includes another one."""
    usual = timedelta(seconds=target.patch_seconds + target.reboot_seconds)
    record = progress.record_of(target)
    if not (run.request.continues and progress.is_open(target) and record.is_search):
        return usual
    return max(usual + FAILURE, timedelta(seconds=max(one.seconds for one in record.tries) * estimate.MARGIN))


def stop(run: Run, target: Target) -> str:
    """Return the code of ``STOPS`` for which a target between two tries gets no further one; empty if it gets one."""
    own, record = progress.history(run, target), progress.record_of(target)
    if record.failures > 1 or not (catch_up.is_wanted(run, target, own) or _has_work(run, target)):
        return "postponed" if record.rollbacks and rest.of(run, target).later else "done"
    if len(target.orders.rounds) >= MAX_ROUNDS:
        return "tries"
    if condition.is_given_up(own):
        return "given_up"
    if run.progress.state not in ACTIVE or run.ring.skipped:
        return "stopped"
    return "" if _has_time(run, target) else "window"


def _has_time(run: Run, target: Target) -> bool:
    current, _ = window.current_and_next(run.tx, run.progress, run.now)
    if current is not None:
        return run.now + needs(run, target) < current.end
    # If the clock was set back, the window will open again.
    first = order_store.find(run.tx, target.orders.rounds[0].patch)
    return first is not None and run.now < first.created_at


def _has_work(run: Run, target: Target) -> bool:
    """Return whether a patch without the suspects of the last one could install anything."""
    record = progress.record_of(target)
    last = record.try_of(target.orders.rounds[-1].patch)
    patch = order_store.find(run.tx, last.order_id) if last else None
    if last is None or patch is None:
        return False
    if last.is_rolled_back:
        # Otherwise an incomplete patch before the rollback would stay the last word on the guest.
        return bool(rest.of(run, target).now) or any(one.is_incomplete for one in record.tries)
    own = progress.history(run, target)
    if last.result == "passed":  # an interrupted patch has tried nothing to the end
        is_interrupted = patch_store.read_report(run.tx, patch.id).end == StepEnd.INTERRUPTED
        return is_interrupted and not condition.needs_repair_check(own)
    versions = [(one.name, one.version) for one in failure_history.tried(run.tx, patch)]
    held = after_failure.suspects_of(run).on(target.place, versions)
    if not held:  # the same try would follow
        return False
    return (last.on_clone and len(held) < len(versions)) or failure_history.has_unreached(run.tx, patch, own)
