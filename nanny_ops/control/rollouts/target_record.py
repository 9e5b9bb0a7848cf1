"""The record of a rollout's target, which also covers its reboot, its rollback and its repeated patches."""

from dataclasses import replace
from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failure_details import patch_details
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import kind as patch_kind
from nanny_ops.control.patching.interface import patch_record_of
from nanny_ops.control.rollouts import verdict as rollout_verdict
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.protocol.logic import patch_description, target_key
from nanny_ops.protocol.patch import PatchOperation
from nanny_ops.protocol.result_record import ResultRecord


def of(tx: Tx, target: Target) -> ResultRecord:
    """Return the record of a target, which may have ended without a patch."""
    verdict = rollout_verdict.of(target)
    patch = order_store.find(tx, target.orders.patch) if target.orders.patch else None
    if patch is not None and _is_result_of(target, patch):
        return patch_record_of(tx, patch, verdict, is_shown=True)
    details = patch_details.of_any(tx, None, verdict, target_key.parse(target.target).in_order).as_record()
    return patch_description.without_patch(target.state, target.outcome, verdict, details)


def patch_in_detail(tx: Tx, patch: StoredOrder, now: datetime) -> PatchOperation:
    """Return a patch as the API shows it. The last patch of a rollout's target gets the record of that target."""
    detail = patch_kind.KIND.to_detail(tx, patch, now)
    target = rollout_store.target_of_patch(tx, patch.parent_id, patch.target, patch.id) if patch.parent_id else None
    if target is None or not _is_result_of(target, patch) or rollout_verdict.of(target) == detail.verdict:
        return detail
    return replace(detail, record=of(tx, target))


def _is_result_of(target: Target, patch: StoredOrder) -> bool:
    """Return False for a patch that is still open, and for an attempt that the rollout repeats or gave up."""
    is_attempt = target.step == "patch" and target.state not in {"succeeded", "failed"}
    return patch.finished_at is not None and not (is_attempt and not rollout_verdict.of(target).changed)
