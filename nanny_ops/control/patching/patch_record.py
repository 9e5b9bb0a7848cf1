"""The complete record of a patch, dry run, downgrade step or release upgrade, for every place that shows one."""

from dataclasses import replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failure_details import patch_details
from nanny_ops.control.failure_details.interface import is_superseded, verdict_after_bisection
from nanny_ops.control.fleet import guest_system
from nanny_ops.control.holds.interface import describe_pinned_fixes
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.patching import explanation
from nanny_ops.control.update_status import status_update
from nanny_ops.patch_scripts.distribution import script_for
from nanny_ops.protocol import data_loss, result_record
from nanny_ops.protocol.logic import patch_description
from nanny_ops.protocol.logic.patch_description import Patch
from nanny_ops.protocol.logic.patch_facts import Packages
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.verdict import TargetVerdict

WRONG_GUESS = "the operating system of this VM is now known; start the task again to use the matching script"


def patch_record_of(
    tx: Tx, order: StoredOrder, verdict: TargetVerdict | None = None, *, is_shown: bool = False
) -> ResultRecord:
    """Return the record of a patch task.

    ``verdict`` is that of its target in a rollout, which also covers the reboot, the remedies and the later
    patches. With ``is_shown`` the reader already sees the task, so no action refers to it.
    """
    verdict = verdict_after_bisection(tx, verdict or patch_verdict.of(order))
    patch = _with_other_tasks(tx, order, verdict)
    if patch.rebooted_since:
        verdict = verdict.without("reboot_required", "restart_required")
    details = patch_details.of(tx, order, verdict, is_shown=is_shown).as_record()
    if has_guessed_wrong(order, patch.report):
        details = details.replacing(action=WRONG_GUESS)
    if _passed_after_rollback(patch.report, verdict):
        details = details.adding(status="the health check passed after the rollback")
    if verdict.is_restored and patch.task == "update" and not is_superseded(tx, order):
        details = details.adding(pending=patch_details.undone_fixes(Packages.of(patch.changes).security))
    details = data_loss.with_action(result_record.merged(details, verdict.kept(in_full=is_shown)))
    record = patch_description.record(patch, verdict, details.adding(note=patch_details.sequel(tx, order, verdict)))
    if pins := patch.report.pins:
        record = record.adding(note=describe_pinned_fixes(tx, order.team_id, status_update.place(tx, order), pins))
    opinion = explanation.of(tx, order)
    return record.adding(note=opinion.lines()) if opinion else record


def has_guessed_wrong(order: StoredOrder, report: PatchReport | None) -> bool:
    """Return whether a task that no rollout repeats found an operating system that needs another script."""
    if order.parent_id or not order.request_as(PatchSpec).guesses_system or report is None or report.system is None:
        return False
    return script_for([report.system.id])[0] not in ("", script_for([guest_system.FIRST_GUESS])[0])


def was_rebooted(tx: Tx, order: StoredOrder, **filters: str) -> bool:
    """Return whether a later task rebooted the target of a patch; ``filters`` are columns of that task."""
    same = {"agent_id": order.agent_id, "target": order.target, "outcome": Outcome.OK.value}
    newest, _total = order_store.page(tx, "reboot", [order.team_id], 1, 0, **same, **filters)
    return any(reboot.created_at >= (order.finished_at or order.updated_at) for reboot in newest)


def _passed_after_rollback(report: PatchReport, verdict: TargetVerdict) -> bool:
    results = [probe.healthy for probe in report.probes if probe.stage == "after_rollback"]
    return verdict.is_restored and bool(results) and all(results)


def _with_other_tasks(tx: Tx, order: StoredOrder, verdict: TargetVerdict) -> Patch:
    """Return a patch with its reboot, and with the other patches of its run that its guest kept."""
    ids = [one.order_id for one in (verdict.search.kept if verdict.search else ()) if one.order_id != order.id]
    found = order_store.get_many(tx, ids) if ids else {}
    kept = [found[key] for key in ids if key in found]
    parent = order.parent_id or ""
    return replace(
        _read(tx, order),
        rebooted=bool(parent) and any(was_rebooted(tx, one, parent_id=parent) for one in (*kept[:1], order)),
        rebooted_since=was_rebooted(tx, order),
        kept=[_read(tx, one) for one in kept],
    )


def _read(tx: Tx, order: StoredOrder) -> Patch:
    spec = order.request_as(PatchSpec)
    return Patch(
        outcome=order.outcome or order.status,
        is_dry_run=spec.mode != "apply",
        vmid=str(order.vmid or ""),
        host=order.agent_id,
        release_upgrade=spec.release_upgrade,
        downgrade=spec.downgrade,
        run_updaters=spec.run_updaters,
        changes=patch_store.changes_of(tx, order.id),
        report=patch_store.read_report(tx, order.id),
    )
