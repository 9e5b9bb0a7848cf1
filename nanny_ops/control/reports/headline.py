"""The subject of a report. It counts each guest and host once, under the worst thing that happened to it."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from nanny_ops.control.reports.ends.entry import Entry
from nanny_ops.control.reports.results import DONE, Result
from nanny_ops.control.reports.target_item import verdict_of
from nanny_ops.control.update_status.store.offered_store import Version
from nanny_ops.protocol import held_text
from nanny_ops.protocol import verdict as verdicts
from nanny_ops.protocol.report import guests_and_hosts
from nanny_ops.protocol.text.plural import counted, noun_for

_UPDATED_AFTER_ROLLBACK = "updated_after_rollback"
#: The phrase for each end, the worst first. ``{}`` is a number with its noun, and ``{need}`` the verb for it.
_PHRASES: dict[str, str] = {
    "failed rollback": "rollback failed on {}",
    "broken after rollback": "{} rolled back and still {need} repair",
    "broken": "{} {need} repair",
    "unknown after rollback": "{} rolled back, health unknown",
    "unknown": "health of {} unknown",
    Result.FAILED_LATER: "{} failed after the patch",
    Result.ROLLED_BACK: "{} rolled back",
    _UPDATED_AFTER_ROLLBACK: "{} rolled back, then updated",
    Result.FAILED: "patch failed on {}",
    Result.REFUSED: "patch refused on {}",
    Result.PARTLY_DONE: "{} partly updated",
    Result.NOT_REBOOTED: "{} updated but not rebooted",
    Result.LEFT_OUT: "{} could not be patched",
    Result.CANCELLED: "patch cancelled on {}",
    Result.PATCHED: "{} updated",
    Result.CHECKED: "{} checked for updates",
    Result.REBOOTED: "{} rebooted",
    Result.STILL_RUNNING: "patch still running on {}",
    Result.NOT_FINISHED: "{} not finished",
    Result.NOT_STARTED: "{} not patched yet",
    Result.SKIPPED: "{} skipped",
}


def of(entries: Sequence[Entry], held: Collection[Version]) -> str:
    """Return the failures, then the successes, then what remains. Guests that the admin excluded are not counted."""
    entries = [entry for entry in entries if entry.needs_repair or not entry.left_out]
    phrases = [*_ends(entries), *_warnings(entries)]
    if found := [entry for entry in entries if entry.has_open_fixes and entry.target.result == Result.CHECKED]:
        phrases.append(f"security updates pending on {_number(found)}")
    if not phrases and entries:
        phrases.append("nothing to install")
    if held and not any(entry.was_rolled_back or entry.has_failed_rollback for entry in entries):
        phrases.append(f"{counted(len(held), 'update') if len(held) > 1 else held_text.describe(held)} held")
    return "; ".join(phrases)


def _ends(entries: Sequence[Entry]) -> Iterator[str]:
    groups: dict[str, list[Entry]] = {}
    for entry in entries:
        groups.setdefault(_end(entry), []).append(entry)
    for end, phrase in _PHRASES.items():
        if group := groups.get(end):
            is_further = end == Result.PATCHED and _UPDATED_AFTER_ROLLBACK in groups
            number = _number(group).replace(" ", " more ", 1) if is_further else _number(group)
            yield phrase.format(number, need=noun_for(len(group), "needs", "need"))


def _end(entry: Entry) -> str:
    level, result = verdict_of(entry.target).level, entry.target.result
    if entry.has_failed_rollback:
        return "failed rollback"
    if entry.needs_repair or level in verdicts.DOWN:
        state = "unknown" if level == "unknown" else "broken"
        return f"{state} after rollback" if entry.was_rolled_back else state
    if entry.was_rolled_back:
        return _UPDATED_AFTER_ROLLBACK if result in {Result.PATCHED, Result.NOT_REBOOTED} else Result.ROLLED_BACK
    return result


def _warnings(entries: Sequence[Entry]) -> Iterator[str]:
    """Yield the first warning of each guest or host that was patched successfully."""
    groups: dict[str, list[Entry]] = {}
    for entry in entries:
        verdict = verdict_of(entry.target)
        if entry.target.result in DONE and verdict.level in verdicts.PASSED and not entry.needs_repair:
            reasons = [reason for reason in verdict.reasons if verdicts.remarks([replace(verdict, reasons=[reason])])]
            for reason in reasons[:1]:
                groups.setdefault(reason.entry.words, []).append(entry)
    return (f"{_number(group)} {words}" for words, group in sorted(groups.items()))


def _number(entries: Sequence[Entry]) -> str:
    return guests_and_hosts(len(entries), sum(entry.target.target == "host" for entry in entries))
