"""The one item of each machine that needs attention, or whose failure nanny-ops has handled.

Whether it is broken, or was rolled back by an admin, comes from its failure history, as at the gate. All else comes
from its entry in the morning report.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Literal, get_args

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import left_alone
from nanny_ops.control.guest_state import entries, repairs, undone_fixes
from nanny_ops.control.guest_state.attempt import Mark
from nanny_ops.control.guest_state.entries import Told
from nanny_ops.control.guest_state.history import History
from nanny_ops.control.guest_state.repairs import NeededRepair
from nanny_ops.control.guest_state.store import Machine
from nanny_ops.control.guest_state.undone_fixes import UndoneFixes
from nanny_ops.control.patching.chosen_holds import ChosenHolds
from nanny_ops.control.patching.failure import failure_history, held_versions
from nanny_ops.control.reports import wording
from nanny_ops.control.reports.ends import own_item
from nanny_ops.control.reports.held_back import HOLDS, RELEASE_FIXES
from nanny_ops.control.reports.results import Result
from nanny_ops.control.reports.target_item import verdict_of
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.text.plural import counted
from nanny_ops.protocol.verdict import DOWN

#: ``warn``: it works, and there is something to do or to check. ``ok``: there is nothing to do.
Tone = Literal["bad", "warn", "ok"]


@dataclass(frozen=True, kw_only=True)
class State:
    """The item of a machine. The first of its ``lines`` and its ``advice`` are enough for a glance."""

    machine: Machine
    tone: Tone
    title: str
    lines: list[str]
    advice: str = ""
    path: str
    at: datetime
    #: Keys for the events behind it. The item is seen once all of them are, so a new failure brings it back.
    causes: frozenset[str]
    needs_repair: bool = False
    #: The rollout or node maintenance of its attempt.
    parent_id: str = ""
    #: The pending security fixes for which it accounts.
    fixes: frozenset[str] = frozenset()

    @property
    def rank(self) -> tuple[bool, int, float, str]:
        """Return its key for sorting, the worst and newest first."""
        return not self.needs_repair, get_args(Tone).index(self.tone), -self.at.timestamp(), self.machine.name


def find(tx: Tx, person: Person, history: History, holds: ChosenHolds, now: datetime) -> dict[str, State]:
    """Return the items by the id of their machine, also those that were seen."""
    found = {}
    for told in entries.read(tx, person, history, holds, now):
        if (told.entry.needs_attention or told.entry.end) and not _is_settled(tx, told):
            found[told.attempt.machine.id] = _of_entry(told)
    for undone in undone_fixes.find(tx, person.teams, history.machines, holds):
        other = found.get(undone.machine.id)
        last = history.last.get(undone.machine.id)
        # The entry of a flawless patch tells only of this rollback, and would stay seen after the next one.
        if other is None or other.tone == "ok" or (last and last.is_flawless and other.at == last.at):
            found[undone.machine.id] = _of_undone(undone)
    for repair in repairs.needed(tx, person.teams):
        if machine := history.machines.by_id.get(repair.target_id):
            found[machine.id] = _of_repair(machine, repair, found.get(machine.id))
    excluded = left_alone.excluded(tx, person.teams, now)
    return {key: state for key, state in found.items() if state.needs_repair or key not in excluded}


def _is_settled(tx: Tx, told: Told) -> bool:
    """Return whether a check, a repair or the admin's word has ended a trouble without another patch."""
    attempt, entry, status = told
    own = failure_history.at(tx, attempt.machine.place)
    if own.damage or own.loss or own.is_hopeless or entry.needs_repair:
        return False
    if attempt.mark in {Mark.BROKEN, Mark.UNKNOWN}:
        return own.placed_at >= attempt.at
    if attempt.mark == Mark.MISSED and (entry.is_excluded or entry.target.outcome == Outcome.EARLIER_FAILURE):
        return True
    looked_at = status.looked_at and datetime.fromisoformat(status.looked_at)
    is_current = status.state == "up_to_date" and not status.why and bool(looked_at and looked_at > attempt.at)
    return attempt.mark in {Mark.FAILED, Mark.MISSED} and is_current


def _of_entry(told: Told) -> State:
    attempt, entry, _ = told
    item, verdict = own_item.brief(entry), verdict_of(entry.target)
    is_undone = attempt.mark == Mark.ROLLED_BACK
    is_given_up = entry.held_back is not None and entry.held_back.tone == "bad"
    tone: Tone = "warn" if entry.needs_attention else "ok"
    if (
        is_given_up
        or entry.needs_repair
        or verdict.level in DOWN
        or (attempt.mark == Mark.FAILED and item.tone == "bad")
    ):
        tone = "bad"
    is_restored = is_undone and not (entry.needs_repair or verdict.has_lasting_loss)
    lines = list(_in_the_past(told, item.lines)) if is_restored and not entry.end else item.lines
    if attempt.machine.is_stopped and is_undone:
        lines = ["It is stopped now.", f"After its patch: {lines[0]}", *lines[1:]]
    status = item.status
    if is_undone and entry.end and entry.target.result != Result.ROLLED_BACK:
        status = f"rolled back, then {status}"
    fixes = [text.partition(" ")[0] for text in entry.target.security] if is_undone else []
    # A warning that each night repeats is no news; a failure is.
    event = f"{attempt.order_id or attempt.parent_id} {attempt.mark}" if attempt.mark.is_trouble or entry.end else ""
    warnings = [f"{reason.code} {' '.join(reason.names)}" for reason in verdict.reasons]
    return State(
        machine=attempt.machine,
        tone=tone,
        title=f"{attempt.machine.name}: {status}",
        lines=[wording.line(line, wording.LONG_LINE) for line in lines if line],
        advice=item.advice,
        path=item.path or attempt.machine.path,
        at=attempt.at,
        causes=frozenset([event] if event else warnings or [item.status]),
        needs_repair=entry.needs_repair,
        parent_id=attempt.parent_id,
        fixes=frozenset(entry.end.fixes if entry.end else fixes),
    )


def _in_the_past(told: Told, lines: list[str]) -> Iterator[str]:
    """Yield the lines on a rollback. The node has told the symptom in the present tense, which is no longer true."""
    breakage = verdict_of(told.entry.target).breakage
    symptom = breakage.lines()[:1] if breakage and breakage.what else []
    yield "The rollback restored it."
    for line in lines:
        yield f"Before the rollback: {line}" if line in symptom else line


def _of_undone(undone: UndoneFixes) -> State:
    machine, versions = undone.machine, undone.versions
    return State(
        machine=machine,
        tone="warn",
        title=f"{machine.name}: {counted(len(versions), 'security fix')} held back",
        lines=[wording.line(f"An admin has rolled back {held_versions.describe(versions)}.", wording.LONG_LINE)],
        advice=f"{RELEASE_FIXES} See 'nanny-ops hold list'.",
        path=HOLDS,
        at=undone.at,
        causes=frozenset([f"undone {undone.at.isoformat()}"]),
    )


def _of_repair(machine: Machine, repair: NeededRepair, told: State | None) -> State:
    title, causes = f"{machine.name} needs repair", frozenset([f"{repair.order_id} {repair.since.isoformat()}"])
    path = f"/console/orders/{repair.order_id}"
    if told is not None and told.path == path:
        return replace(told, tone="bad", causes=causes, needs_repair=True)
    return State(
        machine=machine,
        tone="bad",
        title=title,
        lines=[wording.line(repair.problem, wording.LONG_LINE)],
        advice=repair.advice,
        path=machine.path,
        at=repair.since,
        causes=causes,
        needs_repair=True,
        parent_id=told.parent_id if told else "",
    )
