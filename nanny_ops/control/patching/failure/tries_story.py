"""The story of a guest whose tries have ended without a failed last check."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import status_update
from nanny_ops.control.patching.failure import condition, held_versions, next_steps, pinning, search_summary, story
from nanny_ops.control.patching.failure.failure_history import FailureHistory
from nanny_ops.control.patching.store.offered_store import Version
from nanny_ops.protocol.condition import Story
from nanny_ops.protocol.logic import health
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.search import STOPS, SearchRecord, Try
from nanny_ops.protocol.verdict import CODES

_LOSS_ENDED = "It has passed a check since, or its loss was accepted. The cause is unknown, so the loss may return."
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
    def has_loss(self) -> bool:
        """Return whether a rollback has not brought a function back."""
        return any(one.result == "loss_stays" for one in self.record.tries)


def of(tx: Tx, tries: Tries, *, lacks_fixes: bool) -> Story:
    """Return the story; ``lacks_fixes`` if the guest goes without a security fix for the failure."""
    record = tries.record
    stop = f"{STOPS.get(record.stop, '')} {record.detail}".strip()
    return Story(
        order_id=tries.patch.id,
        summary=_summary(tries),
        symptom="\n".join(record.symptom),
        is_restored=tries.failure.is_rolled_back and not tries.has_loss,
        cause=f"{_cause(tries)} {_caveat(tx, tries)}".strip(),
        lost_data=search_summary.lost_data(record),
        notes=[*next_steps.overwritten(tx, tries.patch), *filter(None, [stop])],
        next_step=" ".join(_steps(tx, tries, lacks_fixes=lacks_fixes)),
    )


def intake_advice(reports: Iterable[PatchReport]) -> str:
    """Return what to check after a rollback of a guest that takes data from outside; empty for any other."""
    kinds = dict.fromkeys(_INTAKE.get(one.kind, one.kind) for report in reports for one in report.intake or ())
    return f"It takes {' and '.join(kinds)}: check whether any arrived in the discarded time." if kinds else ""


def _summary(tries: Tries) -> str:
    if tries.has_loss:
        return CODES["loss_stays"].sentence
    today = condition.of(tries.history)
    if today.has_fault:
        return f"Its condition is now: {today.words}."
    return f"{health.AS_BEFORE}." if tries.was_checked and tries.history.first_symptom is None else ""


def _cause(tries: Tries) -> str:
    record = tries.record
    if not record.held:
        is_cleared = record.stop == "done" and bool(record.kept) and not tries.has_loss
        return "The failure has not come back, so nothing is held back." if is_cleared else ""
    causes = " ".join(held_versions.causes({(one.name, one.version): one.proof for one in record.held}))
    if tries.has_loss:
        causes = f"It also had another failure, which a rollback has ended. {causes}"
    if not tries.held:
        return f"{causes} The hold has ended since."
    until = held_versions.until(one.name for one in record.held)
    if any(one.proof == "undecided" for one in record.held):
        until = "meanwhile"
    return f"{causes} {'They are' if record.held[1:] else 'It is'} held back {until}."


def _caveat(tx: Tx, tries: Tries) -> str:
    return pinning.caveat(tx, status_update.place(tx, tries.patch), tries.held)


def _steps(tx: Tx, tries: Tries, *, lacks_fixes: bool) -> Iterator[str]:
    record, history = tries.record, tries.history
    if tries.has_loss or condition.of(history).may_be_broken:
        today = story.at(tx, tries.patch.team_id, status_update.place(tx, tries.patch))
        yield today.story.next_step if today.story and today.condition.may_be_broken else _LOSS_ENDED
    if record.rollbacks and (check := intake_advice(tries.reports.values())):
        yield check
    if record.stop != "done":
        if history.search.has_given_up or history.is_hopeless:
            guest = status_update.guest_in_command(tx, tries.patch)
            yield story.search_by_hand(guest)
        elif not condition.needs_repair_check(history):
            yield "The next run goes on from here."
    elif tries.held and lacks_fixes:
        command = held_versions.release_command(tries.held)
        yield f"If the fix cannot wait, adapt the guest to the new version, and run: {command}"
    elif tries.held and tries.has_failed_at_reboot and _caveat(tx, tries):
        yield "Leave it out when you upgrade by hand: the harm shows only at a reboot."
