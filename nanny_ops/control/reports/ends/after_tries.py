"""The result of a guest that one run patched several times: its health, holds, data loss and next step."""

from dataclasses import dataclass, replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failure_details.interface import Tries, details_of_tries
from nanny_ops.control.failures import condition
from nanny_ops.control.holds.interface import Suspects
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import explanation
from nanny_ops.control.reports import store as report_store
from nanny_ops.control.reports.results import Result
from nanny_ops.control.reports.target_item import item_of, number_of_updates, verdict_of
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.support.name_list import join_names
from nanny_ops.control.update_status import status_update
from nanny_ops.control.update_status.store.offered_store import Version
from nanny_ops.protocol import search_result
from nanny_ops.protocol.logic.waiting_updates import waiting_for
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import restored
from nanny_ops.protocol.report import ReportItem, ReportTarget
from nanny_ops.protocol.verdict import DOWN, SEARCHED, TargetVerdict

#: The reasons of a verdict that only tell the way to such an end.
OF_THE_WAY = frozenset({*SEARCHED, Outcome.ROLLED_BACK, Outcome.REHEARSAL_FAILED, Outcome.SCRIPT_FAILED})


@dataclass(frozen=True, kw_only=True)
class End:
    """A guest that passed its last health check."""

    item: ReportItem
    #: That of all its tries together.
    result: str
    #: The versions that are still held.
    held: list[Version]
    #: The names of all updates whose absence the item explains, and the security fixes among them.
    missing: set[str]
    fixes: list[str]
    #: Whether it has lost a function that no rollback has brought back, and still lacks that.
    has_lasting_failure: bool
    #: Whether there is something to do, a failure outlasted its rollback, or updates were postponed.
    needs_attention: bool
    #: The reasons of its verdict that the item explains.
    codes: frozenset[str] = OF_THE_WAY


def of(tx: Tx, target: ReportTarget) -> End | None:
    """Return the end of a target's tries; None if it has had none, or its last failure tells how it is."""
    if (tries := _read(tx, verdict_of(target))) is None:
        return None
    missing, fixes = _missing(tx, tries)
    record = details_of_tries(tx, tries, lacks_fixes=bool(fixes)).as_record()
    record = record.replacing(installed=_installed(target, tries)).adding(
        pending=f"security updates: {join_names(fixes)}" if fixes else None,
        note=explanation.lines(tx, tries.patch),
    )
    today = condition.of(tries.history)
    headline = search_result.headline(tries.record)
    item = item_of(
        replace(target, order_id=tries.patch.id),
        record.replacing(f"{today.words}; {headline}" if today.may_be_broken else headline),
    )
    is_unfinished = tries.record.stop != "done" and not condition.needs_repair_check(tries.history)
    needs_attention = bool(item.advice) or tries.has_lasting_failure or today.may_be_broken or is_unfinished
    item = replace(item, tone="bad" if today.may_be_broken else "warn" if needs_attention else "ok")
    result = Result.PATCHED.value if tries.record.kept else target.result
    has_lasting_failure = tries.has_lasting_failure and today.may_be_broken
    return End(
        item=item,
        result=result,
        held=tries.held,
        missing=missing,
        fixes=fixes,
        has_lasting_failure=has_lasting_failure,
        needs_attention=needs_attention,
    )


def without_way(verdict: TargetVerdict) -> TargetVerdict:
    """Return a verdict without the warning that it has had tries; a loss that stays is an end, and is kept."""
    if verdict.search is None:  # its tries are unknown, so only that warning tells of the rollback
        return verdict
    return verdict.without(*(code for code in SEARCHED if code != "loss_stays"))


def _read(tx: Tx, verdict: TargetVerdict) -> Tries | None:
    record = verdict.search
    if record is None or not record.stop or not verdict.reason(*OF_THE_WAY) or verdict.level in DOWN:
        return None
    if not record.is_search or (record.tries[-1].is_incomplete and verdict.reason(Outcome.SCRIPT_FAILED)):
        return None
    if verdict.level == "failed":
        has_got_further = record.stop == "done" or bool(record.kept) or record.rollbacks > 1
        if not has_got_further or any(one.result == "inconclusive" and not one.on_clone for one in record.tries):
            return None
    failure = next((one for one in record.tries if one.result != "passed"), record.tries[0])
    if (patch := order_store.find(tx, failure.order_id)) is None:
        return None
    details = report_store.details(tx, [one.order_id for one in record.tries])
    reports = {one.order_id: restored(details.get(one.order_id, {})) for one in record.tries}
    history = Suspects.of_team(tx, patch.team_id).of(status_update.place(tx, patch))
    return Tries(
        record=record,
        reports=reports,
        failure=failure,
        patch=patch,
        history=history,
        has_failed_at_reboot=_has_failed_at_reboot(tx, patch),
        kept=verdict.kept(),
    )


def _missing(tx: Tx, tries: Tries) -> tuple[set[str], list[str]]:
    """Return the updates that are held, wait for a held one or were undone, and the security fixes among them."""
    changes = report_store.changes(tx, list(tries.reports))
    tried = [change for some in changes.values() for change in some]
    left = [package for report in tries.reports.values() for package in report.left]
    installed = {change.name for one in tries.record.kept for change in changes.get(one.order_id, ())}
    held = {one.name for one in tries.record.held}
    missing = held | ({*waiting_for(held, left), *(change.name for change in tried)} - installed)
    fixes = {change.name for change in tried if change.security} | {one.name for one in left if one.security}
    return missing, sorted(missing & fixes)


def _installed(target: ReportTarget, tries: Tries) -> str:
    if not tries.record.kept:
        return "no updates"
    noun = "other update" if tries.record.held else "update"
    return number_of_updates(tries.record.installed, noun, len(target.security))


def _has_failed_at_reboot(tx: Tx, patch: StoredOrder) -> bool:
    target = rollout_store.target_of_order(tx, patch.parent_id or "", patch.target, patch.id)
    return target is not None and any(one.reboot and one.rollback for one in (*target.orders.rounds, target.orders))
