"""Past runs and upcoming occurrences of schedules: a month, and an iCalendar feed."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from itertools import islice, takewhile
from typing import Any
from zoneinfo import ZoneInfo

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.schedules import span as schedule_span
from nanny_ops.control.schedules.run import SCHEDULES
from nanny_ops.control.schedules.store import schedule_run_store, schedule_store
from nanny_ops.control.schedules.store.schedule_store import Schedule
from nanny_ops.control.windows import local_time, occurrence
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.schedule import CalendarEntry, ScheduleCalendar
from nanny_ops.protocol.text.clock import TICK, parse_stamp, stamp

#: Maximum number of schedules in a calendar, of entries, and of entries of one schedule: hourly for a month.
MAX_SCHEDULES, MAX_ENTRIES, MAX_PER_SCHEDULE = 500, 5000, 750
FEED_BACK, FEED_AHEAD = timedelta(days=31), timedelta(days=183)


def month(tx: Tx, person: Person, name: str, time_zone: str, key: str, now: datetime) -> ScheduleCalendar:
    """Return a month of all schedules, or of the one with ``key``. Raises NotFound, ValidationFailed.

    The defaults are this month, and the time zone of the windows if all have the same, else UTC.
    """
    schedules = _choose(tx, person, key)
    zones = {occurrence.load(tx, schedule.window_id).zone.key for schedule in schedules}
    zone = local_time.find_zone(time_zone or (zones.pop() if len(zones) == 1 else "UTC"))
    name = name or f"{now.astimezone(zone):%Y-%m}"
    if not re.fullmatch("2[0-2][0-9]{2}-(0[1-9]|1[0-2])", name):
        raise ValidationFailed(f"month: {name!r} is not a month; write it as 2027-01.", field="month")
    first = datetime.fromisoformat(f"{name}-01")
    since, until = (local_time.to_instant(day, zone) for day in (first, (first + timedelta(days=31)).replace(day=1)))
    entries, truncated = _collect(tx, schedules, zone, since, until, now)
    return ScheduleCalendar(month=name, time_zone=zone.key, entries=entries, truncated=truncated)


def feed(tx: Tx, person: Person, key: str, now: datetime) -> bytes:
    """Return an iCalendar file in UTC; occurrences that do not run are cancelled events. Raises NotFound."""
    import icalendar  # slow to load, and a month does not need it

    entries, truncated = _collect(tx, _choose(tx, person, key), ZoneInfo("UTC"), now - FEED_BACK, now + FEED_AHEAD, now)
    calendar = icalendar.Calendar()
    title = "nanny-ops schedules" + (" (incomplete)" if truncated else "")
    for name, text in {"version": "2.0", "prodid": "-//nanny-ops//schedules//EN", "x-wr-calname": title}.items():
        calendar.add(name, text)
    for entry in entries:
        event, is_active = icalendar.Event(), entry.state in {"planned", "open", "closed", "offline"}
        properties = {
            "uid": f"{entry.schedule_id}-{entry.start}",
            "dtstamp": now,
            "dtstart": parse_stamp(entry.start),
            "dtend": parse_stamp(entry.end),
            "summary": f"Patch window: {entry.name}" + ("" if is_active else f" ({entry.state})"),
            "description": "".join(filter(str.isprintable, entry.reason)),
            "status": "CONFIRMED" if is_active else "CANCELLED",
            "transp": "TRANSPARENT",
        }
        for name, value in properties.items():
            event.add(name, value)
        calendar.add_component(event)
    return bytes(calendar.to_ical())


def _choose(tx: Tx, person: Person, key: str) -> list[Schedule]:
    return (
        [SCHEDULES.get(tx, person.teams, key)]
        if key
        else schedule_store.page(tx, person.teams, MAX_SCHEDULES + 1, 0)[0]
    )


def _collect(
    tx: Tx, schedules: Sequence[Schedule], zone: ZoneInfo, since: datetime, until: datetime, now: datetime
) -> tuple[list[CalendarEntry], bool]:
    """Return the entries in order, and whether some were left out; of too many, the next ones are kept."""
    share = min(MAX_PER_SCHEDULE, MAX_ENTRIES // max(1, len(schedules)))
    entries, truncated = [], len(schedules) > MAX_SCHEDULES
    for schedule in schedules[:MAX_SCHEDULES]:
        found = list(islice(_entries(tx, schedule, zone, since, until, now), share + 1))
        entries += found[:share]
        truncated |= len(found) > share
    return sorted(entries, key=lambda entry: (entry.start, entry.name)), truncated


def _entries(
    tx: Tx, schedule: Schedule, zone: ZoneInfo, since: datetime, until: datetime, now: datetime
) -> Iterator[CalendarEntry]:
    def entry(start: datetime, end: datetime, state: Any, reason: str) -> CalendarEntry:
        return CalendarEntry(
            schedule_id=schedule.id,
            name=schedule.name,
            start=stamp(start),
            end=stamp(end),
            local_start=start.astimezone(zone).isoformat(timespec="seconds"),
            local_end=end.astimezone(zone).isoformat(timespec="seconds"),
            state=state,
            reason=reason,
        )

    occurrences = occurrence.load(tx, schedule.window_id)
    schedule = replace(schedule, skip_at=schedule_span.skipped_start(schedule, occurrences, now))
    upcoming = occurrences.after(max(now, since - timedelta.resolution))
    for span in takewhile(lambda span: span.start < until, upcoming):
        if span.blackout is not None:
            yield entry(span.start, span.end, "suppressed", span.blackout.reason)
        elif reason := schedule_span.skip_reason(schedule, span.start):
            paused = schedule_span.is_paused(schedule, span.start)
            yield entry(span.start, span.end, "paused" if paused else "skipped", reason)
        else:
            yield entry(span.start, span.end, "planned", span.note)
    for run in schedule_run_store.between(tx, schedule.id, since, min(until - TICK, now), MAX_PER_SCHEDULE + 1):
        if run.start_at >= since:
            yield entry(run.start_at, run.end_at, run.public_state, run.reason)
