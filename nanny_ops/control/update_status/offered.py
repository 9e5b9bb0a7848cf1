"""The versions in a result: when each was first offered, which were rolled back, and which a limit has left."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta

from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.support.name_list import join_names
from nanny_ops.control.update_status.store import offered_store
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.logic.patch_facts import why_skipped
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import LEFT_BY_LIMIT, PatchReport, RemainingPackage


def remember_offered_versions(
    tx: Tx, order: StoredOrder, changes: Sequence[PackageChange], report: PatchReport | None, now: datetime
) -> PatchReport | None:
    """Store the versions of a result; return its report, in which those below the minimum age have that reason."""
    changed = {(change.name, change.version) for change in changes if change.version}
    left = {(plain(item.name), plain(item.version)) for item in (report.left if report else ()) if item.version}
    offered_store.remember(tx, order.team_id, changed | left, now)
    if report is None:
        return None
    if report.rolled_back:
        offered_store.mark_rolled_back(tx, order.team_id, changed, order.id, now)
    spec = order.request_as(PatchSpec)
    if not spec.min_age_hours:
        return report
    seen = offered_store.first_seen(tx, order.team_id, {name for name, _ in left})
    since = now - timedelta(hours=spec.min_age_hours)

    def relabel(item: RemainingPackage) -> RemainingPackage:
        is_young = seen.get(item.name, {}).get(item.version, now) > since or not spec.follows_canary
        return replace(item, why="too_new") if item.why in LEFT_BY_LIMIT and is_young else item

    untested = report.untested if spec.follows_canary else []
    return replace(report, left=[relabel(item) for item in report.left], untested=untested)


def describe_version_limit(order: StoredOrder, report: PatchReport | None) -> str:
    """Return sentences on what the order's limit of versions has left, and has let through without a test."""
    if report is None or order.request_as(PatchSpec).limit is None:
        return ""
    named = [
        (f"Left ({why_skipped(why)})", [item.name for item in report.left if item.why == why]) for why in LEFT_BY_LIMIT
    ]
    named.append(("In a version that no canary got", report.untested_installed()))
    return plain(" ".join(f"{start}: {join_names(names)}." for start, names in named if names))
