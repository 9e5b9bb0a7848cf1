"""Whether a target gets another try in this run. Each one costs time, and a failed one downtime and writes."""

from datetime import timedelta

from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patching import estimate
from nanny_ops.control.patching.failure import condition, failure_history
from nanny_ops.control.patching.failure.failure_history import FailureHistory
from nanny_ops.control.patching.failure.search.pool import Trial
from nanny_ops.control.patching.failure.search.state import Search
from nanny_ops.control.patching.store import patch_store
from nanny_ops.control.rollouts import after_failure, verification, window
from nanny_ops.control.rollouts.state import ACTIVE, Run
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.rollouts.tries import catch_up, progress
from nanny_ops.protocol.logic import way_back
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.logic.way_back import Way
from nanny_ops.protocol.search import MAX_DOWNTIME_MINUTES, SearchRecord

#: The time that a try on a clone is given at least; the guest's earlier patches say little about two boots of a clone.
CLONE = timedelta(seconds=estimate.DEFAULT_PATCH["apply"])
#: What a failure adds to a patch: the wait for a service that does not come, the rollback, and the check after it.
FAILURE = timedelta(minutes=10)
#: Rounds of one guest in one run; each restarts services, even if it passes.
MAX_ROUNDS = 20
#: Rollbacks in one run after which a spared guest gets only updates that are no longer suspected.
MAX_ROLLBACKS_IF_SPARED = 3


def needs(run: Run, target: Target) -> timedelta:
    """Return the time for a target's next patch; for a try, that includes its failure and its rollback."""
    usual = timedelta(seconds=target.patch_seconds + target.reboot_seconds)
    if progress.is_on_clone(run, target):
        return max(usual, CLONE)
    if not run.request.tries_on_guest:
        return usual
    if not progress.is_open(target) and not after_failure.suspects_of(run).of(target.place).search.has_next_try:
        return usual
    longest = max((one.seconds for one in progress.record_of(target).tries if not one.on_clone), default=0)
    return max(usual + FAILURE, timedelta(seconds=longest * estimate.MARGIN))


def stop(run: Run, target: Target) -> str:
    """Return the code of ``STOPS`` for which a target between two tries gets no further one; empty if it gets one."""
    own, record = progress.history(run, target), progress.record_of(target)
    search = own.search
    if not search.for_clone:
        if not (catch_up.is_wanted(run, target, own) or _has_work(run, target, own)):
            return _without_work(search)
        if found := _on_guest(run, target, search, record):
            return found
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


def _has_work(run: Run, target: Target, own: FailureHistory) -> bool:
    """Return whether another patch of the guest could install anything."""
    last = progress.record_of(target).try_of(target.orders.rounds[-1].patch)
    patch = order_store.find(run.tx, last.order_id) if last else None
    if last is None or patch is None:
        return False
    if last.is_incomplete and (condition.needs_repair_check(own) or not run.request.tries_on_guest):
        return False
    if last.result == "loss_stays" or (own.search.clones and own.search.clones.passed):
        return True
    if verification.report_of(run, patch.id).end == StepEnd.INTERRUPTED:  # it has tried nothing to the end
        return True
    if (
        last.result == "failed"
        and not failure_history.rank(run.tx, patch, failure_history.tried(run.tx, patch)).versions
    ):
        return last == progress.record_of(target).first and last.updates > 0  # none is at fault: one more try
    if own.search.clones is None and own.before is not None and own.search == own.before.search:
        return False  # the same try would follow
    return own.search.has_next_try or (last.result != "passed" and failure_history.has_unreached(run.tx, patch, own))


def _without_work(search: Search) -> str:
    if not search.pools:
        return "done"
    if not search.has_given_up:
        return "obstacle"
    return "given_up" if search.failures >= search.limits.max_failures else _why_spared(search)


def _why_spared(search: Search) -> str:
    return "other_snapshots" if search.limits.has_other_snapshots else "intake"


def _on_guest(run: Run, target: Target, search: Search, record: SearchRecord) -> str:
    if not run.request.tries_on_guest:  # it gets only what a clone has passed with
        return "" if search.is_on_clones or not record.is_search else "no_clone"
    if search.trial and not has_way_back(run, target) and not run.request.policy.rehearse:
        return "no_snapshot"
    rounds = len(target.orders.rounds)
    is_blind = search.trial is not None and search.trial.is_blind
    if search.limits.spares_guest and not _is_worth_its_risk(run, target, search.trial, record):
        return _why_spared(search)
    # A blind try leaves room for the one that installs what its failure would free.
    if record.rollbacks + (2 if is_blind else 1) > run.request.max_rollbacks:
        return "rollbacks"
    failed_for = sum(one.seconds for one in record.tries if one.is_rolled_back)
    if search.trial and rounds > 1 and failed_for >= MAX_DOWNTIME_MINUTES * 60:
        return "downtime"
    return "tries" if rounds >= MAX_ROUNDS else ""


def _is_worth_its_risk(run: Run, target: Target, trial: Trial | None, record: SearchRecord) -> bool:
    """Return whether a spared guest gets the next try. A blind one must be its first, or bring a security fix."""
    if trial is None:  # without it, the rollbacks so far would have been in vain
        return record.rollbacks <= MAX_ROLLBACKS_IF_SPARED
    if record.rollbacks >= MAX_ROLLBACKS_IF_SPARED:
        return False
    if not trial.is_blind or len(target.orders.rounds) == 1:
        return True
    changes = (change for one in target.orders.rounds for change in patch_store.changes_of(run.tx, one.patch))
    return any(change.security and (change.name, change.version) in trial.versions for change in changes)


def has_way_back(run: Run, target: Target) -> bool:
    """Return whether a round of this run or the failed patch has had a snapshot, and the terms allow a rollback."""
    rounds = (*target.orders.rounds, progress.failed_round(run, target))
    reports = [verification.report_of(run, one.patch) for one in rounds]
    has_snapshot = any(report.protection and report.protection.kind == "snapshot" for report in reports)
    serves_storage = any(report.served_storages for report in reports)
    return Way.ROLLBACK in way_back.of(run.request.policy, has_snapshot=has_snapshot, serves_storage=serves_storage)
