"""Services that crash at random paces, in guests that answer slowly: one that never stays up ends ``broken``."""

import math
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from itertools import cycle
from random import Random

import pytest

from nanny_ops.machine.procedure.health.finding import RETRYING
from nanny_ops.machine.procedure.health.judgement import LIMIT, STEADY, UNREADABLE, Judgement
from nanny_ops.machine.procedure.health.kinds.services import LOOP
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_history import Course
from nanny_ops.machine.procedure.health.unit import TIMESTAMP

pytestmark = pytest.mark.safeguard

PATCH = 1_800_000_000
#: Each test takes 25 seeds from one of these.
FIRST_SEEDS = [0, 25]
RUNNING, STARTING, WAITING, FAILED = "active running", "activating start", "activating auto-restart", "failed failed"


@dataclass(frozen=True)
class Phase:
    """What systemd shows of the service until ``until`` seconds after the patch."""

    state: str
    until: float
    pid: int
    started: float
    restarts: int = 0
    failures: int = 0


BEFORE = Phase(RUNNING, 0, 1, -86_400)


@dataclass(frozen=True)
class Habit:
    """How the service and its guest behave; times are upper limits in seconds."""

    start: float
    life: float
    delay: float
    #: The chance that systemd gives up after a crash, and the time after which something else starts the service.
    gives_up: float
    revived_after: float
    #: The chance that the counter of restarts is reset at a crash, as by ``systemctl reset-failed``.
    resets: float
    #: The time that a look takes, and the chance that it fails.
    slowness: float
    misses: float
    listens: bool
    #: Whether the journal answers within the time limit of ``units.sh``.
    has_journal: bool
    #: Whether another server keeps using the CPU after its restart, which excuses a crash loop.
    has_busy_neighbour: bool


def any_habit(random: Random) -> Habit:
    """Return a habit whose processes all end before they would count as steady."""
    start = random.choice([0, 0, 5, 30])
    return Habit(
        start=start,
        life=min(random.choice([1, 12, 25, 40]), STEADY - 5 - start),
        delay=random.choice([0.1, 5, 30, 100]),
        gives_up=random.choice([0, 0, 0.05, 0.5]),
        revived_after=random.choice([5, 60, math.inf]),
        resets=random.choice([0, 0, 0.2, 1]),
        slowness=random.choice([0, 3, 20, 50]),
        misses=random.choice([0, 0, 0.3]),
        listens=random.random() < 0.7,
        has_journal=random.random() < 0.7,
        has_busy_neighbour=random.random() < 0.2,
    )


def phases(habit: Habit, random: Random, recovers_at: float, last: Phase) -> Iterator[Phase]:
    """Yield the phases that follow ``last``; the first process that starts after ``recovers_at`` stays up."""

    def lasting(limit: float) -> float:
        return limit * random.uniform(0.6, 1)

    while True:
        last = replace(last, state=STARTING, until=last.until + lasting(habit.start), pid=last.pid + 1)
        yield last
        life = math.inf if last.started >= recovers_at else lasting(habit.life)
        yield (last := replace(last, state=RUNNING, until=last.until + life))
        restarts = 0 if random.random() < habit.resets else last.restarts
        last = replace(last, restarts=restarts, failures=last.failures + 1)
        if random.random() < habit.gives_up:
            yield (last := replace(last, state=FAILED, until=last.until + lasting(habit.revived_after)))
            last = replace(last, started=last.until, restarts=0)
        else:
            yield (last := replace(last, state=WAITING, until=last.until + lasting(habit.delay)))
            last = replace(last, started=last.until, restarts=restarts + 1)


def look(habit: Habit, in_profile: Phase, phase: Phase, at: float) -> Sample:
    """Return a look, which reads the profile first and the units ``at`` seconds after the patch."""
    started = datetime.fromtimestamp(PATCH + phase.started, UTC).strftime(TIMESTAMP)
    result = "exit-code" if phase.state in (WAITING, FAILED) else "success"
    unit = ["unit", "app.service", "app.service", "notify", *phase.state.split(), result, "enabled", "loaded"]
    unit += [phase.restarts, phase.pid, started, "", int(result != "success"), "1min 30s", "on-failure", 10**9]
    unit += ["", "", "", "", phase.failures if phase.restarts and habit.has_journal else 0]
    served = {RUNNING: "running", FAILED: "failed"}.get(in_profile.state, "starting")
    ports = ["port tcp/8080 0.0.0.0 app app.service"] if habit.listens and served == "running" else []
    rows = [f"now\t{int(PATCH + at)}\tboot", "\t".join(map(str, unit))]
    items = [f"service app.service {served} app app.service", *ports]
    if habit.has_busy_neighbour:
        other = ["unit", "web.service", "web.service", "simple", "active", "running", "success", "enabled", "loaded", 0]
        other += [9002 if at else 9001, "", "", 0, "1min 30s", "no", int((1 + at) * 1e9), "", "", "", "", ""]
        rows.append("\t".join(map(str, other)))
        items += ["service web.service running web web.service", "port tcp/81 0.0.0.0 web web.service"]
    return Sample(profile_rows=[*items, "end a"], rows=rows)


def watch(habit: Habit, random: Random, recovers_at: float = math.inf) -> Judgement:
    """Return a watch that has ended; as the watcher does, it may start a failed service once."""
    # With --no-undo-losses, what is excused until the time limit is only reported.
    undoes_losses, may_start = habit.has_busy_neighbour or random.random() < 0.5, random.random() < 0.5
    judgement = Judgement(Course(look(habit, BEFORE, BEFORE, 0)), 0, undoes_losses=undoes_losses)
    timeline = phases(habit, random, recovers_at, replace(BEFORE, started=0))
    phase, at, read_at = next(timeline), 1.0, 0.0
    while not judgement.result:
        seen = []
        for _part in ("profile", "units"):
            at += habit.slowness * random.uniform(0.2, 0.5)
            while phase.until <= at:
                phase = next(timeline)
            seen.append(phase)
        if random.random() < habit.misses and at - read_at < UNREADABLE:
            judgement.miss("It timed out.", at, stopped=False)
        else:
            judgement.see(look(habit, *seen, at), read_at := at, may_start=may_start)
            if may_start and (names := judgement.to_start()):
                judgement.course.started.update(names)
                timeline = phases(habit, random, recovers_at, replace(phase, until=at, started=at, restarts=0))
                phase = next(timeline)
        at += judgement.pause
    return judgement


@pytest.mark.parametrize("first", FIRST_SEEDS)
def test_a_service_that_never_stays_up_is_broken_at_any_pace(first: int) -> None:
    for seed in range(first, first + 25):
        habit = any_habit(random := Random(seed))
        assert watch(habit, random).result == "broken", (seed, habit)


@pytest.mark.parametrize("first", FIRST_SEEDS)
def test_a_service_that_stays_up_after_some_crashes_is_healthy(first: int) -> None:
    for seed in range(first, first + 25):
        habit = replace(any_habit(random := Random(seed)), gives_up=0)
        assert watch(habit, random, recovers_at=random.uniform(0, 90)).result == "healthy", (seed, habit)


QUICK = Habit(0, 12, 0.1, 0, math.inf, 0, 0, 0, listens=True, has_journal=True, has_busy_neighbour=False)


def judged(habit: Habit, shown: Callable[[float], tuple[Phase, Phase]], *, undoes_losses: bool = True) -> Judgement:
    """Return the watch of a service whose phases in the profile and among the units are given for each time."""
    judgement, at = Judgement(Course(look(habit, BEFORE, BEFORE, 0)), 0, undoes_losses=undoes_losses), 1.0
    while not judgement.result:
        judgement.see(look(habit, *shown(at), at), at)
        at += judgement.pause
    return judgement


def crashed(at: float, state: str = RUNNING) -> Phase:
    """Return the phase of a service that has crashed every 12 seconds until ``at``."""
    count = int(at // 12)
    return Phase(state, at, 2 + count, 12 * count, count, count)


def test_a_loop_that_was_excused_is_broken_if_systemd_gives_up_at_the_time_limit() -> None:
    habit = replace(QUICK, has_busy_neighbour=True)
    for undoes_losses in (True, False):
        judgement = judged(
            habit, lambda at: (crashed(at, RUNNING if at < LIMIT else FAILED),) * 2, undoes_losses=undoes_losses
        )
        assert (judgement.result, judgement.changes[0].how) == ("broken", "failed")


def test_a_loop_is_broken_although_each_second_look_finds_the_service_failed() -> None:
    states = cycle([RUNNING, FAILED])
    judgement = judged(QUICK, lambda at: (crashed(at, next(states)),) * 2)
    assert judgement.result == "broken"
    assert (judgement.course.last_at or LIMIT) < RETRYING


def test_a_service_that_fails_between_the_two_parts_of_a_look_is_not_healthy() -> None:
    judgement = judged(QUICK, lambda at: (crashed(0, RUNNING if at == 1 else FAILED), crashed(0, FAILED)))
    assert judgement.result == "broken"


def test_a_loop_that_ends_just_within_its_patience_is_healthy() -> None:
    assert judged(QUICK, lambda at: (crashed(min(at, LOOP * 12 + RETRYING - 1)),) * 2).result == "healthy"


def test_a_service_that_waits_for_its_restart_until_the_time_limit_is_broken() -> None:
    assert judged(QUICK, lambda _at: (crashed(0, WAITING),) * 2).result == "broken"
