"""Which changes a timeline keeps."""

from dataclasses import replace

from nanny_ops.protocol.diagnosis import Cause, Diagnosis, TimelineEntry
from nanny_ops.protocol.logic.timeline import LEAD, MAX_ENTRIES, plan_of, result_of, with_timeline

ANSWER = Diagnosis(root_cause="No cause found.", resolution_plan="Try later.", confidence="Low")


def entry(day: int, kind: str, *, related: bool = False) -> TimelineEntry:
    return TimelineEntry(at=f"2026-01-{day:02}T02:00:00.000Z", kind=kind, text=kind, related=related)


def test_many_new_entries_of_one_kind_displace_neither_related_ones_nor_other_kinds() -> None:
    old = [entry(2, "release"), entry(1, "event", related=True)]
    timeline = with_timeline(with_timeline(ANSWER, old), [entry(day, "event") for day in range(3, 30)]).timeline
    assert (len(timeline), timeline[0], timeline[-2:]) == (MAX_ENTRIES, entry(29, "event"), old)


def test_the_plan_ends_with_the_timeline_once() -> None:
    merged = with_timeline(with_timeline(ANSWER, [entry(1, "boot")]), [entry(2, "event")])
    assert merged.resolution_plan.endswith(".\n\nWhat changed:\n2026-01-02 02:00 UTC event\n2026-01-01 02:00 UTC boot")
    assert (plan_of(merged), with_timeline(ANSWER, [])) == ("Try later.", ANSWER)


def test_the_answer_of_a_model_that_an_earlier_release_has_stored_is_shown() -> None:
    lead = Cause(rule="idle", title="Idle", confidence="Low")
    stored = replace(ANSWER, root_cause=f"No cause found. {LEAD} Idle. A model adds: All is well.", leads=[lead])
    assert result_of(stored)[0] == "No cause found. A model adds: All is well."
