"""The reason that the tries of a target add to its verdict: what was lost, what is held, and what is installed."""

from dataclasses import replace

from nanny_ops.protocol import record_text, search_result
from nanny_ops.protocol.search import SearchRecord
from nanny_ops.protocol.text import phrases
from nanny_ops.protocol.verdict import LEVELS, TargetVerdict, VerdictReason


def added_to(verdict: TargetVerdict, record: SearchRecord, lasting: list[VerdictReason]) -> TargetVerdict:
    """Return the verdict on the decisive round of a target with what its other rounds have done."""
    code = _code(record)
    # Only released programs read this detail; the record of a verdict is built from the search itself.
    result = search_result.of(record).adding(failure=record.symptom[:1] if code == "loss_stays" else None)
    reason = VerdictReason(code=code, detail=phrases.sentences(record_text.labelled(result)))
    reasons = sorted([reason, *verdict.reasons, *lasting], key=lambda reason: LEVELS.index(reason.entry.level))
    return replace(verdict, level=reasons[0].entry.level, reasons=reasons)


def _code(record: SearchRecord) -> str:
    first = record.first
    if any(one.result == "loss_stays" for one in record.tries):
        return "loss_stays"
    if first.result == "failed":
        return "clone_broke_first" if first.on_clone else "rolled_back_first"
    return "repaired_first" if first.result == "repaired" else "search_resumed"
