"""The reason that the tries of a target add to its verdict: what was lost, what is held, and what is installed."""

from dataclasses import replace

from nanny_ops.control.patching.failure import held_versions
from nanny_ops.control.patching.failure.harm import Harm
from nanny_ops.protocol.search import STOPS, SearchRecord
from nanny_ops.protocol.text.duration import in_words
from nanny_ops.protocol.text.plural import counted
from nanny_ops.protocol.verdict import LEVELS, TargetVerdict, VerdictReason


def added_to(verdict: TargetVerdict, record: SearchRecord, lasting: list[VerdictReason]) -> TargetVerdict:
    """Return the verdict on the decisive round of a target with what its other rounds have done."""
    code = _code(record)
    causes = held_versions.causes({(one.name, one.version): one.proof for one in record.held})
    # Not what broke: a line is cut where it gets long, and a quoted log would push the proof out.
    lines = [*record.symptom[:1]] if code == "loss_stays" else []
    lines += [lost_data(record), *causes, _installed(record), STOPS.get(record.stop, ""), record.detail]
    reason = VerdictReason(code=code, detail=" ".join(filter(None, lines)))
    reasons = sorted([reason, *verdict.reasons, *lasting], key=lambda reason: LEVELS.index(reason.entry.level))
    return replace(verdict, level=reasons[0].entry.level, reasons=reasons)


def _code(record: SearchRecord) -> str:
    first = record.first
    if any(one.result == "loss_stays" for one in record.tries):
        return "loss_stays"
    if first.result == "failed":
        return "clone_broke_first" if first.on_clone else "rolled_back_first"
    return "repaired_first" if first.result == "repaired" else "search_resumed"


def lost_data(record: SearchRecord | Harm) -> str:
    """Return the sentence on the data that all rollbacks have discarded; empty without any."""
    seconds = record.discarded_seconds
    if record.rollbacks == 1 and seconds is None:
        return "Data written between the snapshot and the rollback is lost."
    if record.rollbacks < 2:
        return TargetVerdict(level="failed", discarded_seconds=seconds).lost_data()
    lost = "" if seconds is None else f", which have discarded the data written in {in_words(seconds)} in all"
    return f"The search took {counted(record.rollbacks, 'rollback')}{lost}."


def _installed(record: SearchRecord) -> str:
    if not record.kept:
        return ""
    if not record.held:
        return f"Nothing is held back, and {counted(record.installed, 'update is', 'updates are')} installed."
    others = counted(record.installed, "other update is", "other updates are")
    if record.stop != "done":
        return f"{others} installed."
    held = "It is" if len(record.held) == 1 else "They are"
    until = held_versions.until(one.name for one in record.held)
    return f"{held} held back {until}, and the {others} installed."
