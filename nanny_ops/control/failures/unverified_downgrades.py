"""Tell the finished downgrades of a target that a later check may have shown their result."""

from dataclasses import dataclass
from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import recent_updates, searches
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.orders.store import order_store, wakeup_store
from nanny_ops.control.patch_records.downgrade import PARENT_KIND


@dataclass(frozen=True, kw_only=True)
class _Spec:
    place: TargetId


@dataclass(frozen=True, kw_only=True)
class _Result:
    symptom: str = "unknown"


def wake_unverified_downgrades(tx: Tx, team_id: str, place: TargetId, now: datetime) -> None:
    """Schedule a step of each finished downgrade of a target whose effect on the failure is unknown."""
    if not recent_updates.record_of(patch_status_store.find(tx, *place)).downgraded:
        return
    for order in order_store.last_of_kind(tx, team_id, PARENT_KIND, searches.MAX_READ):
        is_unverified = order.finished_at is not None and order.result_as(_Result).symptom == "unknown"
        if is_unverified and order.request_as(_Spec).place == place:
            wakeup_store.add(tx, order, now)
