"""The symptoms that are counted in a target's logs: failed jobs and requests, crashes, and new kinds of errors."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from nanny_ops.machine.procedure.health.logs import reading, symptoms
from nanny_ops.machine.procedure.health.logs.counts import Events
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.regressions import faults
from nanny_ops.machine.procedure.regressions.period import KEPT, GoodDays, ObservedPatch
from nanny_ops.machine.procedure.regressions.symptom import Symptom, bounded, key_of, stamp
from nanny_ops.machine.procedure.target_query import Query, QueryResult
from nanny_ops.protocol.regression import COUNTED, ENDED, FAILS, UNUSED, Regression, Tally

#: Subjects whose counts are kept.
MAX_KEPT = 2000
#: Failed requests in a row from which on a service counts as failing every request.
IN_A_ROW = 3
_STATES = {"fails": FAILS, "works": ENDED, "unused": UNUSED}


@dataclass(frozen=True)
class Counted:
    """The result of one reading."""

    #: With all that is known by now of the days before the patch.
    good_days: GoodDays
    symptoms: list[Symptom]
    unread: list[str]
    is_read: bool
    #: Whether nothing has begun to fail, not even too seldom for a symptom.
    is_calm: bool
    unwatched: list[str]


def query(days: GoodDays, look: Sample, known: Sequence[Regression] = ()) -> Query:
    """Return the query that counts the events before and since a patch."""
    return reading.query(
        days.began,
        days.ended,
        has_systemd=look.has_systemd,
        own_checks=days.own_work,
        followed=[one.subject for one in known if one.is_open and one.signal in COUNTED],
        old_sizes=days.log_sizes,
    )


def read(days: GoodDays, answer: QueryResult, patches: Sequence[ObservedPatch] = ()) -> Counted:
    """Compare the answer to :func:`query` with the days before the patch."""
    logged = reading.read(answer)
    logged = replace(logged, before=faults.out_of_history(logged.before, days.faults))
    logged = replace(logged, since=faults.out_of_recent(logged.since, days.faults))
    later = [patch.ended for patch in patches if patch.has_updates and patch.began > days.began]
    found = symptoms.symptoms(logged, days.events, later_patches=later)
    is_calm = bool(logged.time) and not any(map(_has_begun_to_fail, found))
    converted = [_to_symptom(one, found) for one in found]
    days = with_events(days, logged.before)
    return Counted(days, converted, logged.unread, bool(logged.time), is_calm, logged.unwatched)


def with_events(days: GoodDays, others: Sequence[Events]) -> GoodDays:
    """Return the good days with the fuller count of each subject."""
    oldest = days.began - KEPT.total_seconds()
    recent = [one for one in others if not 0 < max(one.counts.last_good, one.counts.last_bad) < oldest]
    by_size = sorted([*recent, *days.events], key=lambda one: one.counts.good + one.counts.bad)
    return replace(days, events=list({one.key: one for one in by_size}.values())[-MAX_KEPT:])


def with_own_work(days: GoodDays, spans: Sequence[tuple[int, int]]) -> GoodDays:
    """Return the good days with further times whose events do not count."""
    return replace(days, own_work=list(dict.fromkeys([*days.own_work, *spans]))[-reading.MAX_SPANS :])


def _has_begun_to_fail(found: symptoms.LogSymptom) -> bool:
    had_only_worked = found.counts_before.good > 0 and not found.counts_before.bad
    fails = found.state == "fails" or (had_only_worked and found.counts_since.streak > 0)
    return fails and found.ability != "error_line"


def _fails_every_request(found: symptoms.LogSymptom, everything: Sequence[symptoms.LogSymptom]) -> bool | None:
    """Return whether a service has answered no request, on any route, since some failures in a row began."""
    if found.ability != "request":
        return None
    routes = [one.counts_since for one in everything if (one.ability, one.owner) == ("request", found.owner)]
    counts = found.counts_since
    return counts.streak >= IN_A_ROW and max(one.last_good for one in routes) <= counts.streak_began


def _to_symptom(found: symptoms.LogSymptom, everything: Sequence[symptoms.LogSymptom]) -> Symptom:
    before, since = found.counts_before, found.counts_since
    regression = Regression(
        key=key_of(found.ability, found.subject, found.owner),
        signal=found.ability,
        subject=found.subject,
        service=found.owner,
        example=found.example,
        state=_STATES[found.state],
        since=stamp(found.since),
        last_at=stamp(since.last_bad),
        worked_at=stamp(since.last_good),
        text=found.text,
        before=found.before_text,
        count_before=Tally(good=before.good, bad=before.bad),
        count_since=Tally(good=since.good, bad=since.bad),
        failures=since.bad,
        missing_successes=symptoms.missing_successes(since) if found.ability == "request" and since.bad else 0,
        fails_every_request=_fails_every_request(found, everything),
        quote=found.quote,
    )
    return Symptom(bounded(regression), found.errors, found.status, found.result)
