"""The conditions that results and totals carry, since a patch can succeed on a guest that is broken."""

from collections.abc import Iterable
from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import status_update
from nanny_ops.control.patching.estimate import Place
from nanny_ops.control.patching.failure import condition
from nanny_ops.protocol.condition import Condition
from nanny_ops.protocol.text.clock import stamp


def condition_of(tx: Tx, order: StoredOrder) -> Condition:
    """Return the present condition of an order's target."""
    conditions = condition.of_team(tx, order.team_id)
    if not conditions:  # spares a list the search for each target
        return condition.WORKS
    return conditions.get(status_update.place(tx, order), condition.WORKS)


def places(tx: Tx, team_id: str, ended_at: datetime | None = None) -> set[Place]:
    """Return the targets that need repair, without those that broke only after some work had ended."""
    return {place for place, own in condition.of_team(tx, team_id).items() if _was_broken(own, ended_at)}


def names(tx: Tx, orders: Iterable[StoredOrder]) -> list[str]:
    """Return the names of the targets that the orders of a batch have left in need of repair."""
    broken = [order for order in orders if _was_broken(condition_of(tx, order), order.finished_at)]
    return [order.spec.name or order.target for order in broken]


def _was_broken(own: Condition, at: datetime | None) -> bool:
    return own.state == "needs_repair" and (at is None or own.since is None or own.since <= stamp(at))
