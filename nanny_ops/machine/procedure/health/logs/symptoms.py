"""Say of each subject in the logs whether it fails since a patch, works, or has not been used."""

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Literal, cast

from nanny_ops.diagnosis import comparison
from nanny_ops.diagnosis.sources import decisive_line
from nanny_ops.machine.procedure.health.logs import onset
from nanny_ops.machine.procedure.health.logs.counts import Counts, Course, Events, Signal
from nanny_ops.machine.procedure.health.logs.reading import Reading
from nanny_ops.protocol.text.plural import counted

Ability = Literal["job", "process", "request", "error_line"]
#: ``unused`` neither begins nor ends a symptom: there are too few events to tell.
State = Literal["fails", "works", "unused"]
#: Seconds after which a crash or an error line has ended, since no success can show that. They span two daily checks.
QUIET = 48 * 3600
#: Successes in a row that end failures which had come between successes.
LONG_RECOVERY = 15
#: Failing requests, and kinds of error lines, that are told of one service.
MAX_OF_SERVICE = 3
#: Error lines that are told of one symptom.
MAX_ERRORS = 3
#: Occasions from which on an error line repeats.
REPEATED = 2
#: Runs before the patch above which the next run of a job comes soon enough to wait for it.
FREQUENT = 100
#: Seconds that one burst of restarts may take.
BURST = 300


@dataclass(frozen=True, kw_only=True)
class LogSymptom:
    """The state of one subject; ability, subject and owner identify it."""

    ability: Ability
    subject: str
    owner: str
    state: State
    #: The time from which on it fails.
    since: int
    #: One sentence each for the time since and before the patch.
    text: str
    before_text: str
    quote: str
    counts_before: Counts
    counts_since: Counts
    #: The prevailing HTTP status of the failures; 0 if they have none.
    status: int = 0
    #: How systemd says that it ended, such as ``signal SEGV``; empty if systemd does not say.
    result: str = ""
    #: The masked error lines that coincide with the failures, the most telling first.
    errors: tuple[str, ...] = ()
    #: For a group of routes: the request that failed last.
    example: str = ""


def symptoms(
    reading: Reading, stored_before: Iterable[Events] = (), later_patches: Sequence[int] = ()
) -> list[LogSymptom]:
    """Return the state of each subject that has events since the patch, the failing ones first.

    ``stored_before`` is from an earlier reading, since logs are rotated and a journal may not outlast a reboot.
    ``later_patches`` are the times of further patches; a first use that fails after one of them is judged as such.
    """
    stored = list(stored_before)
    by_size = sorted([*stored, *reading.before], key=lambda one: one.counts.good + one.counts.bad)
    history = {one.key: one.counts for one in by_size}
    # The earlier days of a recreated container were not left out of a sample: they are stored.
    known = {one.log or one.owner for one in stored}
    sampled = {name: lines for name, lines in reading.sampled.items() if lines[0] or name not in known}
    reading = replace(reading, sampled=sampled)
    pairs = [_around_its_patch(history.get(one.key, Counts()), one, later_patches) for one in reading.since]
    pairs.sort(key=lambda pair: (_course(pair[1], reading).is_group, -pair[1].counts.bad))
    judged = [(_state(before, events, reading), before, events) for before, events in pairs]
    judged.sort(key=lambda one: one[0] != "fails")
    found: dict[tuple[str, str, str], LogSymptom] = {}
    told = Counter[tuple[str, str]]()
    for state, before, events in judged:
        course = _course(events, reading)
        symptom = _symptom(before, events, course, state)
        if state == "fails" and symptom.ability in ("request", "error_line"):
            service = symptom.ability, events.owner or events.log
            told[service] += 1
            # A group may only repeat the failures of one of its routes.
            if told[service] > (1 if course.is_group else MAX_OF_SERVICE):
                symptom = replace(symptom, state="unused")
        found.setdefault((symptom.ability, symptom.subject, symptom.owner), symptom)
    return list(found.values())


def _around_its_patch(before: Counts, events: Events, patches: Sequence[int]) -> tuple[Counts, Events]:
    """Return the events divided at a later patch, if one lies between the last success and the present failures."""
    counts = events.counts
    if not counts.good or not any(counts.last_good <= time <= counts.streak_began for time in patches):
        return before, events
    earlier_failures = before.bad + counts.bad - counts.streak
    earlier = Counts(good=before.good + counts.good, bad=earlier_failures, recovered=1, last_good=counts.last_good)
    later = replace(counts, good=0, between=0, bad=counts.streak, first_bad=counts.streak_began)
    return earlier, replace(events, counts=replace(later, certain=min(counts.certain, counts.streak)))


def _course(events: Events, reading: Reading) -> Course:
    return reading.courses.get(events.key, Course(occasions=events.counts.bad))


def _state(before: Counts, events: Events, reading: Reading) -> State:
    counts = events.counts
    if _has_ended(events, reading.time):
        return "works"
    if _is_doubtful(events, reading):
        return "unused"
    if events.signal == "job" and before.good > FREQUENT and counts.bad == 1:
        return "unused"
    is_worse = counts.bad >= comparison.SURGE * before.bad or (counts.certain and not before.certain)
    if events.signal == "process" and is_worse:
        before = Counts()
    if events.signal == "request":
        # Refusals between successes are those of single clients, such as one with an old password.
        events = replace(events, counts=replace(counts, bad=max(counts.streak, counts.certain)))
    habits = comparison.usual(replace(events, counts=before).observations())
    losses = comparison.compare(habits, events.observations())
    return "fails" if any(not loss.has_ended for loss in losses) else "unused"


def _has_ended(events: Events, time: int) -> bool:
    counts = events.counts
    if events.signal in ("process", "error_line"):
        return time - counts.last_bad > QUIET
    if events.signal == "request" and counts.between:
        return not missing_successes(counts)
    return not counts.streak


def missing_successes(requests: Counts) -> int:
    """Return how many more requests must succeed in a row to end their failures."""
    return max(0, min(LONG_RECOVERY, 1 + 2 * requests.between) - requests.recovered)


def _is_doubtful(events: Events, reading: Reading) -> bool:
    """Return whether failures have a likelier cause than the patch, whatever the days before show."""
    counts = events.counts
    if events.signal == "request":
        return counts.good > 0 and _course(events, reading).status in (404, 410)  # the page was deleted later
    if events.signal == "error_line" and not _repeats(events, reading):
        return True
    if events.signal == "process" and not counts.certain and (counts.bad == 1 or _was_brief(events, reading)):
        return True
    if events.signal in ("process", "error_line") and (sample := reading.sampled.get(events.log or events.owner)):
        # At its present rate, the lines that were read of the days before must have had it three times.
        lines_before, lines_since = sample
        return counts.bad * lines_before < 3 * lines_since
    return False


def _repeats(errors: Events, reading: Reading) -> bool:
    """Return whether an error line has come on several occasions; the retries of one outage are one."""
    course = _course(errors, reading)
    is_burst = errors.counts.last_bad - errors.counts.first_bad < BURST
    if is_burst and not course.is_visited and decisive_line.blames_another(errors.quote):
        return False
    if errors.counts.last_bad - errors.counts.first_bad <= 1:  # one moment may span the end of a second
        return course.occasions > REPEATED
    return course.occasions >= REPEATED


def _was_brief(exits: Events, reading: Reading) -> bool:
    """Return whether a service has ended only in one burst and served much later, as when its database restarts."""
    counts = exits.counts
    successes = (one.counts.last_good for one in reading.since if one.owner == exits.owner)
    return counts.last_bad - counts.first_bad < BURST and max(successes, default=0) > counts.last_bad + BURST


def _symptom(before: Counts, events: Events, course: Course, state: State) -> LogSymptom:
    errors = _errors(events, course)
    text, before_text = _sentences(before, events, course)
    return LogSymptom(
        ability=cast("Ability", events.signal),
        subject=events.subject,
        owner=events.owner,
        state=state,
        since=onset.began_at(events),
        text=text,
        before_text=before_text,
        quote=_quote(events, course, errors),
        counts_before=before,
        counts_since=events.counts,
        status=course.status,
        result=course.result,
        errors=errors,
        example=_example(events, course),
    )


def _example(events: Events, course: Course) -> str:
    """Return the method and route of a group's last failure, whose row ends with its status."""
    return events.quote.rpartition(" ")[0] if course.is_group else ""


def _errors(events: Events, course: Course) -> tuple[str, ...]:
    """Return the error lines of the failures. A proxy's word that its server is away says least."""
    lines = sorted(course.errors, key=lambda line: -decisive_line.gravity(line))
    if course.status in (502, 503, 504):
        lines.sort(key=decisive_line.blames_another)
    is_told_in_words = not (course.status or course.result or events.signal == "job")
    if is_told_in_words:
        lines.insert(0, events.quote)
    return tuple(dict.fromkeys(filter(None, lines)))[:MAX_ERRORS]


def _quote(events: Events, course: Course, errors: Sequence[str]) -> str:
    """Return the program's own words if there are any, with systemd's result unless that is a plain exit."""
    quote = errors[0] if errors else events.quote
    if course.result in ("", "exit-code"):
        return quote
    return f"{quote} ({course.result})"


def _sentences(before: Counts, events: Events, course: Course) -> tuple[str, str]:
    counts, subject = events.counts, events.subject
    if example := _example(events, course):
        subject = f"such as {example}"
    service = events.owner or f"the program behind {events.log}"
    times, total = "once" if counts.bad == 1 else counted(counts.bad, "time"), counts.good + counts.bad
    share = f"{counts.bad} of {total}"
    status = f", typically with status {course.status}" if course.status else ""
    job = f"The job {subject}"
    if not events.owner:
        job = f"The cron job{subject.removeprefix('cron:')}"
    failed = "has failed" if counts.certain else "has printed output, as a failing job does,"
    texts: dict[Signal, str] = {
        "job": f"{job} {failed} in {_share(counts.bad, total, 'run')} since the patch.",
        # The crashes of one second count once, since a log often has several lines for one.
        "process": f"A process of {service} crashed at least {times}.",
        "request": f"{share} {'requests ' if status else ''}{subject} at {service} failed{status}.",
        "error_line": f"The log of {service} has a new kind of error, {times}.",
    }
    if events.signal in ("process", "error_line"):
        noun = ("crash", "crashes") if events.signal == "process" else ("such error", "such errors")
        earlier = counted(before.bad, *noun) if before.bad else f"no {noun[0]}"
        return texts[events.signal], f"Before the patch, its logs had {earlier}."
    successes = _share(before.good, before.good + before.bad, "logged run" if events.signal == "job" else "request")
    return texts[events.signal], f"Before the patch, {successes} succeeded."


def _share(part: int, total: int, noun: str) -> str:
    if part != total:
        return f"{part} of {counted(total, noun)}"
    return {1: f"the only {noun}", 2: f"both {noun}s"}.get(total, f"all {total} {noun}s")
