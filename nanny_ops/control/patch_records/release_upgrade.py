"""Where a patch order that upgrades a guest's release differs from other patches."""

from datetime import datetime, timedelta

from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec, UpgradeSpec
from nanny_ops.control.patch_records.store import release_upgrade_store
from nanny_ops.protocol.patch import PatchRequest
from nanny_ops.protocol.release_upgrade import SNAPSHOT_HOURS


class UpgradePatch(PatchRequest):
    """The request for the patch that becomes an upgrade; no body of the API is read as one."""


def is_release_upgrade(order: StoredOrder) -> bool:
    """Return whether an order is a release upgrade."""
    return order.kind == "patch" and order.request_as(UpgradeSpec).release_upgrade is not None


def upgrade_keeps_snapshot(tx: Tx, order_id: str | None, made_at: datetime, now: datetime) -> bool:
    """Return whether a snapshot is that of an upgrade, and younger than the time for which that keeps it."""
    order = order_store.find(tx, order_id) if order_id else None
    if order is None or not is_release_upgrade(order):
        return False
    hours = order.request_as(PatchSpec).snapshot_max_age_hours
    return now - made_at < timedelta(hours=SNAPSHOT_HOURS if hours is None else hours)


def rollback_undoes_upgrade(tx: Tx, team_id: str, scope: str, target: str, made_at: datetime) -> bool:
    """Return whether an upgrade has changed a guest since a snapshot of it was made."""
    ended = release_upgrade_store.ended_upgrades(tx, team_id, made_at, scope=scope, target=target)
    return any((order.verdict or {}).get("changed") is not False for order in ended)
