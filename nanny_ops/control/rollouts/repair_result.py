"""What is left of a patch after the downgrades and the bisection that have followed it."""

from dataclasses import replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades.progress import Progress
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.rollouts.store.target_orders import TargetOrders
from nanny_ops.protocol.downgrade import LEFT, RecentUpdate
from nanny_ops.protocol.logic.judge import Facts
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import OPEN, Outcome, Status
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import PatchReport, RemainingPackage


def added_to(tx: Tx, orders: TargetOrders, facts: Facts) -> Facts:
    """Return the facts for a verdict, in which a repaired patch tells the state after its repair."""
    if not (orders.undo or orders.bisection) or (order := order_store.find(tx, orders.patch)) is None:
        return facts
    patch = replace(patch_verdict.facts_of(tx, order), report=report_of(tx, orders))
    if not _has_worked(tx, orders) or (task := order_store.find(tx, orders.undo)) is None:
        return replace(facts, patch=patch)
    if patch.outcome == Outcome.UNHEALTHY:  # its guest had moved before the job could repair it
        patch = replace(patch, status=Status.COMPLETED, outcome=Outcome.OK, reason="")
    undo = patch_verdict.facts_of(tx, task)
    if undo.report.watch is not None and not undo.report.watch.lost:  # only the clients have seen the failure
        watch = replace(undo.report.watch, lost=patch_store.read_report(tx, orders.undone_check).losses())
        undo = replace(undo, report=replace(undo.report, watch=watch))
    return replace(facts, patch=patch, undo=undo)


def report_of(tx: Tx, orders: TargetOrders) -> PatchReport:
    """Return the report of a target's patch, with the updates that are left and the reboot that is required now."""
    report, search = patch_store.read_report(tx, orders.patch), _search(tx, orders)
    if search is None and not _has_worked(tx, orders):
        return report
    left = [
        RemainingPackage(
            name=one.name, old_version=one.old_version, version=one.version, security=one.security, why=LEFT
        )
        for update in _still_downgraded(tx, orders)
        for one in update.updated
    ]
    report = replace(report, left=[*(one for one in report.left if one.why != LEFT), *left])
    return replace(report, reboot_required=True) if search and search.needs_reboot else report


def changes(tx: Tx, orders: TargetOrders) -> list[PackageChange]:
    """Return the package changes of a target's patch that the guest still has."""
    found = list(patch_store.changes_of(tx, orders.patch))
    known, still = {one.name for one in found}, _still_downgraded(tx, orders)
    found += [
        PackageChange(name=one.name, old_version=one.old_version, version=one.version, security=one.security)
        for update in patch_store.read_report(tx, orders.patch).downgraded
        for one in update.updated
        if one.name not in known
    ]
    return [one for one in found if not any(update.has(one.name) for update in still)]


def failure(tx: Tx, orders: TargetOrders) -> str:
    """Return why a guest is not known to work after its bisection; empty if it works, or has had none."""
    search = order_store.find(tx, orders.bisection) if orders.bisection else None
    if search is None or search.result_as(Progress).symptom == "ended":
        return ""
    return f"The guest has not passed its health check after the search for the faulty update. {search.reason}".strip()


def _has_worked(tx: Tx, orders: TargetOrders) -> bool:
    """Return whether the guest has worked after the downgrades of its undo task."""
    if not orders.undo or orders.failed_check:
        return False
    report = patch_store.read_report(tx, orders.undo)
    return report.end == StepEnd.DOWNGRADED and report.watch is not None and report.watch.result == "healthy"


def _search(tx: Tx, orders: TargetOrders) -> Progress | None:
    search = order_store.find(tx, orders.bisection) if orders.bisection else None
    return None if search is None or search.status in OPEN else search.result_as(Progress)


def _still_downgraded(tx: Tx, orders: TargetOrders) -> list[RecentUpdate]:
    tasks = [orders.patch, orders.undo] if _has_worked(tx, orders) else [orders.patch]
    updates = {one.source: one for key in tasks for one in patch_store.read_report(tx, key).downgraded}
    if (search := _search(tx, orders)) is None or search.search is None:
        return list(updates.values())
    reinstalled = {one.source for one in search.search.candidates} - {one.source for one in search.downgraded}
    return [one for source, one in updates.items() if source not in reinstalled]
