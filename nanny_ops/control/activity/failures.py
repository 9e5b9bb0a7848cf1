"""The failures that the overview lists: a target that its rollout has rolled back stands once, as its patch."""

from dataclasses import replace
from datetime import datetime

from nanny_ops.control.activity import store as activity_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.rollouts import verdict as rollout_verdict
from nanny_ops.control.rollouts.state import request_of
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.rollout import MAX_TARGETS
from nanny_ops.protocol.verdict import PASSED

#: Failed orders that are read for each one that is shown, since several may be of one target.
READ_PER_SHOWN = 4
_ROLLBACKS = (Outcome.ROLLED_BACK, Outcome.ROLLBACK_FAILED)


def standing(tx: Tx, wanted: activity_store.Filter, since: datetime, limit: int) -> tuple[list[StoredOrder], int]:
    """Return the newest failures that no later success has made good, and their number."""
    orders, total = activity_store.standing_failures(tx, wanted, since, limit * READ_PER_SHOWN)
    told: dict[str, StoredOrder] = {}
    for order in orders:
        for one in _of_rollout(tx, order) if order.kind == "rollout" else _of_step(tx, order):
            told.setdefault(one.id, one)
    return list(told.values())[:limit], len(told) + total - len(orders)


def _of_step(tx: Tx, order: StoredOrder) -> list[StoredOrder]:
    target = rollout_store.target_of_order(tx, order.parent_id, order.target, order.id) if order.parent_id else None
    if target is not None and target.search is not None and target.orders.rounds:  # only the end of its tries counts
        if rollout_verdict.of(target).level in PASSED:
            return []
        if target.state == "failed":
            return _of_target(tx, target, order)
    if target is None or target.outcome not in _ROLLBACKS or target.step == "patch":
        return [order]
    return _of_target(tx, target, order)


def _of_rollout(tx: Tx, rollout: StoredOrder) -> list[StoredOrder]:
    """Return the failures of its targets in place of a rollout that adds nothing to them."""
    if rollout.outcome != Outcome.PARTIAL:
        return [rollout]
    targets = [
        target
        for state in ("failed", "missed")
        for target in rollout_store.target_page(tx, rollout.id, MAX_TARGETS, 0, state)[0]
    ]
    if not (request_of(rollout).by_hand or all(target.outcome in _ROLLBACKS for target in targets)):
        return [rollout]
    return [one for target in targets for one in _of_target(tx, target, rollout)]


def _of_target(tx: Tx, target: Target, failed: StoredOrder) -> list[StoredOrder]:
    """Return a target's patch, or else the ``failed`` order, with the target's end; none after a later success."""
    name = target_key.parse(target.target).in_order
    patch = order_store.find(tx, target.orders.patch) or failed
    if activity_store.was_patched_since(tx, target.scope, name, patch.created_at):
        return []
    reason = " ".join(rollout_verdict.of(target).headlines())
    return [
        replace(patch, outcome=target.outcome, reason=reason, verdict=target.verdict, finished_at=failed.finished_at)
    ]
