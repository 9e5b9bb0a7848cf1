"""The conditions that results and totals carry, since a patch can succeed on a guest that is broken."""

from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import condition
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.update_status import status_update
from nanny_ops.protocol.condition import Condition
from nanny_ops.protocol.operation import GOOD
from nanny_ops.protocol.text.clock import stamp


def condition_of_order(tx: Tx, order: StoredOrder) -> Condition:
    """Return the present condition of an order's target."""
    conditions = condition.of_team(tx, order.team_id)
    if not conditions:  # spares a list the search for each target
        return condition.WORKS
    return conditions.get(status_update.place(tx, order), condition.WORKS)


def broken_targets(tx: Tx, team_id: str, ended_at: datetime | None = None) -> set[TargetId]:
    """Return the targets that need repair, without those that broke only after some work had ended."""
    return {place for place, own in condition.of_team(tx, team_id).items() if _was_broken(own, ended_at)}


def is_broken_despite_success(tx: Tx, order: StoredOrder) -> bool:
    """Return whether an order is a patch that has succeeded on a target which needed repair, and still does."""
    if order.kind != "patch" or order.outcome not in GOOD or order.spec.mode != "apply":
        return False
    return _was_broken(condition_of_order(tx, order), order.finished_at)


def _was_broken(own: Condition, at: datetime | None) -> bool:
    return own.needed_repair_at(stamp(at) if at else None)
