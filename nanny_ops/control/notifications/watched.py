"""What a person has ordered and looks at needs no message: a dry run or a plan gets none, a patch one for its failure.

This is for the targets of people. Those of programs, and those with the rule ``all``, get every event. No target gets a
report of a maintenance plan, which is not listed among the reports either.
"""

from nanny_ops.control.db.database import Tx
from nanny_ops.control.maintenance import store as maintenance_store
from nanny_ops.control.notifications import rule, step_event
from nanny_ops.control.notifications.message import Message
from nanny_ops.control.notifications.rule import Record
from nanny_ops.control.notifications.store import Target
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.reports.subject import Subject
from nanny_ops.control.rollouts import verdict as rollout_verdict
from nanny_ops.control.rollouts.state import request_of
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.update_status.scheduled_scan import SCAN_AUTHOR
from nanny_ops.protocol.maintenance import MaintenanceRequest
from nanny_ops.protocol.rollout import MAX_TARGETS
from nanny_ops.protocol.verdict import DOWN

#: The rules by which a target hears of a failed patch without a report.
_HEARS_FAILURES = frozenset({"failures", "changes", "all"})


def spares_event(tx: Tx, target: Target, record: Record) -> bool:
    """Return whether a target gets no message about an event that its rules have selected."""
    if target.type != "apprise" or "all" in target.rules:
        return False
    if record["kind"].startswith("rollout."):
        return _spares_rollout_event(tx, record)
    order = rule.step_of(tx, record)
    if order is None:
        return False
    parent = step_event.parent_of(tx, order)
    if parent is None:
        return order.spec.mode == "dry-run" and order.created_by != SCAN_AUTHOR
    if _is_dry_run(tx, parent):
        return True
    return _is_by_hand(parent) and not _tells_failure(tx, order)


def spares_report(tx: Tx, target: Target, work: Subject, report: Message) -> bool:
    """Return whether a target gets no message with the report of some work."""
    if work.parent is None:
        return False
    if _is_dry_run(tx, work.parent):
        return target.type == "apprise" or work.parent.kind == "maintenance"
    if target.type != "apprise" or not _is_by_hand(work.parent):
        return False
    return report.severity != "failure" or not _HEARS_FAILURES.isdisjoint(target.rules)


def _spares_rollout_event(tx: Tx, record: Record) -> bool:
    rollout = order_store.find(tx, record["id"])
    if rollout is None or record["kind"] == "rollout.approval_requested":
        return False
    if _is_dry_run(tx, rollout):
        return True
    if not _is_by_hand(rollout):
        return False
    return record["kind"] != "rollout.ended" or not _has_untold_failure(tx, rollout.id)


def _is_by_hand(parent: StoredOrder) -> bool:
    return parent.kind == "rollout" and request_of(parent).by_hand


def _is_dry_run(tx: Tx, parent: StoredOrder) -> bool:
    """Return whether a rollout or a node maintenance only looks, and no schedule has started it."""
    if parent.kind == "rollout":
        return request_of(parent).policy.mode == "dry-run" and not rollout_store.get(tx, parent.id).schedule_id
    if parent.kind != "maintenance" or parent.request_as(maintenance_store.Origin).schedule_id:
        return False
    return parent.request_as(MaintenanceRequest).policy.mode == "dry-run"


def _tells_failure(tx: Tx, order: StoredOrder) -> bool:
    """Return whether an order is a patch whose own end is a failure; what fails later is told with the end of all."""
    if order.kind != "patch" or order.spec.mode != "apply":
        return False
    return patch_verdict.of(order).tone == "bad" and not step_event.is_taken_up(tx, order)


def _has_untold_failure(tx: Tx, rollout_id: str) -> bool:
    for target in rollout_store.target_page(tx, rollout_id, MAX_TARGETS, 0)[0]:
        verdict = rollout_verdict.of(target)
        if verdict.tone != "bad":
            continue
        patch = order_store.find(tx, target.orders.patch)
        if patch is None or not _tells_failure(tx, patch):
            return True
        if verdict.level in DOWN and patch_verdict.of(patch).level not in DOWN:  # it is worse than its message said
            return True
    return False
