"""What a patch that downgrades have repaired has left: the cause, the held versions, and the bisection's result."""

from dataclasses import replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import failure_history, held_versions, searches
from nanny_ops.control.failures.searches import Bisection
from nanny_ops.control.holds import pinning
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.update_status import status_update
from nanny_ops.control.update_status.store.offered_store import Version
from nanny_ops.protocol import held_text, result_record
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.downgrade import ReplacedPackage
from nanny_ops.protocol.patch import PackageChange, PatchOperation
from nanny_ops.protocol.repair import Repair
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.text import phrases
from nanny_ops.protocol.verdict import CERTAINTY, TargetVerdict


def verdict_after_bisection(tx: Tx, verdict: TargetVerdict) -> TargetVerdict:
    """Return a verdict whose downgraded updates are those that its bisection has left, once that has ended."""
    repair = verdict.repair
    search = searches.after(tx, repair.task_id) if repair and repair.has_worked else None
    if repair is None or search is None or search.is_running:
        return verdict
    left = {one.source for one in search.downgraded}
    still = [one for one in repair.downgraded if one.source in left]
    reinstalled = repair.reinstalled + len(repair.downgraded) - len(still)
    return replace(verdict, repair=replace(repair, downgraded=still, reinstalled=reinstalled))


def with_reinstalled(patch: PatchOperation, repair: Repair | None) -> PatchOperation:
    """Return a patch that lists as installed what its bisection has installed again; ``repair`` is from after that."""
    if (report := patch.report) is None or repair is None or not repair.reinstalled:
        return patch
    still = {one.source for one in repair.downgraded}
    again = [
        PackageChange(name=one.name, old_version=one.old_version, version=one.version, security=one.security)
        for update in report.downgraded
        if update.source not in still
        for one in update.updated
    ]
    names = {one.name for one in again}
    return replace(
        patch,
        package_list=[*(patch.package_list or ()), *again],
        package_count=(patch.package_count or 0) + len(again),
        report=replace(report, left=[one for one in report.left if one.name not in names]),
    )


def downgraded_packages(tx: Tx, patch: StoredOrder, repair: Repair) -> list[ReplacedPackage]:
    """Return the packages of the updates that stay downgraded."""
    sources = {one.source for one in repair.downgraded}
    reports = [patch_store.read_report(tx, key) for key in dict.fromkeys((patch.id, repair.task_id))]
    updates = [update for report in reports for update in report.downgraded if update.source in sources]
    return [one for update in updates for one in update.updated]


def held_after_repair(tx: Tx, patch: StoredOrder, repair: Repair) -> list[Version]:
    """Return those of their versions that are held today."""
    own = failure_history.of_target(tx, patch)
    return [
        (one.name, one.version) for one in downgraded_packages(tx, patch, repair) if (one.name, one.version) in own.held
    ]


def repair_record(tx: Tx, patch: StoredOrder, verdict: TargetVerdict) -> ResultRecord:
    """Return what follows from the repair, for the :func:`verdict_after_bisection`; empty without a repair."""
    if (repair := verdict.repair) is None or not verdict.is_repaired:
        return ResultRecord()
    search, versions = searches.after(tx, repair.task_id), held_after_repair(tx, patch, repair)
    if search is not None and search.is_running:
        return result_record.of(
            cause=held_text.cause([(one.source, one.version) for one in repair.downgraded], "undecided"),
            planned="a bisection finds the faulty update, and installs the others again",
            note=Advice.of("to follow the bisection, run ", Action.WATCH_TASK(search.id)),
        )
    found = result_record.of(
        cause=_causes(repair, search),
        held=held_versions.held(failure_history.of_target(tx, patch), versions),
        note=phrases.value(pinning.caveat(tx, status_update.place(tx, patch), versions)),
    )
    if search is not None and search.record.values("data_loss"):
        loss = search.record.only("data_loss", "kept_state", "action", "recovery").replacing("")
        found = result_record.merged(found, loss)
    if search is not None and not search.faulty:
        ended = search.record
        found = found.adding(note=f"the bisection {search.id} confirmed no update", action=ended.advice())
        return found if versions else found.adding(planned=ended.values("planned"))
    return found


def _causes(repair: Repair, search: Bisection | None) -> list[str]:
    versions = [(one.source, one.version) for one in repair.downgraded]
    if search is not None and search.faulty:
        return [held_text.cause([one for one in versions if one[0] in search.faulty], "guest")]
    if search is None and len(versions) == 1:
        return [f"{held_text.describe(versions)} ({CERTAINTY['downgraded']})"]
    return [held_text.cause(versions, "undecided")] if versions else ["not found"]
