"""Keep earlier failures out of a target's usual state, or the same fault would pass as a habit."""

from collections.abc import Sequence
from dataclasses import replace

from nanny_ops.machine.procedure.health.logs.counts import Counts, Events
from nanny_ops.machine.procedure.regressions.period import KEPT, Fault, Period
from nanny_ops.machine.procedure.regressions.symptom import seconds
from nanny_ops.protocol.regression import MAX_ENTRIES


def of(earlier: Period, now: int) -> list[Fault]:
    """Return the times of the reported failures and of the downgraded updates. A mere log line may become usual."""
    found = list(earlier.good_days.faults)
    for one in earlier.regressions:
        if one.signal != "error_line" or not one.is_weak:
            ended = now if one.is_open else earlier.ended_at.get(one.key, int(seconds(one.last_at)))
            failures = one.count_since.bad if one.count_since else 0
            found.append(Fault(began=int(seconds(one.since)), ended=ended, subject=one.subject, failures=failures))
    for _, ended in earlier.downgrades:
        began = max((patch.began for patch in earlier.patches if patch.began < ended), default=ended)
        found.append(Fault(began=began, ended=ended))
    recent = {(one.subject, one.began): one for one in found if one.ended > now - KEPT.total_seconds()}
    return list(recent.values())[-MAX_ENTRIES:]


def out_of_history(found: Sequence[Events], faults: Sequence[Fault]) -> list[Events]:
    """Return the events before a patch without the failures of those times."""
    kept = []
    for events in found:
        counts = events.counts
        during = [one for one in faults if one.began <= counts.last_bad <= one.ended]
        if not during:
            kept.append(events)
            continue
        bad = max(0, counts.bad - sum(one.failures for one in faults if one.subject == events.subject))
        if any(one.began <= counts.first_bad <= one.ended for one in faults):
            bad = 0
        if bad == counts.bad:  # it had failed before that update too
            kept.append(events)
        elif counts.good or bad:
            usual = Counts(good=counts.good, bad=bad, recovered=min(1, counts.good), last_good=counts.last_good)
            kept.append(replace(events, counts=usual))
    return kept


def out_of_recent(found: Sequence[Events], faults: Sequence[Fault]) -> list[Events]:
    """Return the events since a patch without the failures of a fault that had ended before the present ones began."""
    kept = []
    for events in found:
        counts = events.counts
        if any(one.began <= counts.first_bad <= one.ended < counts.streak_began for one in faults):
            certain = min(counts.certain, counts.streak)
            counts = replace(counts, bad=counts.streak, certain=certain, between=0, first_bad=counts.streak_began)
        kept.append(replace(events, counts=counts))
    return kept
