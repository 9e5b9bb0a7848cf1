"""The occurrences of a window: its start rule in its time zone, with duration, jitter and blackouts."""

import hashlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, time, timedelta
from itertools import chain, takewhile
from typing import Protocol
from zoneinfo import ZoneInfo

from nanny_ops.control.db.database import Tx
from nanny_ops.control.windows import blackout, local_time
from nanny_ops.control.windows import store as window_store
from nanny_ops.control.windows.blackout import Blackout, BlackoutCalendar
from nanny_ops.control.windows.calendar_event_rule import CalendarEventRule, is_calendar_event
from nanny_ops.control.windows.store import START, Calendar
from nanny_ops.errors import NotFound, ValidationFailed
from nanny_ops.protocol.text.clock import from_micros, stamp
from nanny_ops.protocol.window import MAX_DURATION, Occurrence, WindowRequest

#: How far ahead an occurrence is searched; a leap day on a given weekday takes 28 years.
HORIZON = timedelta(days=30 * 366)
#: Occurrences that are compared to find an overlap: more than a year of daily windows.
MAX_COMPARED = 400
RULES = ("cron", "rrule", "at", "calendar")


class StartRule(Protocol):
    """A rule that names wall clock times."""

    def after(self, wall: datetime) -> Iterator[datetime]:
        """Yield the starts after a wall clock time, in order."""

    def check(self) -> None:
        """Raise ValidationFailed for a rule that is invalid or never fires."""

    def only_at(self, moment: time) -> str:
        """Return the rule for the same days with this time alone."""

    def doubt(self, wall: datetime) -> str:
        """Return a warning about a trap of its syntax that the starts after a time show, else an empty text."""


@dataclass(frozen=True)
class Span:
    """An occurrence in UTC, without its end; with a ``blackout`` it is suppressed."""

    start: datetime
    end: datetime
    blackout: Blackout | None = None
    note: str = ""
    #: The title of the calendar's event that opens it.
    event: str = ""


class Occurrences:
    """Computes the occurrences of one window; they may overlap."""

    def __init__(self, window: WindowRequest, calendars: Sequence[Calendar] = ()) -> None:
        """Initialize with a window and the events of its calendars. Raises ValidationFailed."""
        self.window, self.zone = window, local_time.find_zone(window.time_zone)
        self._events = next((item.events for item in calendars if item.position == START), [])
        self.calendars = calendars
        self._blocking = [BlackoutCalendar(item) for item in calendars if item.position != START]
        share = int.from_bytes(hashlib.sha256(window.name.encode()).digest()[:8])
        self._delay = timedelta(seconds=share % (window.jitter_seconds + 1))
        self._duration = timedelta(seconds=window.duration_seconds)
        self._rule = parse_rule(window.cron, window.rrule, self.zone.key)

    def check(self, now: datetime) -> None:
        """Raise ValidationFailed for an invalid start rule or blackout."""
        if self._rule is not None:
            self._rule.check()
        blackout.check(self.window.blackouts, now.year)

    def after(self, instant: datetime) -> Iterator[Span]:
        """Yield the occurrences that start after an instant, in order, also suppressed ones."""
        last, horizon = instant, instant + HORIZON
        for nominal, end, note, event in self._starts(instant - self._delay):
            start = nominal + self._delay
            if start > horizon:
                return
            if last < start < end:  # several times in a skipped hour have the same start
                last = start
                yield Span(start, end, self.find_blackout(start, end), note, event)

    def allowed_after(self, instant: datetime) -> Iterator[Span]:
        """Yield the same without suppressed ones."""
        spans, horizon = self.after(instant), instant + HORIZON
        while (span := next(spans, None)) is not None and span.start < horizon:
            if span.blackout is None:
                yield span
            elif self._rule is not None:  # a blackout may cover millions of starts
                spans = self.after(min(horizon, max(span.start, span.blackout.end - timedelta.resolution)))

    def current(self, now: datetime, *, suppressed: bool = False) -> Span | None:
        """Return the open occurrence, of several the last to start; with ``suppressed`` also one in a blackout."""
        longest = self._duration or timedelta(seconds=MAX_DURATION)
        # Short looks back first, since a long window of a frequent rule has thousands of open occurrences.
        for lookbacks in sorted({min(longest, timedelta(minutes=minutes)) for minutes in (5, 120, 2880)} | {longest}):
            spans = self.after(now - lookbacks) if suppressed else self.allowed_after(now - lookbacks)
            if found := [span for span in takewhile(lambda span: span.start <= now, spans) if now < span.end]:
                return found[-1]
        return None

    def upcoming(self, now: datetime, *, suppressed: bool = False) -> Iterator[Span]:
        """Yield the open occurrence and all later ones."""
        current = self.current(now, suppressed=suppressed)
        return chain([current] if current else [], self.after(now) if suppressed else self.allowed_after(now))

    def find_overlap(self, other: "Occurrences", now: datetime) -> datetime | None:
        """Return the first time from now on at which both windows are open."""
        for _ in range(MAX_COMPARED):
            own = next(self.upcoming(now), None)
            foreign = own and next(other.upcoming(max(now, own.start)), None)
            if own is None or foreign is None:
                break
            now = max(now, own.start, foreign.start)
            if now < own.end:
                return now
            if now.year > local_time.LAST_YEAR:
                break
        return None

    def find_blackout(self, start: datetime, end: datetime) -> Blackout | None:
        """Return a blackout of the window that overlaps this time."""
        return blackout.find(self.window.blackouts, self._blocking, self.zone, start, end)

    def to_response(self, span: Span) -> Occurrence:
        """Return an occurrence as the API shows it."""
        return Occurrence(
            start=stamp(span.start),
            end=stamp(span.end),
            local_start=span.start.astimezone(self.zone).isoformat(),
            local_end=span.end.astimezone(self.zone).isoformat(),
            suppressed=span.blackout is not None,
            reason=span.blackout.reason if span.blackout else "",
            note=span.note,
            event=span.event,
        )

    def _starts(self, since: datetime) -> Iterator[tuple[datetime, datetime, str, str]]:
        if self._rule is not None:
            for wall in self._rule.after(local_time.to_wall(since, self.zone)):
                start = local_time.to_instant(wall, self.zone)
                yield start, start + self._duration, local_time.describe_change(wall, self.zone), ""
        elif self.window.at:
            start = local_time.parse_time(self.window.at, self.zone, "at")
            yield start, start + self._duration, "", ""
        earliest = int(since.timestamp()) * 1_000_000
        for begins, ends, title in self._events:
            if begins >= earliest:
                start, length = (
                    from_micros(begins),
                    timedelta(microseconds=min(ends - begins, MAX_DURATION * 1_000_000)),
                )
                yield start, start + (self._duration or length), "", title


def parse_rule(cron: str, rrule: str, zone: str) -> StartRule | None:
    """Return the start rule of a window that repeats by one. Raises ValidationFailed."""
    # Each library is loaded with the first window that needs it.
    if cron and is_calendar_event(cron):
        return CalendarEventRule(cron, ZoneInfo(zone))
    if cron:
        from nanny_ops.control.windows.cron_rule import CronRule

        return CronRule(cron)
    if rrule:
        from nanny_ops.control.windows.recurrence_rule import RecurrenceRule

        return RecurrenceRule(rrule, ZoneInfo(zone))
    return None


def load(tx: Tx, window_id: str) -> Occurrences:
    """Return the occurrences of a stored window. Raises NotFound."""

    def read() -> Occurrences:
        window = window_store.get(tx, window_id)
        if window is None:
            raise NotFound("The window was deleted.")
        return Occurrences(window.definition, window_store.calendars(tx, window))

    return tx.found(("window", window_id), read)


def check(window: WindowRequest, now: datetime) -> None:
    """Raise ValidationFailed for what is invalid in a window, apart from its calendars."""
    rules = [name for name in RULES if getattr(window, name)]
    if len(rules) != 1:
        given = f", not {' and '.join(rules)}" if rules else ""
        raise ValidationFailed(f"A window has one start rule{given}; give cron, rrule, at or calendar.", field="cron")
    if not (0 if window.calendar else 1) <= window.duration_seconds <= MAX_DURATION:
        raise ValidationFailed(
            "duration_seconds: a window needs a length of up to 31 days.",
            field="duration_seconds",
        )
    if 0 < window.duration_seconds <= window.jitter_seconds:
        raise ValidationFailed(
            "jitter_seconds: jitter delays the start and not the end; make it shorter than the duration.",
            field="jitter_seconds",
        )
    Occurrences(window).check(now)


def check_opens(occurrences: Occurrences, now: datetime) -> None:
    """Raise ValidationFailed for a window that will never be open."""
    if next(occurrences.upcoming(now), None) is not None:
        return
    first = next(occurrences.upcoming(now, suppressed=True), None)
    if first is not None and first.blackout is not None:
        sentence = f"blackouts: the window never opens; shorten them or move the start. {first.blackout.reason}"
        raise ValidationFailed(sentence, field="blackouts")
    rule = next(name for name in RULES if getattr(occurrences.window, name))
    advice = {
        "calendar": "add an event in the next three years, check the summary, or give events without an end a duration",
        "rrule": "move DTSTART or UNTIL, or raise COUNT",
    }.get(rule, "name a time in the next 30 years")
    notes = "".join(f" {calendar.note}" for calendar in occurrences.calendars if calendar.note)
    raise ValidationFailed(f"{rule}: the window never opens from now on; {advice}.{notes}", field=rule)
