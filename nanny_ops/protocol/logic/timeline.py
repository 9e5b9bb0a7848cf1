"""Select the timeline of a diagnosis, and keep it readable for programs that print only the cause and the plan."""

from collections import Counter
from collections.abc import Iterable
from dataclasses import replace

from nanny_ops.protocol.diagnosis import Diagnosis, TimelineEntry

#: Entries in all, and entries of one kind that are kept before those of other kinds.
MAX_ENTRIES, MAX_OF_KIND = 8, 2
#: Begins each lead in the ``root_cause`` of an answer without a cause.
LEAD = "Possibly intended or unrelated:"
#: Begins the plan of the first lead, which ends such an answer's own plan.
LEAD_PLAN = "\nIf the first lead is the problem:\n"
#: Earlier releases stored a model's answer only after the leads, behind these words.
_MODEL_ADDS = " A model adds: "
_HEADING = "\n\nWhat changed:\n"


def with_timeline(diagnosis: Diagnosis, more: Iterable[TimelineEntry]) -> Diagnosis:
    """Merge entries into the timeline, keep the most relevant, and repeat them at the end of ``resolution_plan``."""
    seen = Counter[str]()
    ranks = {}
    for entry in sorted(dict.fromkeys([*diagnosis.timeline, *more]), key=lambda entry: entry.at, reverse=True):
        seen[entry.kind] += not entry.related
        ranks[entry] = not entry.related, seen[entry.kind] > MAX_OF_KIND
    kept = sorted(ranks, key=ranks.__getitem__)[:MAX_ENTRIES]
    merged = replace(diagnosis, timeline=[entry for entry in ranks if entry in kept])
    ending = _HEADING + "\n".join(timeline_lines(merged)) if kept else ""
    return replace(merged, resolution_plan=plan_of(diagnosis) + ending)


def timeline_lines(diagnosis: Diagnosis) -> list[str]:
    """Return a line for each entry; without a timeline, only the control plane's events are known."""
    return [
        f"{entry.at[:16].replace('T', ' ')} UTC {entry.text}{' (related)' if entry.related else ''}"
        for entry in diagnosis.timeline
    ] or diagnosis.recent_changes


def plan_of(diagnosis: Diagnosis) -> str:
    """Return ``resolution_plan`` for a view that shows the timeline by itself."""
    return diagnosis.resolution_plan.rsplit(_HEADING, 1)[0] if diagnosis.timeline else diagnosis.resolution_plan


def result_of(diagnosis: Diagnosis) -> tuple[str, str]:
    """Return ``root_cause`` and ``resolution_plan`` for a view that shows the timeline and the leads by themselves."""
    if not diagnosis.leads:
        return diagnosis.root_cause, plan_of(diagnosis)
    of_rules, mark, of_model = diagnosis.root_cause.partition(_MODEL_ADDS)
    return of_rules.partition(f" {LEAD}")[0] + mark + of_model, plan_of(diagnosis).partition(LEAD_PLAN)[0]
