"""The end of a guest's tries: how it is now, what is held and why, what was discarded, and what to do."""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import explanation, status_update
from nanny_ops.control.patching.failure import held_versions, next_steps, search_summary
from nanny_ops.control.patching.failure.failure_history import FailureHistory
from nanny_ops.control.patching.failure.suspects import Suspects
from nanny_ops.control.patching.store.offered_store import Version
from nanny_ops.control.reports import store as report_store
from nanny_ops.control.reports.results import Result
from nanny_ops.control.reports.target_item import item_of, verdict_of
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.support.name_list import join_names
from nanny_ops.protocol.logic.waiting_updates import waiting_for
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import PatchReport, restored
from nanny_ops.protocol.report import ReportItem, ReportTarget
from nanny_ops.protocol.search import STOPS, SearchRecord, Try
from nanny_ops.protocol.text.plural import counted
from nanny_ops.protocol.verdict import CODES, DOWN, SEARCHED, TargetVerdict

#: The reasons of a verdict that only tell the way to such an end.
OF_THE_WAY = frozenset({*SEARCHED, Outcome.ROLLED_BACK, Outcome.REHEARSAL_FAILED, Outcome.SCRIPT_FAILED})
_INTAKE = {"database": "writes to a database", "web": "web requests that write"}


@dataclass(frozen=True, kw_only=True)
class End:
    """A guest that has passed its last check; its item has advice only if it needs attention."""

    item: ReportItem
    #: That of all its tries together.
    result: str
    #: The versions that are still held.
    held: list[Version]
    #: The names of all updates whose absence the item explains, and the security fixes among them.
    missing: set[str]
    fixes: list[str]
    #: Whether it has lost a function that no rollback has brought back.
    has_loss: bool


@dataclass(frozen=True, kw_only=True)
class _Tries:
    record: SearchRecord
    #: By order.
    reports: dict[str, PatchReport]
    #: The first one that has not passed, and its patch.
    failure: Try
    patch: StoredOrder
    history: FailureHistory

    @property
    def held(self) -> list[Version]:
        suspects = set(self.history.suspects)
        return [(one.name, one.version) for one in self.record.held if (one.name, one.version) in suspects]

    @property
    def has_loss(self) -> bool:
        return any(one.result == "loss_stays" for one in self.record.tries)


def of(tx: Tx, target: ReportTarget) -> End | None:
    """Return the end of a target's tries; None if it has had none, or its last failure tells how it is."""
    if (tries := _read(tx, verdict_of(target))) is None:
        return None
    record = tries.record
    missing, fixes = _missing(tx, tries)
    stop = f"{STOPS.get(record.stop, '')} {record.detail}".strip()
    broken = [*_symptom(tries), _held(tries), *next_steps.overwritten(tx, tries.patch)]
    lines = [_state(target, tries, fixes), *broken, search_summary.lost_data(record), stop]
    lines = [*filter(None, lines), *explanation.lines(tx, tries.patch.id)]
    advice = " ".join(_advice(tx, tries, fixes))
    result = Result.PATCHED.value if record.kept else target.result
    status = f"{result}, updates held back" if record.held else result
    item = replace(
        item_of(replace(target, order_id=tries.patch.id), *lines),
        status=status,
        tone="warn" if advice else "ok",
        advice=advice,
        headlines=len(lines),
        suspect=_held(tries),
    )
    if tries.has_loss:
        item = replace(item, status=f"needs repair, {status}", tone="bad")
    return End(item=item, result=result, held=tries.held, missing=missing, fixes=fixes, has_loss=tries.has_loss)


def without_way(verdict: TargetVerdict) -> TargetVerdict:
    """Return a verdict without the warning that it has had tries; a loss that stays is an end, and is kept."""
    if verdict.search is None:  # stored before 0.6.0, so only that warning tells of the rollback
        return verdict
    reasons = [reason for reason in verdict.reasons if reason.code not in SEARCHED or reason.code == "loss_stays"]
    if reasons == verdict.reasons:
        return verdict
    return replace(verdict, level=reasons[0].entry.level if reasons else "success", reasons=reasons)


def intake_advice(reports: list[PatchReport]) -> str:
    """Return what to check after a rollback of a guest that takes data from outside; empty for any other."""
    kinds = dict.fromkeys(_INTAKE.get(one.kind, one.kind) for report in reports for one in report.intake or ())
    return f"It takes {' and '.join(kinds)}: check whether any arrived in the discarded time." if kinds else ""


def _read(tx: Tx, verdict: TargetVerdict) -> _Tries | None:
    record = verdict.search
    if record is None or not record.stop or not verdict.reason(*OF_THE_WAY) or verdict.level in DOWN:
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
    return _Tries(record=record, reports=reports, failure=failure, patch=patch, history=history)


def _missing(tx: Tx, tries: _Tries) -> tuple[set[str], list[str]]:
    """Return the updates that are held, wait for a held one or were undone, and the security fixes among them."""
    changes = report_store.changes(tx, list(tries.reports))
    tried = [change for some in changes.values() for change in some]
    left = [package for report in tries.reports.values() for package in report.left]
    installed = {change.name for one in tries.record.kept for change in changes.get(one.order_id, ())}
    held = {one.name for one in tries.record.held}
    missing = held | ({*waiting_for(held, left), *(change.name for change in tried)} - installed)
    fixes = {change.name for change in tried if change.security} | {one.name for one in left if one.security}
    return missing, sorted(missing & fixes)


def _state(target: ReportTarget, tries: _Tries, fixes: list[str]) -> str:
    installed = "No update was installed"
    if tries.record.kept:
        installed = f"It got {counted(tries.record.installed, 'update')}"
        if target.security:
            installed += f", with {counted(len(target.security), 'security fix')}"
    lacks = f" Security fixes not installed: {join_names(fixes)}." if fixes else ""
    state = CODES["loss_stays"].sentence if tries.has_loss else "It works."
    return f"{state} {installed}.{lacks}"


def _symptom(tries: _Tries) -> list[str]:
    """Return what broke. The node has said that in the present tense, which a rollback has made untrue."""
    lines = tries.record.symptom
    if lines and tries.failure.is_rolled_back and not tries.has_loss:
        return [f"Before the rollback: {lines[0]}", *lines[1:]]
    return lines


def _held(tries: _Tries) -> str:
    record = tries.record
    if not record.held:
        is_cleared = record.stop == "done" and bool(record.kept) and not tries.has_loss
        return "The failure has not come back, so nothing is held back." if is_cleared else ""
    causes = " ".join(held_versions.causes({(one.name, one.version): one.proof for one in record.held}))
    if not tries.held:
        return f"{causes} The hold has ended since."
    until = held_versions.until(one.name for one in record.held)
    if any(one.proof == "undecided" for one in record.held):
        until = "meanwhile"
    return f"{causes} {'They are' if record.held[1:] else 'It is'} held back {until}."


def _advice(tx: Tx, tries: _Tries, fixes: list[str]) -> Iterator[str]:
    record, history = tries.record, tries.history
    if tries.has_loss:
        yield CODES["loss_stays"].remedy
    if record.rollbacks and (check := intake_advice(list(tries.reports.values()))):
        yield check
    if record.stop != "done":
        if history.search.has_given_up or history.is_hopeless:
            guest = status_update.guest_in_command(tx, tries.patch)
            yield f"Find the cause, hold that package, and run 'nanny-ops patch {guest}'."
        else:
            yield "The next run goes on from here."
    elif tries.held and fixes:
        command = held_versions.release_command(tries.held[0])
        yield f"If the fix cannot wait, adapt the guest to the new version, and run: {command}"
    elif tries.held and _has_failed_at_reboot(tx, tries.patch):
        yield "Leave it out when you upgrade by hand: only nanny-ops holds it, and the harm shows only at a reboot."


def _has_failed_at_reboot(tx: Tx, patch: StoredOrder) -> bool:
    target = rollout_store.target_of_order(tx, patch.parent_id or "", patch.target, patch.id)
    return target is not None and any(one.reboot and one.rollback for one in (*target.orders.rounds, target.orders))
