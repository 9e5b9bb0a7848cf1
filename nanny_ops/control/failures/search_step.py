"""What a step of a search leaves behind: which updates are downgraded now, and their holds on that target alone.

A step is an experiment. It never counts as a failed patch, and says nothing about an update on other targets.
"""

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import failure_history, recent_updates, undone_patch
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.update_status import status_update
from nanny_ops.protocol import downgrade
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.patch_report import PatchReport


def remember_search_step(tx: Tx, step: StoredOrder, report: PatchReport | None, now: datetime) -> None:
    """Store the state after a step that has ended, with or without a result.

    An update counts as downgraded unless the node has seen all its packages installed, so that the search restores it.
    """
    place, order = status_update.place(tx, step), step.request_as(PatchSpec).downgrade
    status = patch_status_store.find(tx, *place)
    if status is None or order is None or step.guest_id is not None:
        return
    if report is not None and report.recent_updates is not None:
        earlier = [one.update for one in recent_updates.record_of(status).downgraded]
        named = downgrade.named(earlier, [*order.packages, *order.restore])
        restored = [one for one in named if not downgrade.named(report.downgraded, [one.source])]
    elif patch_verdict.of(step).changed is not False:
        tried = downgrade.named(recent_updates.of(tx, status), order.packages)
        report, restored = replace(report or PatchReport(), downgraded=tried), []
    else:
        return
    undone_patch.hold_downgraded_versions(tx, step, report, now)
    undone_patch.after_restore(tx, step, recent_updates.versions_of(*restored))
    _limit_holds(tx, place, report.downgraded, restored)
    recent_updates.remember_step(tx, step, report, restored, now)


def _limit_holds(tx: Tx, place: TargetId, downgraded: Sequence[RecentUpdate], restored: Sequence[RecentUpdate]) -> None:
    """End the holds of the restored updates, and keep those of the downgraded updates from other targets."""
    if (status := patch_status_store.find(tx, *place)) is None:
        return
    own, gone = failure_history.at(tx, place), recent_updates.versions_of(*restored)
    table = own.versions.only_here(recent_updates.versions_of(*downgraded)).not_undone(gone)
    # The suspects of a broken target stay, since the steps of its search install them although they may be faulty.
    failure_history.put(tx, status, replace(own, versions=table.clearing(gone) if own.was_downgraded else table))


def release_after_search(tx: Tx, place: TargetId, updates: Sequence[RecentUpdate]) -> None:
    """End the holds of updates that a search has left downgraded without evidence against them."""
    _limit_holds(tx, place, [], updates)


def remember_interrupted_search(tx: Tx, place: TargetId) -> None:
    """Record that a search has ended while dpkg has unfinished packages, which only a repair puts in order."""
    if (status := patch_status_store.find(tx, *place)) is not None:
        failure_history.put(tx, status, replace(failure_history.at(tx, place), has_failed=True, is_half_installed=True))
