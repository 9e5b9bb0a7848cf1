"""Warnings about windows whose occurrences are probably not what their author means, with what to write instead."""

from collections.abc import Sequence
from datetime import date, datetime, time, timedelta
from functools import lru_cache
from itertools import islice, pairwise, takewhile

from nanny_ops.control.forecasts.estimate import DEFAULT_PATCH
from nanny_ops.control.windows.local_time import WEEKDAYS, to_wall
from nanny_ops.control.windows.occurrence import Occurrences, StartRule, parse_rule
from nanny_ops.protocol.text import duration

#: A rule is judged by this many starts, of this many days.
SAMPLE, PERIOD = 300, timedelta(days=2 * 366)
NEEDED = timedelta(seconds=DEFAULT_PATCH["apply"])


def find(occurrences: Occurrences, now: datetime) -> list[str]:
    """Return the warnings about a window's start rule and length."""
    window, today = occurrences.window, to_wall(now, occurrences.zone).date()
    of_rule = _judge(window.cron, window.rrule, occurrences.zone.key, window.duration_seconds, today)
    notes = [calendar.note for calendar in occurrences.calendars]
    return [sentence for sentence in (*of_rule, _too_short(occurrences, now), *notes) if sentence]


@lru_cache(maxsize=4096)
def _judge(cron: str, rrule: str, zone: str, seconds: int, today: date) -> tuple[str, ...]:
    """Judge on the wall clock, where a change of the clock makes no overlap; lists ask for each window again."""
    if (rule := parse_rule(cron, rrule, zone)) is None:
        return ()
    since = datetime.combine(today, time())
    starts = _sample(rule, since)
    overlap = _overlap(rule, starts, timedelta(seconds=seconds), bool(rrule), zone)
    return rule.doubt(since), _skipped_months(starts, bool(rrule)), overlap


def _sample(rule: StartRule, since: datetime) -> list[datetime]:
    return list(islice(takewhile(lambda start: start < since + PERIOD, rule.after(since)), SAMPLE))


def _too_short(occurrences: Occurrences, now: datetime) -> str:
    window = occurrences.window
    spans = islice(occurrences.after(now), SAMPLE if window.calendar else 1)
    short = next((span for span in spans if span.end - span.start <= NEEDED), None)
    if short is None:
        return ""
    seconds = window.duration_seconds
    if not seconds:
        advice = "Make the event longer, or give the window a duration."
    elif seconds > NEEDED.total_seconds():
        advice = "Jitter delays the start and keeps the end; shorten it."
    else:
        meant = seconds * (3600 if seconds <= 24 else 60)
        advice = f"Give it a longer duration; if you mean {duration.write(meant)}, write that, or {meant} in seconds."
    which = f"The event '{short.event}' opens the window" if short.event else "The window is open"
    return (
        f"{which} for {duration.write((short.end - short.start).total_seconds())}, and the first patch of a target "
        f"begins only if {duration.write(NEEDED.total_seconds())} are left. {advice}"
    )


def _skipped_months(starts: Sequence[datetime], is_rrule: bool) -> str:
    """Warn of the 31st or the fifth Saturday: it opens in every month that has such a day, and in no other."""
    if len(starts) < 2 or min(start.day for start in starts) < 29:
        return ""
    first, days = starts[0], {start.date() for start in starts}
    every = [first.date() + timedelta(days=number) for number in range((max(days) - min(days)).days + 1)]
    months = {(day.year, day.month) for day in every}
    if days == {day for day in every if day.day == first.day}:
        meant, cron, rrule = "day", "L * *", "BYMONTHDAY=-1"
    elif days == {day for day in every if day.day > 28 and day.weekday() == first.weekday()}:
        meant, cron, rrule = f"{first:%A}", f"* * {first.isoweekday()}L", f"BYDAY=-1{f'{first:%a}'[:2].upper()}"
    else:
        return ""
    if len(days) == len(months):
        return ""
    better = (
        f"FREQ=MONTHLY;{rrule};BYHOUR={first.hour};BYMINUTE={first.minute}"
        if is_rrule
        else f"{first.minute} {first.hour} {cron}"
    )
    return (
        f"The window stays closed in months without such a day. For the last {meant} of each month, write '{better}'."
    )


def _overlap(rule: StartRule, starts: Sequence[datetime], length: timedelta, is_rrule: bool, zone: str) -> str:
    """Warn of starts within an open occurrence: each adds the whole duration again."""
    gaps = [later - earlier for earlier, later in pairwise(starts)]
    if not gaps or min(gaps) >= length:
        return ""
    heads = [start for start, gap in zip(starts[1:], gaps, strict=True) if gap >= length]
    shorter = f"a duration of {duration.write(min(gaps).total_seconds())} at most"
    first = heads[0] if heads else min(starts, key=datetime.time)
    daily = rule.only_at(first.time())
    if not heads:
        once = f"To open once a day, write '{daily}'. " if min(gaps) < timedelta(days=1) > length else ""
        return f"Each start comes before the window has closed, so it stays open. {once}Else give it {shorter}."
    stretched = max(_stretch(starts, head, length) for head in [starts[0], *heads])
    day = WEEKDAYS[first.weekday()]
    weekly = (
        f"FREQ=WEEKLY;BYDAY={day[:2].upper()};BYHOUR={first.hour};BYMINUTE={first.minute}"
        if is_rrule
        else f"{first.minute} {first.hour} * * {day}"
    )
    fitting = (text for text in (daily, weekly) if _starts_are(heads, text, zone, is_rrule=is_rrule))
    advice = next((f"Write '{text}'" for text in fitting), f"Keep only the first of these starts, or give it {shorter}")
    return (
        f"Starts overlap and stretch the window from {duration.write(length.total_seconds())} to "
        f"{duration.write(stretched.total_seconds())}. {advice}."
    )


def _stretch(starts: Sequence[datetime], head: datetime, length: timedelta) -> timedelta:
    end = head + length
    for start in starts:
        end = start + length if head < start < end else end
    return end - head


def _starts_are(heads: list[datetime], text: str, zone: str, *, is_rrule: bool) -> bool:
    rule = parse_rule(*(("", text) if is_rrule else (text, "")), zone)
    return rule is not None and list(islice(rule.after(heads[0] - timedelta(seconds=1)), len(heads))) == heads
