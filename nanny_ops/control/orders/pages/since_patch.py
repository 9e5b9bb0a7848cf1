"""What happened to a guest or host after a patch, for the page of that patch."""

from nanny_ops.control.activity import store as activity_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import condition, failure_history
from nanny_ops.control.failures.interface import condition_of_order
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.update_status.scheduled_scan import SCAN_AUTHOR
from nanny_ops.protocol.verdict import PASSED, TargetVerdict

#: The number of a target's newest tasks that are searched for a later patch.
_LATER_ORDERS = 50


def status(tx: Tx, order: StoredOrder, verdict: TargetVerdict) -> str:
    """Return how today's state differs from the result of a patch, as a Status value; empty if it does not."""
    later = _last_change_after(tx, order)
    today = condition_of_order(tx, order)
    page = f"see the page of the {'guest' if order.vmid else 'host'}"
    if today.may_be_broken and (later or verdict.is_restored):
        return f"current health status: {today.words}; {page}"
    if later and _has_ended_well(tx, later):
        return "a later patch succeeded"
    return f"patched again or rolled back since this task; {page}" if later else ""


def _has_ended_well(tx: Tx, order: StoredOrder) -> bool:
    """Return whether an order is a patch that has passed on its target, which has lost nothing since."""
    if order.kind != "patch" or order.finished_at is None or order.request_as(PatchSpec).clone_only:
        return False
    history = failure_history.of_target(tx, order)
    return patch_verdict.of(order).level in PASSED and not (history.has_failed or condition.of(history).may_be_broken)


def _last_change_after(tx: Tx, order: StoredOrder) -> StoredOrder | None:
    """Return the newest later order that may have changed the target; its rollout's rollback is in its verdict."""
    if order.finished_at is None:
        return None
    wanted = activity_store.Filter(
        teams=[order.team_id],
        kinds=["patch", "rollback"],
        target=order.target,
        agents=[order.agent_id],
        not_by=SCAN_AUTHOR,
        since=order.finished_at,
    )
    for later in activity_store.page(tx, wanted, _LATER_ORDERS, 0)[0]:
        if later.id == order.id or later.started_at is None:
            continue
        if later.kind == "patch" and later.request_as(PatchSpec).mode == "apply":
            return later
        if later.kind == "rollback" and not (order.parent_id and later.parent_id == order.parent_id):
            return later
    return None
