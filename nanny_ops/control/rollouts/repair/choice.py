"""The facts by which the next remedy for a broken guest is chosen."""

from nanny_ops.control.failures import failure_history
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.rollouts import verification
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.protocol.logic import remedy, target_key
from nanny_ops.protocol.logic.remedy import Facts
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.remedies import Remedy

DOWNGRADES = frozenset({Remedy.DOWNGRADE_SUSPECTS, Remedy.DOWNGRADE_OTHERS})


def of(run: Run, target: Target, *, can_downgrade: bool = True) -> Remedy:
    """Return the next remedy for a guest that is broken now."""
    undo = patch_store.read_report(run.tx, target.orders.undo)
    if undo.remedies is not None and undo.remedies.last == Remedy.ALERT:  # only its node knows some of the obstacles
        return Remedy.ALERT
    patch, policy = patch_store.read_report(run.tx, target.orders.patch), run.request.policy
    is_recent = verification.ended_at(run, target.orders.patch) > run.now - verification.SAME_NIGHT
    # Only the node knows which of them can be downgraded, and which are suspected.
    updates = len(failure_history.changes_of(run.tx, target.orders.patch)) if can_downgrade else 0
    facts = Facts(
        is_allowed=policy.rollback == "auto" and is_recent and not target_key.parse(target.target).is_host,
        was_rolled_back=was_rolled_back(target),
        is_running=not verification.is_down(run, target.orders),
        suspects=sum(len(update.packages) for update in undo.downgraded),
        others=max(updates - sum(len(update.packages) for update in undo.downgraded), 0)
        if policy.saves_packages
        else 0,
        has_migrated=undo.remedies is not None and bool(undo.remedies.migration),
        has_snapshot=bool(patch.snapshot_name()),
        has_outside_changes=bool(patch.why_no_rollback()),
    )
    return remedy.choose(facts, _tried(run, target)).remedy


def is_possible(run: Run, target: Target) -> bool:
    """Return whether any remedy would follow if a guest were found broken now."""
    return of(run, target) is not Remedy.ALERT


def is_due(target: Target) -> bool:
    """Return whether the next order of a target is a remedy."""
    return target.step == "probe" and bool(target.orders.failed_check) and not target.orders.rollback


def is_urgent(run: Run, target: Target) -> bool:
    """Return whether a guest may be broken right now, so that neither a halt nor the window's end stops its next order.

    That is the check after its reboot, its remedies, and the check after its rollback.
    """
    orders = target.orders
    if target.step != "probe":
        return False
    if not orders.failed_check:
        is_unseen = bool(orders.reboot) or verification.was_unseen(run, target)
        if run.ring.baked or not (is_unseen and is_possible(run, target)):
            return False
    evidence = (orders.rollback, orders.undo, orders.failed_check, orders.reboot, orders.patch)
    return max(verification.ended_at(run, key) for key in evidence) > run.now - verification.URGENT_FOR


def was_rolled_back(target: Target) -> bool:
    """Return whether an earlier patch of this run has cost a guest its one rollback."""
    return target.search is not None and target.search.rollbacks > 0


def _tried(run: Run, target: Target) -> frozenset[Remedy]:
    """Return the remedies since the failed check. A task tries all downgrades, unless only clients see the failure."""
    if target.orders.rollback:
        return frozenset({Remedy.ROLL_BACK})
    if not target.orders.failed_check or (task := order_store.find(run.tx, target.orders.undo)) is None:
        return frozenset()
    undo, report = task.request_as(PatchSpec).undo, patch_store.read_report(run.tx, task.id)
    if undo is None or report.remedies is None or report.end != StepEnd.DOWNGRADED:
        return DOWNGRADES
    if undo.for_clients and not undo.suspects:
        return DOWNGRADES
    return frozenset({Remedy.DOWNGRADE_SUSPECTS, *DOWNGRADES.intersection(report.remedies.tried)})
