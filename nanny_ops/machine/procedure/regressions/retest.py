"""Test known symptoms after a downgrade or a step of a search, by only what has happened since that step.

In a bisection a failure ends and returns within minutes. The counts since the patch mix all those steps, so the logs
are counted a second time from the end of the last step.
"""

import math
from collections.abc import Collection
from dataclasses import dataclass, replace
from typing import Literal

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure import target_query
from nanny_ops.machine.procedure.health import baseline as health_baseline
from nanny_ops.machine.procedure.health.logs import reading
from nanny_ops.machine.procedure.health.logs.counts import Counts, Course
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.regressions import events, following, replay, states
from nanny_ops.machine.procedure.regressions.period import Period, PeriodStore, SymptomTest
from nanny_ops.machine.procedure.regressions.seen import Seen
from nanny_ops.machine.procedure.regressions.states import States
from nanny_ops.machine.procedure.regressions.symptom import key_of, seconds, stamp
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.protocol.logic import silence
from nanny_ops.protocol.regression import COUNTED, ENDED, FAILS, UNUSED, Regression

#: Seconds after a step for which a service must have run, a probe may fail, and a server may not answer yet.
STEADY, SETTLING, STARTUP = 10, 30, 90
#: The statuses with which a proxy answers while the application behind it starts.
_GATEWAY = (502, 503, 504)
#: Seconds by which the reading of a clock may be wrong.
_CLOCK_ERROR = 3
_GRACE = int(silence.RESTART_GRACE.total_seconds())


@dataclass(frozen=True)
class _Result:
    """``absent``: the symptom could have shown, and has not. ``unseen``: this check says nothing about it."""

    kind: Literal["fails", "works", "absent", "unseen"]
    at: float = 0


def before_downgrade(context: JobContext) -> None:
    """Find the failing requests that can be repeated, while the update is still installed."""
    baseline, store = health_baseline.of_job(context), PeriodStore.of(context)
    try:
        if baseline is None or (period := store.read()) is None:
            return
        failing = [one for one in period.regressions if one.state == FAILS and replay.path_of(one) is not None]
        for one in failing[: replay.MAX_SITES]:
            period = _with_test(period, one, _prepared(context, period, baseline.before, one))
        if failing:
            store.write(period)
    except (MachineError, StepFailed, OSError) as error:  # the check after the downgrade then waits for a client
        context.log(error)


def reopened(period: Period, keys: Collection[str]) -> Period:
    """Return a period in which the tested symptoms are followed again, also those that an earlier step has ended."""
    if not keys:
        return period
    known = [replace(one, state=UNUSED) if one.key in keys and not one.is_open else one for one in period.regressions]
    step, days = following.last_step(period), period.good_days
    if step and (step, step + _GRACE) not in days.own_work:
        days = events.with_own_work(days, [(step, step + _GRACE)])
    return replace(period, regressions=known, good_days=days)


def read_states(context: JobContext, period: Period, keys: Collection[str]) -> States:
    """Look at the target, and again if a tested service may still be starting. Raises MachineError, StepFailed."""
    first = states.read(context, period)
    tested = [one for one in period.regressions if one.key in keys and one.signal not in COUNTED]
    needed = max((_startup(one, first) for one in tested), default=0)
    wait = min(following.last_step(period) + needed - first.look.time, needed)
    if wait <= 0:
        return first
    context.wait(wait)
    second = states.read(context, period)
    return replace(second, spans=[*first.spans, *second.spans])


def clock_ahead(context: JobContext, present: States) -> int:
    """Return the seconds by which the target's clock is ahead of the node's, from a look that has just ended."""
    ahead = present.spans[-1][1] - round(context.now().timestamp()) if present.spans else 0
    return 0 if abs(ahead) <= _CLOCK_ERROR else max(-(2**31), min(ahead, 2**31))


def _startup(symptom: Regression, present: States) -> int:
    """Return the seconds after a step from which on this look at a state is a result."""
    if all(one.regression.key != symptom.key for one in present.symptoms):
        return STEADY if symptom.signal == "service" else 0
    if symptom.signal == "service":
        unit = present.look.find(symptom.subject)
        return 0 if unit and unit.active == "failed" else SETTLING
    if symptom.signal == "page":
        status = present.look.pages.get(symptom.subject, "")[:3]
        return 0 if status.isdigit() and int(status) not in _GATEWAY else STARTUP
    return STARTUP if symptom.signal in ("port", "socket", "answer") else SETTLING


def judged(
    context: JobContext, earlier: Period, period: Period, seen: Seen, unread: list[str]
) -> tuple[Period, list[str]]:
    """Return the period with the results of the tests, and the keys of the symptoms that this check could observe.

    ``earlier`` is the period before this check. Raises MachineError, StepFailed.
    """
    known = [one for one in earlier.regressions if one.key in seen.tested]
    if not known or seen.look is None:
        return period, []
    check = _Check(context, earlier, seen, seen.look, _read_logs(context, period, seen, known))
    present, observed = {one.key: one for one in period.regressions}, []
    for one in known:
        if one.key not in present:
            continue
        if one.state == FAILS and seconds(one.last_at) > check.step:
            test = _prepared(context, period, seen.look, present[one.key])
        else:
            test = _test_of(period, one)
        result = check.result(one, present[one.key], test)
        if result.kind == "fails":
            test = replace(test, unread=list(unread))
        if result.kind != "unseen":
            observed.append(one.key)
        present[one.key] = _with_result(one, present[one.key], result, check.step)
        period = _with_test(period, one, test)
    ended_at = {key: time for key, time in period.ended_at.items() if key in present and not present[key].is_open}
    return replace(period, regressions=list(present.values()), ended_at=ended_at), observed


def _with_result(known: Regression, present: Regression, result: _Result, step: int) -> Regression:
    if result.kind == "fails":
        return replace(present, state=FAILS, last_at=stamp(result.at))
    # A failure that the test has not counted was caused by a restart.
    present = replace(present, last_at=known.last_at)
    if result.kind == "works":
        return replace(present, state=ENDED, worked_at=stamp(result.at))
    if result.kind == "absent" and present.signal in silence.SIGNALS and not present.is_open:
        return present
    return replace(present, state=UNUSED if seconds(known.last_at) <= step else known.state)


def _test_of(period: Period, symptom: Regression) -> SymptomTest:
    """Return how a symptom is tested. The first test decides that, since the steps of a search distort the counts."""
    stored = period.tests.get(symptom.key)
    if stored is not None and stored.since == symptom.since:
        return stored
    counts, successes = symptom.count_since, 1
    if symptom.signal == "request" and counts and counts.bad and symptom.since < symptom.worked_at:
        # Only some of these requests fail, so a single success shows nothing.
        successes = math.ceil(silence.INTERVALS * (counts.good + counts.bad) / counts.bad)
    return SymptomTest(since=symptom.since, successes=successes)


def _prepared(context: JobContext, period: Period, look: Sample, symptom: Regression) -> SymptomTest:
    """Return the test of a symptom that fails now, with the site at which the node can reproduce the failure."""
    test = _test_of(period, symptom)
    if test.site or test.successes > 1 or look.time < following.last_step(period) + STARTUP:
        return test
    return replace(test, site=replay.reproduce(context, period.good_state.before, look, symptom))


def _with_test(period: Period, symptom: Regression, test: SymptomTest) -> Period:
    known = {one.key for one in period.regressions}
    return replace(period, tests={key: one for key, one in period.tests.items() if key in known} | {symptom.key: test})


def _read_logs(context: JobContext, period: Period, seen: Seen, known: list[Regression]) -> reading.Reading | None:
    """Count the events since the last step; None if no counted symptom is older than that step."""
    step = following.last_step(period)
    followed = [replace(one, state=FAILS) for one in known if one.signal in COUNTED and seconds(one.since) <= step]
    if not followed or not seen.has_read_logs:
        return None
    query = events.query(replace(period.good_days, ended=step + _GRACE), period.good_state.before, followed)
    return reading.read(target_query.run_queries(context.target, [query])[0])


@dataclass(frozen=True)
class _Check:
    """What one check has observed."""

    context: JobContext
    earlier: Period
    seen: Seen
    look: Sample
    logs: reading.Reading | None

    @property
    def step(self) -> int:
        return following.last_step(self.earlier)

    def result(self, known: Regression, present: Regression, test: SymptomTest) -> _Result:
        if known.service in self.seen.stopped:
            return _Result("unseen")
        if known.signal not in COUNTED:
            return self._of_state(present)
        logged = self._of_logs(present, test) if seconds(known.since) <= self.step else self._before_any_step(present)
        return (self._of_replay(known, test) or logged) if test.site and logged.kind != "fails" else logged

    def _of_state(self, symptom: Regression) -> _Result:
        unit = self.look.find(symptom.service)
        if unit and unit.is_on_its_way and not unit.restarts:
            return _Result("unseen")
        lost = [one.regression for one in self.seen.symptoms if one.regression.signal not in COUNTED]
        if any(one.key == symptom.key for one in lost):
            return _Result("fails", self.look.time)
        # A page is not requested while its port is closed, so its absence among the losses is no success.
        if symptom.is_open or (symptom.signal == "page" and symptom.subject not in self.look.pages):
            return _Result("unseen")
        return _Result("works", self.look.time)

    def _before_any_step(self, symptom: Regression) -> _Result:
        if not self.seen.has_read_logs:
            return _Result("unseen")
        if symptom.state == FAILS:
            return _Result("fails", seconds(symptom.last_at))
        has_worked = not symptom.is_open and symptom.worked_at >= symptom.last_at
        return _Result("works", seconds(symptom.worked_at)) if has_worked else _Result("absent")

    def _of_logs(self, symptom: Regression, test: SymptomTest) -> _Result:
        if self.logs is None or not self.logs.time:
            return _Result("unseen")
        found = next(
            (one for one in self.logs.since if key_of(one.signal, one.subject, one.owner) == symptom.key), None
        )
        counts = found.counts if found else Counts()
        course = self.logs.courses.get(found.key, Course()) if found else Course()
        is_of_startup = course.status in _GATEWAY and counts.last_bad < self.step + STARTUP
        if counts.last_bad >= self.step + _GRACE and not is_of_startup:
            return _Result("fails", counts.last_bad)
        if symptom.signal in silence.SIGNALS:
            return self._of_silence(symptom, test, self.logs)
        has_worked = counts.last_good >= max(self.step + _GRACE, counts.last_bad) and counts.good >= test.successes
        return _Result("works", counts.last_good) if has_worked else _Result("absent")

    def _of_silence(self, symptom: Regression, test: SymptomTest, logs: reading.Reading) -> _Result:
        """Return whether the silence counts. A service that is down is silent too, and so is an unread log."""
        old, unit = self.earlier.good_state.before.find(symptom.service), self.look.find(symptom.service)
        if symptom.signal == "process" and unit and unit.active == "failed" and unit.ended > self.step:
            return _Result("fails", unit.ended)
        is_down = old is not None and old.is_up and not (old.is_at_work or old.on_demand or (unit and unit.is_up))
        return _Result("unseen" if is_down or not set(logs.unread) <= set(test.unread) else "absent")

    def _of_replay(self, symptom: Regression, test: SymptomTest) -> _Result | None:
        status, now = replay.status(self.context, self.look, symptom, test.site), self.look.time
        startup = STARTUP if status in _GATEWAY else 0
        if status >= 500 and now >= self.step + startup:
            return _Result("fails", now)
        return _Result("works", now) if 200 <= status < 400 else None
