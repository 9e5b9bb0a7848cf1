"""The one item of a target that needs attention, was repaired, or has held updates."""

from dataclasses import replace

from nanny_ops.control.reports import overdue, patched
from nanny_ops.control.reports.ends.entry import FIXES_LEFT, Entry
from nanny_ops.control.reports.results import Result
from nanny_ops.control.reports.target_item import item_of, place_of, result_words, verdict_of
from nanny_ops.protocol import data_loss, result_record
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.report import ReportItem
from nanny_ops.protocol.result_record import ResultRecord

INSTALL_FIXES = Advice.of("run ", Action.LIST_UPDATES(), " to see why security updates are pending, then install them")


def brief(entry: Entry) -> ReportItem:
    """Return the item for the summary."""
    facts = None
    if entry.target.result in patched.CHANGED:
        facts = patched.in_brief([entry.target], with_packages=entry.end is None)
        if entry.end:  # its status has the result of the health check
            facts = facts.replacing(safeguards=None)
    return _item(entry, facts, _pending(entry))


def full(entry: Entry) -> ReportItem:
    """Return the item for the full report, which adds the packages and the routine facts."""
    if entry.is_listed:
        return _item(entry)
    return _item(
        entry, patched.in_full(entry.target) if entry.target.result in patched.CHANGED else None, _pending(entry)
    )


def _item(entry: Entry, *further: ResultRecord | None) -> ReportItem:
    parts = _parts(entry)
    headline = ", ".join(dict.fromkeys(part.status for part in parts if part.status))
    record = result_record.merged(*(part.record for part in parts), *further).replacing(headline)
    if entry.was_rolled_back or entry.has_failed_rollback:
        record = data_loss.with_action(record)
    tones = [part.tone for part in parts]
    tone = "bad" if "bad" in tones else "warn" if entry.needs_attention or entry.was_rolled_back else tones[0]
    return replace(parts[0], place=place_of(entry.target), tone=tone).with_record(record)


def _parts(entry: Entry) -> list[ReportItem]:
    target, held = entry.target, entry.held_back
    parts = [entry.end.item, *entry.troubles] if entry.end else [*entry.troubles]
    if held and not (parts or entry.needs_attention):
        words = [held.status] if target.result == Result.UNCHANGED else [result_words(target.result), held.status]
        if entry.pending and entry.pending.status != "updates":  # a held update is always pending
            words.append(entry.pending_words)
        return [replace(held, status=", ".join(words))]
    if held and held.advice and target.outcome == Outcome.EARLIER_FAILURE:  # that item says the same more exactly
        parts = [part.with_record(result_record.of()) for part in parts]
    if held and (held.advice or not entry.says_next_step):
        parts.append(held)
    if entry.has_open_fixes:
        record = result_record.of("security updates pending", action=INSTALL_FIXES)
        parts.append(replace(item_of(target, record), tone="warn", path="/console/updates"))
    if entry.is_behind:
        action = None if held and held.advice else f"fix the cause, or exclude {target.name} from the schedule"
        record = result_record.of("" if parts else result_words(target.result), note=overdue.BEHIND, action=action)
        parts.append(replace(item_of(target), tone="warn").with_record(record))
    # A report that a pause has sent early may have nothing more on a target whose repair has not ended.
    headline = "rolled back" if entry.was_rolled_back else result_words(target.result)
    return parts or [item_of(target, result_record.of(headline))]


def _pending(entry: Entry) -> ResultRecord | None:
    """Return the pending or unknown updates, unless the item accounts for them otherwise."""
    pending, verdict = entry.pending, verdict_of(entry.target)
    if pending is None or pending.record is None or not (entry.needs_attention or entry.end):
        return None
    if pending.status == "unknown":
        return None if verdict.tone == "bad" else pending.record.only("pending")
    is_told = (
        entry.target.result == Result.ROLLED_BACK or verdict.reason(*FIXES_LEFT) or (entry.end and entry.end.fixes)
    )
    return None if pending.tone != "warn" or is_told else pending.record.only("pending")
