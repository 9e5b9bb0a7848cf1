"""The recent updates of a target as its node has last reported them, and those that were downgraded.

The list can be long, and overviews read every patch status. So the status only names the reports that have it.
"""

from collections.abc import Collection
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any

import msgspec

from nanny_ops.control.applications.status import Known
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import downgrade_effect, failure_history
from nanny_ops.control.failures.downgrade_effect import Downgraded
from nanny_ops.control.fleet import installed as fleet_installed
from nanny_ops.control.fleet.store import package_set_store, patch_status_store
from nanny_ops.control.fleet.store.package_set_store import PackageSet
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import downgrade as patch_downgrade
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.update_status import status_update
from nanny_ops.control.update_status.package_pattern import bare_name
from nanny_ops.control.update_status.store.offered_store import Version
from nanny_ops.protocol.downgrade import RecentUpdate, ReplacedPackage
from nanny_ops.protocol.image_name import is_image
from nanny_ops.protocol.patch_report import PatchReport, restored

#: The key in the body of a patch status.
KEY = "downgrades"


@dataclass(frozen=True, kw_only=True)
class DowngradeRecord:
    """What a patch status keeps about downgrades."""

    #: The last order that has listed recent updates, and the last such patch; retention deletes checks earlier.
    listed_by: str = ""
    patch_id: str = ""
    downgraded: list[Downgraded] = field(default_factory=list)
    #: The updates that a rollback has brought back since the last list, which lacks them.
    brought_back: list[RecentUpdate] = field(default_factory=list)
    #: The sources in the last list of which that check has found no package installed. The node records the updates
    #: outside the guest, and learns nothing of a package that a rollback has removed.
    missing: list[str] = field(default_factory=list)
    #: The last search, with which the next one goes on.
    search_id: str = ""
    #: When a search has last tried each source in vain.
    tried: dict[str, datetime] = field(default_factory=dict)


def record_of(status: PatchStatus | None) -> DowngradeRecord:
    """Return the record in a patch status; an empty one if it has none."""
    return msgspec.convert((status and status.body.get(KEY)) or {}, DowngradeRecord)


def of(tx: Tx, status: PatchStatus | None) -> list[RecentUpdate]:
    """Return the recent updates of a target, without those that a rollback has undone since they were listed."""
    undone = set(failure_history.at(tx, TargetId(status.scope, status.target)).undone if status else ())
    lists = (_listed_by(tx, order_id) for order_id in _listing_orders(status))
    listed = next((one for one in lists if one is not None), [])
    record = record_of(status)
    updates = restored({"recent_updates": listed}).recent_updates or []
    updates = [one for one in updates if one.source not in record.missing]
    sources = {one.source for one in updates}
    back = [one for one in record.brought_back if one.source not in sources]
    return [one for one in (*updates, *back) if undone.isdisjoint(versions_of(one))]


def read_ahead(tx: Tx, team_id: str, places: Collection[TargetId]) -> None:
    """Read the patch status and the recent updates of many targets with two queries, in a read-only transaction."""
    if not tx.only_reads:
        return
    statuses = patch_status_store.get_many(tx, [team_id], places).values()
    if order_ids := {order_id for status in statuses for order_id in _listing_orders(status)}:
        found = patch_store.recent_updates_of(tx, order_ids)
        tx.read_ahead({(KEY, order_id): listed for order_id, listed in found.items()})


def versions_of(*updates: RecentUpdate) -> list[Version]:
    """Return the versions that some updates have installed."""
    return [(one.name, one.version) for update in updates for one in update.updated]


def inventory(tx: Tx, status: PatchStatus | None) -> PackageSet | None:
    """Return the installed packages of a target; None if they are unknown."""
    found = fleet_installed.of(status)
    return package_set_store.get(tx, found.set_id) if found else None


def with_older_version(
    tx: Tx, status: PatchStatus | None, updates: Collection[RecentUpdate]
) -> list[RecentUpdate] | None:
    """Return the updates of which a target has a replaced package or image; None if its packages are unknown."""
    if (found := inventory(tx, status)) is None:
        return None
    present = {(one.name, one.version) for one in found.packages}

    def is_installed(package: ReplacedPackage) -> bool:
        if is_image(package.name):
            return package.old_version in Known.of(status).digests(package.name)
        return (bare_name(package.name), package.old_version) in present

    return [one for one in updates if any(map(is_installed, one.packages))]


def remember(tx: Tx, order: StoredOrder, report: PatchReport | None, now: datetime) -> None:
    """Store what a result says, after its installed packages were stored."""
    if report is None or report.rolled_back or (report.recent_updates is None and not report.downgraded):
        return
    if (status := patch_status_store.find(tx, *status_update.place(tx, order))) is None:
        return
    record = record_of(status)
    record = _with_report(status, order, report, _still_downgraded(tx, status, record), now)
    if report.recent_updates and report.installed is not None:
        record = replace(record, missing=_missing(inventory(tx, status), report.recent_updates))
    _put(tx, status, record)


def _missing(found: PackageSet | None, updates: Collection[RecentUpdate]) -> list[str]:
    if found is None:
        return []
    present = {(one.name, one.version) for one in found.packages}
    return [
        update.source
        for update in updates
        if update.updated
        and not any(is_image(one.name) or (bare_name(one.name), one.version) in present for one in update.updated)
    ]


def remember_step(
    tx: Tx, step: StoredOrder, report: PatchReport, restored_updates: Collection[RecentUpdate], now: datetime
) -> None:
    """Store what a step of a search has downgraded and restored; the node knows that better than the inventory."""
    if (status := patch_status_store.find(tx, *status_update.place(tx, step))) is not None:
        earlier = [one for one in record_of(status).downgraded if one.update not in restored_updates]
        _put(tx, status, _with_report(status, step, report, earlier, now))


def _with_report(
    status: PatchStatus, order: StoredOrder, report: PatchReport, earlier: Collection[Downgraded], now: datetime
) -> DowngradeRecord:
    record = record_of(status)
    if report.recent_updates:
        patch_id = order.id if order.spec.mode == "apply" else record.patch_id
        record = replace(record, listed_by=order.id, patch_id=patch_id)
    elif report.recent_updates is not None:
        record = replace(record, listed_by="", patch_id="", tried={})
    if report.recent_updates is not None:
        record = replace(record, brought_back=[], missing=[])
    again = {one.source for one in report.downgraded}
    new = downgrade_effect.of_report(status, report, patch_downgrade.ended_at(order, now))
    return replace(record, downgraded=[*(one for one in earlier if one.update.source not in again), *new])


def remember_restarts(tx: Tx, order: StoredOrder) -> None:
    """Store which downgrades had taken effect before a patch or a check, whose symptoms are then judged by that."""
    status = patch_status_store.find(tx, *status_update.place(tx, order))
    record = record_of(status)
    if status is not None and any(one.waits_for for one in record.downgraded):
        done = [downgrade_effect.after_check(status, one, order.created_at) for one in record.downgraded]
        _put(tx, status, replace(record, downgraded=sorted(done, key=lambda one: one.at)))


def forget_downgrades(tx: Tx, place: TargetId, updates: Collection[RecentUpdate]) -> None:
    """Store that a rollback has brought these updates back."""
    if (status := patch_status_store.find(tx, *place)) is not None:
        record = record_of(status)
        _put(tx, status, replace(record, downgraded=[one for one in record.downgraded if one.update not in updates]))


def remember_brought_back(tx: Tx, place: TargetId, updates: Collection[RecentUpdate]) -> None:
    """Store that these updates can be downgraded again, until a check lists the recent updates anew."""
    if (status := patch_status_store.find(tx, *place)) is not None:
        record = record_of(status)
        earlier = [one for one in record.brought_back if one not in updates]
        _put(tx, status, replace(record, brought_back=[*earlier, *updates]))


def remember_search(tx: Tx, place: TargetId, order_id: str) -> None:
    """Store the last search of a target."""
    if (status := patch_status_store.find(tx, *place)) is not None:
        _put(tx, status, replace(record_of(status), search_id=order_id))


def remember_try(tx: Tx, place: TargetId, source: str, now: datetime) -> None:
    """Store that a search has tried a source in vain, so that its downgrade is not offered for the same symptom."""
    if (status := patch_status_store.find(tx, *place)) is not None:
        record = record_of(status)
        _put(tx, status, replace(record, tried={**record.tried, source: now}))


def _listing_orders(status: PatchStatus | None) -> list[str]:
    record = record_of(status)
    return [order_id for order_id in (record.listed_by, record.patch_id) if order_id]


def _listed_by(tx: Tx, order_id: str) -> list[dict[str, Any]] | None:
    listed: list[dict[str, Any]] | None = tx.cached((KEY, order_id))
    if listed is None:
        return patch_store.recent_updates_of(tx, [order_id]).get(order_id)
    return listed


def _still_downgraded(tx: Tx, status: PatchStatus, record: DowngradeRecord) -> list[Downgraded]:
    updates = [one.update for one in record.downgraded]
    if not record.downgraded or (older := with_older_version(tx, status, updates)) is None:
        return record.downgraded
    return [one for one in record.downgraded if one.update in older]


def _put(tx: Tx, status: PatchStatus, record: DowngradeRecord) -> None:
    if record != record_of(status):
        patch_status_store.put(tx, replace(status, body={**status.body, KEY: msgspec.to_builtins(record)}))
