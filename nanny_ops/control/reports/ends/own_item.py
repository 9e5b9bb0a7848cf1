"""The one item of a target that needs attention, has had tries, or goes without a version."""

from collections.abc import Sequence
from dataclasses import replace

from nanny_ops.control.reports import arrears, patched
from nanny_ops.control.reports.ends.entry import FIXES_LEFT, Entry
from nanny_ops.control.reports.results import Result
from nanny_ops.control.reports.target_item import item_of, package_lines, verdict_of
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.report import ReportItem

#: No intake of data was seen, or the guest would need attention; but not every intake can be seen.
AFTER_LOST_DATA = "If it received data in the lost time, enter that again; there is nothing else to do."


def brief(entry: Entry) -> ReportItem:
    """Return the item for the summary."""
    target, remarks = entry.target, []
    if target.result in patched.CHANGED:
        remarks = [patched.interruptions(target), *patched.remarks([target])]
    if entry.end:
        remarks = [" ".join(filter(None, remarks))]
    return _item(entry, [*remarks, _pending(entry)])


def full(entry: Entry) -> ReportItem:
    """Return the item for the full report, which adds the packages and the routine facts."""
    if entry.is_listed:
        return _item(entry, [])
    target, remarks = entry.target, []
    if target.result in patched.CHANGED:
        remarks = ["; ".join(package_lines(target.security, target.others, target.removed)), patched.all_notes(target)]
    return _item(entry, [*remarks, _pending(entry)])


def _item(entry: Entry, remarks: list[str]) -> ReportItem:
    parts = _parts(entry)
    lines = [*(line for part in parts for line in part.lines), *remarks]
    advice = " ".join(_once([part.advice for part in parts]))
    if entry.end and not entry.needs_attention:
        search = verdict_of(entry.target).search
        advice = AFTER_LOST_DATA if search and search.rollbacks else "Nothing to do."
    tones = [part.tone for part in parts]
    return replace(
        parts[0],
        place=item_of(entry.target).place,
        status=", ".join(_once([words for part in parts for words in part.status.split(", ")])),
        tone="bad" if "bad" in tones else "warn" if entry.needs_attention else tones[0],
        lines=_once(lines),
        advice=advice,
    )


def _parts(entry: Entry) -> list[ReportItem]:
    target, held = entry.target, entry.held_back
    parts = [entry.end.item, *entry.troubles] if entry.end else [*entry.troubles]
    if held and not (parts or entry.needs_attention):
        status = held.status if target.result == Result.UNCHANGED else f"{target.result}, {held.status}"
        if entry.pending and entry.pending.status != "updates":  # what is held back is pending as a matter of course
            status += f", {entry.pending_words}"
        return [replace(held, status=status)]
    if held and held.advice and target.outcome == Outcome.EARLIER_FAILURE:  # that item says the same more exactly
        parts = [replace(part, lines=[], advice="") for part in parts]
    if held and (held.advice or not entry.says_next_step):
        parts.append(held)
    if entry.has_open_fixes:
        status, advice = "security updates pending", "See why, and install them."
        parts.append(replace(item_of(target), status=status, tone="warn", advice=advice, path="/console/updates"))
    if entry.is_behind:
        advice = "" if held and held.advice else arrears.ADVICE
        parts.append(replace(item_of(target, arrears.BEHIND), tone="warn", advice=advice))
    return parts


def _pending(entry: Entry) -> str:
    """Return a line on pending or unknown updates, unless the item accounts for them otherwise."""
    pending, verdict = entry.pending, verdict_of(entry.target)
    if pending is None or not (entry.needs_attention or entry.end):
        return ""
    if pending.status == "unknown":
        return "" if verdict.tone == "bad" else pending.lines[0]
    is_told = entry.target.result == Result.ROLLED_BACK or entry.has_open_fixes or verdict.reason(*FIXES_LEFT)
    if pending.tone != "warn" or is_told or (entry.end and entry.end.fixes):
        return ""
    return f"Pending: {pending.lines[0]}"


def _once(texts: Sequence[str]) -> list[str]:
    """Leave out each text that an earlier one contains."""
    return [text for at, text in enumerate(texts) if text and not any(text in earlier for earlier in texts[:at])]
