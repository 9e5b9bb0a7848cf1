"""The entry of each guest or host that needs attention, or whose failure nanny-ops has handled.

An unhealthy machine has the record of its failure details. An admin's rollback comes from the failure history, and all
other records come from the machine's item in the run report.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Literal, get_args

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failure_details import target_details
from nanny_ops.control.failure_details.target_details import TargetDetails
from nanny_ops.control.failures import condition, failure_history, held_versions, searches
from nanny_ops.control.failures.searches import RunningSearch
from nanny_ops.control.fleet import left_alone
from nanny_ops.control.guest_state import discarded, entries, undone_fixes
from nanny_ops.control.guest_state.attempt import Attempt, Mark
from nanny_ops.control.guest_state.discarded import DataLoss
from nanny_ops.control.guest_state.entries import Told
from nanny_ops.control.guest_state.history import History
from nanny_ops.control.guest_state.store import Machine
from nanny_ops.control.guest_state.undone_fixes import UndoneFixes
from nanny_ops.control.holds.interface import ChosenHolds
from nanny_ops.control.reports import wording
from nanny_ops.control.reports.ends import own_item
from nanny_ops.control.reports.held_back import HOLDS
from nanny_ops.control.reports.target_item import verdict_of
from nanny_ops.protocol import data_loss, record_text, result_record
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.condition import Condition, Story
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.result_record import FieldName, ResultRecord
from nanny_ops.protocol.text.clock import EPOCH
from nanny_ops.protocol.text.plural import counted
from nanny_ops.protocol.verdict import DOWN

#: ``warn``: it works, and there is something to do or to check. ``ok``: there is nothing to do.
Tone = Literal["bad", "warn", "ok"]
_EARLIER_DATA_LOSS = "rolled back after an earlier patch"
_DESTROYED = "data destroyed by a downgrade"
_REQUESTED = "rolled back by an admin"
_AUTOMATIC = "earlier rollback, after a failed patch"


@dataclass(frozen=True, kw_only=True)
class State:
    """The entry of a guest or host."""

    machine: Machine
    tone: Tone
    title: str
    record: ResultRecord
    path: str
    at: datetime
    #: Keys for the events behind it. The item is seen once all of them are, so a new failure brings it back.
    causes: frozenset[str]
    condition: Condition = condition.WORKS
    #: The rollout or node maintenance of its attempt.
    parent_id: str = ""
    #: The pending security fixes for which it accounts.
    fixes: frozenset[str] = frozenset()

    @property
    def needs_repair(self) -> bool:
        """Return whether it is broken, or may be."""
        return self.condition.may_be_broken

    @property
    def rank(self) -> tuple[bool, int, float, str]:
        """Return its key for sorting, the worst and newest first."""
        return not self.needs_repair, get_args(Tone).index(self.tone), -self.at.timestamp(), self.machine.name

    def including(self, other: "State") -> "State":
        """Return the entry with the facts of a less important entry of the same machine."""
        also = other.record.headline and f"also {other.record.headline}"
        record = result_record.merged(self.record, other.record.replacing("", status=None)).adding(note=also)
        return replace(self, record=record, causes=self.causes | other.causes)


def find(tx: Tx, person: Person, history: History, holds: ChosenHolds, now: datetime) -> dict[str, State]:
    """Return the items by the id of their machine, also those that were seen."""
    found = {}
    running = {place: one for team_id in person.teams for place, one in searches.in_progress(tx, team_id).items()}
    for told in entries.read(tx, person, history, holds, now):
        if (search := running.get(told.attempt.machine.place)) and told.attempt.parent_id == search.id:
            continue
        if (told.entry.needs_attention or told.entry.end) and not _is_settled(tx, told):
            found[told.attempt.machine.id] = _of_entry(told)
    undone_at = {}
    for undone in undone_fixes.find(tx, person.teams, history.machines, holds):
        undone_at[undone.machine.id] = undone.at
        other = found.get(undone.machine.id)
        last = history.last.get(undone.machine.id)
        # The entry of a flawless patch tells only of this rollback, and would stay seen after the next one.
        if other is None or other.tone == "ok" or (last and last.is_flawless and other.at == last.at):
            found[undone.machine.id] = _of_undone(undone)
    all_details = target_details.by_id(tx, person.teams)
    for key, today in all_details.items():
        if today.story is None or (machine := history.machines.by_id.get(key)) is None:
            continue
        if search := running.get(machine.place):
            found[key] = _of_search(machine, today, today.story, search, found.get(key))
        elif today.needs_attention:
            found[key] = _of_details(machine, today, today.story, found.get(key))
    found |= {
        key: _with_data_losses(
            found.get(key), losses, all_details.get(key, target_details.SOUND), undone_at.get(key, EPOCH)
        )
        for key, losses in discarded.find(tx, history, now).items()
    }
    excluded = left_alone.excluded(tx, person.teams, now)
    return {key: state for key, state in found.items() if state.condition.has_fault or key not in excluded}


def _is_settled(tx: Tx, told: Told) -> bool:
    """Return whether a check, a repair or the admin's word has ended a trouble without another patch."""
    attempt, entry, status = told
    own = failure_history.at(tx, attempt.machine.place)
    if condition.of(own).needs_attention:
        return False
    if attempt.mark in {Mark.BROKEN, Mark.UNKNOWN}:
        return own.placed_at >= attempt.at and entry.end is None
    if attempt.mark == Mark.MISSED and (entry.is_excluded or entry.target.outcome == Outcome.EARLIER_FAILURE):
        return True
    looked_at = status.looked_at and datetime.fromisoformat(status.looked_at)
    is_current = status.state == "up_to_date" and not status.why and bool(looked_at and looked_at > attempt.at)
    return attempt.mark in {Mark.FAILED, Mark.MISSED} and is_current


def _of_entry(told: Told) -> State:
    attempt, entry, _ = told
    item, verdict = own_item.brief(entry), verdict_of(entry.target)
    is_undone = attempt.mark == Mark.ROLLED_BACK
    tone: Tone = "warn" if entry.needs_attention else "ok"
    if verdict.level in DOWN or (attempt.mark == Mark.FAILED and item.tone == "bad"):
        tone = "bad"
    record = item.record or result_record.of(item.status, note=item.lines, action=item.offered())
    if attempt.machine.is_stopped and is_undone:
        record = record.replacing(status="stopped")
    fixes = [text.partition(" ")[0] for text in entry.target.security] if is_undone else []
    # A warning that each night repeats is no news; a failure is.
    event = _event(attempt) if attempt.mark.is_trouble or entry.end else ""
    warnings = [f"{reason.code} {' '.join(reason.names)}" for reason in verdict.reasons]
    return State(
        machine=attempt.machine,
        tone=tone,
        title=f"{attempt.machine.name}: {item.status}",
        record=_printable(record),
        path=item.path or attempt.machine.path,
        at=attempt.at,
        causes=frozenset([event] if event else warnings or [item.status]),
        parent_id=attempt.parent_id,
        fixes=frozenset(entry.end.fixes if entry.end else fixes),
    )


def _event(attempt: Attempt) -> str:
    return f"{attempt.order_id or attempt.parent_id} {attempt.mark}"


def _with_data_losses(
    state: State | None, losses: Sequence[DataLoss], today: TargetDetails, undone_at: datetime
) -> State:
    """Return the item of a machine with the data that rollbacks have discarded, also after further patches.

    ``undone_at`` is when an admin has last undone a security update.
    """
    last, is_requested = losses[-1].attempt, losses[-1].is_requested
    # What an earlier patch has installed, and the result of its health check, are history after an admin's rollback.
    if state is None or (is_requested and state.tone == "ok" and state.at < last.at):
        headline = _REQUESTED if is_requested else _DESTROYED if losses[-1].is_downgrade else _EARLIER_DATA_LOSS
        lasting = today.story.as_record().only("cause", "held") if today.story else ResultRecord()
        state = State(
            machine=last.machine,
            tone="ok",
            title=f"{last.machine.name}: {headline}",
            record=_printable(lasting.replacing(headline)),
            path=f"/console/orders/{last.order_id}",
            at=last.at,
            causes=frozenset(),
        )
    acted_at = max([undone_at, *(loss.attempt.at for loss in losses if loss.is_requested)])
    earlier = [
        loss.record
        if loss.is_requested or loss.is_downgrade or loss.attempt.at >= acted_at
        else _as_earlier(loss.record, state.record)
        for loss in losses
        if _event(loss.attempt) not in state.causes
    ]
    record = result_record.merged(*earlier, state.record).adding(note=[loss.note for loss in losses if loss.note])
    if earlier and not state.record.values("action"):
        record = data_loss.with_action(record)
    return replace(state, record=record, causes=state.causes | {_event(loss.attempt) for loss in losses})


def _as_earlier(loss: ResultRecord, told: ResultRecord) -> ResultRecord:
    """Return the loss after a failed patch so that nobody takes it for that of an admin's later rollback."""

    def marked(name: FieldName) -> list[str]:
        return [f"{value} ({_AUTOMATIC})" for value in loss.values(name) if value not in told.values(name)]

    return loss.replacing(data_loss=marked("data_loss"), kept_state=marked("kept_state"))


def _of_undone(undone: UndoneFixes) -> State:
    machine, versions = undone.machine, undone.versions
    by_cause = {
        "after a downgrade": [one for one in versions if one in undone.downgraded],
        "after a rollback by an admin": [one for one in versions if one not in undone.downgraded],
    }
    record = result_record.of(
        f"{counted(len(versions), 'security update')} held",
        held=[f"{held_versions.describe(some)}, {cause}" for cause, some in by_cause.items() if some],
        action=Advice.of("release each security update that did not cause the failure; see ", Action.LIST_HOLDS()),
    )
    return State(
        machine=machine,
        tone="warn",
        title=f"{machine.name}: {record.headline}",
        record=_printable(record),
        path=HOLDS,
        at=undone.at,
        causes=frozenset([f"undone {undone.at.isoformat()}"]),
    )


def _of_details(machine: Machine, today: TargetDetails, told: Story, last: State | None) -> State:
    """Return the item of a machine that needs attention; ``last`` is that of its last attempt."""
    own, path = today.condition, f"/console/orders/{told.order_id}"
    state = State(
        machine=machine,
        tone="warn" if today.is_urgent else "bad",
        title=f"{machine.name}: {own.words}",
        record=_printable(told.overview().replacing(own.words)),
        path=machine.path,
        at=today.failed_at,
        causes=frozenset([f"{told.order_id} {today.failed_at.isoformat()}"]),
        condition=own,
    )
    if last is None:
        return state
    if last.path == path and own.may_be_broken:  # it has the same details, and adds what else that run has found
        record = last.record.replacing(own.words)
        return replace(last, tone="bad", title=state.title, record=record, causes=state.causes, condition=own)
    # The failure of a later patch is another matter.
    if (own.state == "regressed" or today.is_urgent) and last.tone == "bad":
        state = replace(state.including(last), tone="bad")
    elif not state.record.values("data_loss"):
        state = replace(state, record=result_record.merged(state.record, data_loss.part_of(last.record)))
    return replace(state, parent_id=last.parent_id, fixes=last.fixes)


def _of_search(machine: Machine, today: TargetDetails, told: Story, search: RunningSearch, last: State | None) -> State:
    """Return the item of a machine on which a search is running. The actions of ``last`` would disturb the search."""
    record = told.as_record()
    if last is not None and not record.values("data_loss"):
        record = result_record.merged(record, data_loss.part_of(last.record))
    return State(
        machine=machine,
        tone="bad" if today.condition.needs_attention else "warn",
        title=f"{machine.name}: {record.headline}",
        record=_printable(record),
        path=f"/console/downgrades/{search.id}",
        at=search.began_at,
        causes=frozenset([f"{search.id} {'asks' if search.needs_answer else 'runs'}"]),
        condition=today.condition,
        parent_id=last.parent_id if last else "",
    )


def _printable(record: ResultRecord) -> ResultRecord:
    """Return a record with bounded values and without known secrets. An action quotes no guest, and stays whole."""
    facts = record_text.converted(record, lambda text: wording.line(text, wording.LONG_LINE))
    return facts.replacing(action=record.advice())
