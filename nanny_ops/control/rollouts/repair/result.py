"""What is left of a patch after the downgrades and the bisection that have followed it.

It is told as the report that the patch would have had if its own job had done all that, so that a verdict does not
depend on when the failure was found.
"""

from collections.abc import Sequence
from dataclasses import replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades.progress import Progress
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patching import verdict as patch_verdict
from nanny_ops.control.patching.store import patch_store
from nanny_ops.control.rollouts.store.target_orders import TargetOrders
from nanny_ops.protocol.downgrade import LEFT, RecentUpdate
from nanny_ops.protocol.logic.judge import OrderFacts
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import OPEN, Outcome, Status
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import PatchReport, RemainingPackage, Suspect, Watch, restored


def of(tx: Tx, orders: TargetOrders) -> OrderFacts | None:
    """Return the facts of a patch that an undo task has repaired, or a bisection has followed; else None."""
    undo, search = _repairing(tx, orders), _search(tx, orders)
    if (undo is None and search is None) or (patch := order_store.find(tx, orders.patch)) is None:
        return None
    facts = patch_verdict.facts_of(tx, patch)
    report = facts.report if undo is None else _after_undo(facts.report, undo, _report(tx, orders.undone_check))
    if search is not None:
        report = _after_search(report, search)
    if facts.outcome in {Outcome.UNHEALTHY, Outcome.NOTHING_TO_DO}:
        facts = replace(facts, status=Status.COMPLETED, outcome=Outcome.OK, reason="")
    return replace(facts, report=report, end=StepEnd.DOWNGRADED, package_count=len(changes(tx, orders)))


def report_of(tx: Tx, orders: TargetOrders) -> PatchReport:
    """Return the report of a target's patch, as its repair has left that."""
    facts = of(tx, orders)
    return facts.report if facts else _report(tx, orders.patch)


def changes(tx: Tx, orders: TargetOrders) -> list[PackageChange]:
    """Return the package changes of a target's patch that the guest still has."""
    undo, search = _repairing(tx, orders), _search(tx, orders)
    found = list(patch_store.changes_of(tx, orders.patch))
    if undo is None and search is None:
        return found
    undone = [*_report(tx, orders.patch).downgraded, *(undo.downgraded if undo else ())]
    still = _still_downgraded(undone, search) if search else undone
    known = {one.name for one in found}
    found += [
        PackageChange(name=one.name, old_version=one.old_version, version=one.version, security=one.security)
        for update in undone
        for one in update.packages
        if one.is_upgrade and one.name not in known
    ]
    return [one for one in found if not any(update.has(one.name) for update in still)]


def failure(tx: Tx, orders: TargetOrders) -> str:
    """Return why a guest is not known to work after its bisection; empty if it works, or has had none."""
    search = order_store.find(tx, orders.bisection) if orders.bisection else None
    if search is None or search.result_as(Progress).symptom == "ended":
        return ""
    return f"The guest has not passed its health check after the search for the faulty update. {search.reason}".strip()


def _report(tx: Tx, order_id: str) -> PatchReport:
    return restored(patch_store.report_of(tx, order_id) or {})


def _repairing(tx: Tx, orders: TargetOrders) -> PatchReport | None:
    """Return the report of the undo task, if the guest has worked after its downgrades."""
    if not orders.undo or orders.failed_check:
        return None
    report = _report(tx, orders.undo)
    return report if report.end == StepEnd.DOWNGRADED and not report.losses() else None


def _search(tx: Tx, orders: TargetOrders) -> Progress | None:
    search = order_store.find(tx, orders.bisection) if orders.bisection else None
    return None if search is None or search.status in OPEN else search.result_as(Progress)


def _after_undo(patch: PatchReport, undo: PatchReport, check: PatchReport) -> PatchReport:
    watch = undo.watch or Watch(result="healthy")
    return _with_downgraded(
        replace(
            patch,
            end=StepEnd.DOWNGRADED,
            watch=replace(watch, lost=watch.lost or check.losses()),
            service_changes=undo.service_changes,
            evidence=undo.evidence or check.evidence,
            remedies=undo.remedies,
            kept_states=[*patch.kept_states, *undo.kept_states],
            suspects=undo.suspects,
        ),
        [*undo.downgraded, *patch.downgraded],
    )


def _after_search(report: PatchReport, search: Progress) -> PatchReport:
    still = _still_downgraded(report.downgraded, search)
    report = _with_downgraded(report, still)
    return replace(report, reboot_required=True) if search.needs_reboot else report


def _still_downgraded(undone: Sequence[RecentUpdate], search: Progress) -> list[RecentUpdate]:
    tested = {one.source for one in search.search.candidates} if search.search else set()
    return [*search.downgraded, *(one for one in undone if one.source not in tested)]


def _with_downgraded(report: PatchReport, updates: Sequence[RecentUpdate]) -> PatchReport:
    """Return a report in which exactly these updates are downgraded."""
    updates = list({update.source: update for update in updates}.values())
    upgrades = [one for update in updates for one in update.packages if one.is_upgrade]
    left = [
        RemainingPackage(
            name=one.name, old_version=one.old_version, version=one.version, security=one.security, why=LEFT
        )
        for one in upgrades
    ]
    return replace(
        report,
        downgraded=updates,
        left=[*(one for one in report.left if one.why != LEFT), *left],
        suspects=[Suspect(name=one.name, version=one.version, why=LEFT) for one in upgrades],
    )
