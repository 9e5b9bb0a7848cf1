"""How often a window opens, in words. They follow from its starts, so all three syntaxes of rules get the same."""

import re
from calendar import day_name, monthrange
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import date, datetime, time, timedelta
from functools import lru_cache
from itertools import islice, pairwise, takewhile

from nanny_ops.control.windows import local_time, occurrence
from nanny_ops.protocol.logic.plan_words import join
from nanny_ops.protocol.window import WindowRequest

#: Days whose starts are compared: each month, and a whole number of weeks. And the times of a day that words name.
DAYS, MAX_TIMES = 60 * 7, 3
_ORDINALS = ("first", "second", "third", "fourth")
_NIGHTLY = (0.3, 1.5, "{time}")
#: For a word in a name: the least and the most days between starts that fit it, on average, and a time that does.
_NAMED = {
    "hourly": (0.0, 0.1, "hourly"),
    "daily": _NIGHTLY,
    "nightly": _NIGHTLY,
    "weekly": (3.0, 8.0, "{day} {time}"),
    "monthly": (14.5, 32.0, "{day} *-1..7 {time}"),
    "quarterly": (85.0, 95.0, "{day} 1,4,7,10-1..7 {time}"),
}


@dataclass(frozen=True)
class Rhythm:
    """The words, such as ``every Saturday at 02:00``, and what a name is compared with."""

    words: str
    #: The mean number of days between starts; None for a window that does not repeat by a rule.
    gap: float | None = None
    #: The weekday and the time of a time that is advised in its place.
    day: str = "sat"
    start: time = time(2)


def of(window: WindowRequest, now: datetime) -> Rhythm:
    """Return the rhythm of a valid window; a rule without simple words is quoted."""
    if window.at:
        return Rhythm(f"once, at {window.at}")
    if not (window.cron or window.rrule):
        return Rhythm("by the events of a calendar")
    return _of_rule(window.cron, window.rrule, local_time.find_zone(window.time_zone).key, now.date())


def contradiction(name: str, rhythm: Rhythm) -> str:
    """Return a warning if a name such as ``monthly`` says another rhythm, with the time that would fit it."""
    words = [word for word in re.findall("[a-z]+", name.lower()) if word in _NAMED]
    if rhythm.gap is None or len(words) != 1:
        return ""
    least, most, fitting = _NAMED[words[0]]
    if least <= rhythm.gap <= most:
        return ""
    fitting = fitting.format(day=rhythm.day, time=f"{rhythm.start:%H:%M}")
    return (
        f"Its name says {words[0]}, but it runs {rhythm.words}. "
        f"To run {words[0]}, give it the time '{fitting}'; otherwise choose another name."
    )


@lru_cache(maxsize=1024)
def _of_rule(cron: str, rrule: str, zone: str, today: date) -> Rhythm:
    rule, quoted = occurrence.parse_rule(cron, rrule, zone), f"by the rule {cron or rrule}"
    period = [today + timedelta(days=number) for number in range(DAYS)]
    later = rule.after(datetime.combine(today, time()) - timedelta(seconds=1)) if rule else ()
    starts = list(islice(takewhile(lambda start: start.date() <= period[-1], later), DAYS * MAX_TIMES + 1))
    if len(starts) < 2:
        return Rhythm(quoted)
    days, times = sorted({start.date() for start in starts}), sorted({start.time() for start in starts})
    is_simple = len(times) <= MAX_TIMES and len(starts) == len(days) * len(times)
    when = _days_in_words(days, period) if is_simple else ""
    return Rhythm(
        f"{when} at {join(f'{start:%H:%M}' for start in times)}" if when else quoted,
        gap=(starts[-1] - starts[0]) / timedelta(days=len(starts) - 1),
        day=local_time.WEEKDAYS[days[0].weekday()] if len({day.weekday() for day in days}) == 1 else Rhythm.day,
        start=times[0],
    )


def _days_in_words(days: Sequence[date], period: Sequence[date]) -> str:
    """Return the words that are true of exactly these days of the period; empty if none are."""

    def are(chosen: Callable[[date], bool]) -> bool:
        return list(days) == list(filter(chosen, period))

    weekdays, first = sorted({day.weekday() for day in days}), days[0]
    names, week = join(day_name[number] for number in weekdays), (first.day - 1) // 7
    if are(lambda day: day.weekday() in weekdays):
        return "every day" if len(weekdays) == 7 else f"every {names}"
    if week < len(_ORDINALS) and are(lambda day: day.weekday() in weekdays and (day.day - 1) // 7 == week):
        return f"on the {_ORDINALS[week]} {names} of each month"
    if are(lambda day: day.weekday() in weekdays and _days_left(day) < 7):
        return f"on the last {names} of each month"
    if are(lambda day: _days_left(day) == 0):
        return "on the last day of each month"
    if first.day <= 28 and are(lambda day: day.day == first.day):
        return f"on day {first.day} of each month"
    gaps = {(later - earlier).days for earlier, later in pairwise(days)}
    if len(gaps) == len(weekdays) == 1 and are(lambda day: (day - first).days % min(gaps) == 0):
        return f"every {min(gaps) // 7} weeks on {names}"
    return ""


def _days_left(day: date) -> int:
    return monthrange(day.year, day.month)[1] - day.day
