"""What the end of a rollout's target leaves: its failure history, and an end for the snapshots of failures."""

from dataclasses import replace
from datetime import timedelta

from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades import automatic
from nanny_ops.control.failures import failure_history
from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.snapshots.interface import let_snapshot_expire
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_order import SNAPSHOT_HOURS
from nanny_ops.protocol.rollout import RolloutTerms
from nanny_ops.protocol.verdict import DOWN, PASSED, TargetVerdict


def record(tx: Tx, terms: RolloutTerms, target: Target, verdict: TargetVerdict) -> None:
    """Record the verdict of a target that has ended after its patch; its reboot or a later look may have changed it."""
    if terms.policy.mode != "apply" or target.state not in {"succeeded", "failed"}:
        return
    patch = order_store.find(tx, target.orders.patch)
    if patch is None or patch.team_id != target.team_id:
        return
    # The history has a round since its end, and later tries may have added to it. Only a later loss is news.
    done = verdict.search.try_of(patch.id) if verdict.search else None
    is_harmed = verdict.level in DOWN or verdict.reason(Outcome.ROLLED_BACK) is not None
    if done is not None and not (done.result == "passed" and is_harmed):
        return
    orders = target.orders
    is_repaired = bool(orders.undone_check) or automatic.search_of(tx, patch) is not None
    if is_harmed or not is_repaired:  # the repair and its bisection have recorded what they hold
        later_checks = [key for key in dict.fromkeys((orders.recheck, orders.probe, orders.undo)) if key]
        own = verdict.without("downgraded") if is_repaired else verdict
        failure_history.record(tx, patch, own, later_checks, is_present=done is not None or is_repaired)
    # A check on another node, or a repair, has ended the doubt for which its snapshot was kept.
    if verdict.level in PASSED and (orders.undo or patch_verdict.of(patch).level not in PASSED):
        let_snapshot_expire(tx, patch)
    if terms.continues and patch.vmid is not None and verdict.level not in DOWN:
        _expire_earlier(tx, terms, target, patch, has_passed=verdict.level in PASSED)


def _expire_earlier(tx: Tx, terms: RolloutTerms, target: Target, patch: StoredOrder, *, has_passed: bool) -> None:
    """Let the snapshots and backups of earlier failures expire once a patch has passed, or has left a newer one."""
    rows = snapshot_store.of_guests(tx, target.scope, [patch.vmid or 0])
    kept = [row for row in rows if row.state in snapshot_store.MANAGED_STATES]
    if not (has_passed or any(row.operation_id == patch.id for row in kept)):
        return
    hours = terms.policy.snapshot_max_age_hours
    expires_at = patch.created_at + timedelta(hours=SNAPSHOT_HOURS if hours is None else hours)
    for row in kept:
        is_earlier = row.operation_id != patch.id and row.created_at < patch.created_at
        stays = row.kind == "backup" and bool(row.reason)  # its order keeps it, or its node has refused to remove it
        if row.expires_at is None and is_earlier and not stays:
            snapshot_store.put(tx, replace(row, expires_at=expires_at), known=True)
