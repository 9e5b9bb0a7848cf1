"""The failure details of a guest whose tries have ended without a failed last check."""

from collections.abc import Iterable
from dataclasses import dataclass, replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failure_details import next_steps, target_details
from nanny_ops.control.failures import condition, held_versions
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.holds import pinning
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.update_status import status_update
from nanny_ops.control.update_status.store.offered_store import Version
from nanny_ops.protocol import data_loss, result_record, search_result
from nanny_ops.protocol.condition import Story
from nanny_ops.protocol.logic import health
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.search import SearchRecord, Try
from nanny_ops.protocol.text import phrases
from nanny_ops.protocol.verdict import CODES

_FAILURE_ENDED = (
    "a health check passed since, or the failure was accepted; the cause is unknown, so the failure may recur"
)
_INTAKE = {"database": "writes to a database", "web": "web requests that write"}


@dataclass(frozen=True, kw_only=True)
class Tries:
    """The tries of a guest in one run."""

    record: SearchRecord
    #: By order.
    reports: dict[str, PatchReport]
    #: The first one that has not passed, and its patch.
    failure: Try
    patch: StoredOrder
    history: FailureHistory
    has_failed_at_reboot: bool
    #: The kept states of the whole run.
    kept: ResultRecord

    @property
    def held(self) -> list[Version]:
        """Return the versions that they have left held, and that still are."""
        suspects = set(self.history.suspects)
        return [(one.name, one.version) for one in self.record.held if (one.name, one.version) in suspects]

    @property
    def was_checked(self) -> bool:
        """Return whether a check has seen the guest itself after the last try that has changed it."""
        changing = [one for one in self.record.tries if one.is_rolled_back or one in self.record.kept]
        return bool(changing) and health.was_checked(self.reports[changing[-1].order_id])

    @property
    def has_lasting_failure(self) -> bool:
        """Return whether a rollback has not brought a function back."""
        return any(one.result == "loss_stays" for one in self.record.tries)


def details_of_tries(tx: Tx, tries: Tries, *, lacks_fixes: bool) -> Story:
    """Return the details; ``lacks_fixes`` if the guest goes without a security update because of the failure."""
    search = tries.record
    told = Story(
        order_id=tries.patch.id,
        symptom="\n".join(search.symptom),
        is_restored=tries.failure.is_rolled_back and not tries.has_lasting_failure,
        log_line=search.log_line,
        log_source=search.log_source,
    )
    held = [one for one in search.held if (one.name, one.version) in tries.held]
    caveat = phrases.value(pinning.caveat(tx, status_update.place(tx, tries.patch), tries.held))
    found = search_result.of(search).replacing(
        CODES["loss_stays"].words if tries.has_lasting_failure else None,
        status=_status(tries),
        held=held_versions.held(tries.history, tries.held),
    )
    notes = [
        "the faulty update caused a second failure, which a rollback fixed"
        if tries.has_lasting_failure and search.held
        else "",
        "the hold was released or has expired since" if search.held and not held else "",
        caveat,
        *next_steps.overwritten(tx, tries.patch),
    ]
    steps = _steps(tx, tries, lacks_fixes=lacks_fixes, is_pinned=not caveat)
    record = result_record.merged(told.as_record(), found.adding(note=notes), tries.kept, steps)
    return replace(told, held=held).with_record(record)


def intake(reports: Iterable[PatchReport]) -> ResultRecord:
    """Return the note and the action after a rollback of a guest that receives data; empty for any other guest."""
    kinds = dict.fromkeys(_INTAKE.get(one.kind, one.kind) for report in reports for one in report.intake or ())
    note = f"the guest receives data from outside ({', '.join(kinds)}), which the rollback may have discarded"
    return result_record.of(note=note, action=data_loss.CHECK) if kinds else ResultRecord()


def _status(tries: Tries) -> str:
    if tries.has_lasting_failure:
        return CODES["loss_stays"].fact
    today = condition.of(tries.history)
    if today.has_fault:
        return today.words
    return "healthy" if tries.was_checked and tries.history.first_symptom is None else ""


def _steps(tx: Tx, tries: Tries, *, lacks_fixes: bool, is_pinned: bool) -> ResultRecord:
    search, history = tries.record, tries.history
    named, found = status_update.guest_in_command(tx, tries.patch), ResultRecord()
    if tries.has_lasting_failure or condition.of(history).may_be_broken:
        today = target_details.at(tx, tries.patch.team_id, status_update.place(tx, tries.patch))
        if today.story and today.condition.may_be_broken:
            found = found.adding(action=today.story.as_record().advice())
        else:
            found = found.adding(note=_FAILURE_ENDED)
    if search.rollbacks:
        found = result_record.merged(found, intake(tries.reports.values()))
    if history.versions.needs_admin or history.is_hopeless:
        return found.adding(action=held_versions.search_by_hand(named))
    if search.stop != "done":
        planned = f"{next_steps.installing_run(tx, tries.patch, search)} installs the updates that are not held"
        return found if condition.needs_repair_check(history) else found.adding(planned=planned)
    if tries.held and lacks_fixes:
        return found.adding(action=held_versions.for_urgent_fix(tries.held))
    if tries.held and tries.has_failed_at_reboot and not is_pinned:
        return found.adding(
            action="skip the held version when you upgrade by hand: the failure appears only at a reboot"
        )
    return found
