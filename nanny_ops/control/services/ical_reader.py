"""Expand the events of an iCalendar file; a program that reads a request from stdin and writes JSON.

It is a process of its own because a rule in a foreign file can take unbounded time and memory, and because icalendar
keeps the VTIMEZONE of one file for all later files that use its name.
"""

import json
import re
import resource
import sys
from datetime import date, datetime, time
from typing import Any
from zoneinfo import ZoneInfo

import icalendar
import recurring_ical_events

from nanny_ops.control.services.local_time import LAST_YEAR, to_instant
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.clock import from_micros, micros
from nanny_ops.protocol.text_file import plain

MAX_EVENTS = 5000
CPU_SECONDS, MEMORY = 10, 1024**3
#: The properties of an event that hold its times.
TIMES = ("DTSTART", "DTEND", "DURATION", "RRULE", "RDATE", "EXDATE", "RECURRENCE-ID")


def expand(content: str, summary: str, zone: ZoneInfo, since: datetime, until: datetime) -> list[tuple[int, int, str]]:
    """Return start, end and summary of the events between two times, in order and the longest first.

    Dates, and times without a zone, are in ``zone``. Raises ValidationFailed, and the errors of the libraries.
    """
    found = set()
    for calendar in _parse(content):
        for event in recurring_ical_events.of(calendar).between(since, until):
            title = " ".join(str(event.get("SUMMARY", "")).split())
            if str(event.get("STATUS", "")).upper() != "CANCELLED" and summary.casefold() in title.casefold():
                start, end = (_to_micros(event[name].dt, zone) for name in ("DTSTART", "DTEND"))
                found.add((start, end, "".join(filter(str.isprintable, title[:100]))))
    if len(found) > MAX_EVENTS:
        raise ValidationFailed(f"it has {len(found)} events and may have {MAX_EVENTS}; select some by their summary.")
    return sorted(found, key=lambda event: (event[0], -event[1], event[2]))


def _parse(content: str) -> list[Any]:
    text = re.sub(r"\n[ \t]", "", plain(content).strip())
    text = "\n".join(line.rstrip() for line in text.split("\n"))
    # Exchange writes "BYDAY=MO, TU", and some exports have an EXDATE without a date.
    text = re.sub(r"(?m)^RRULE:.*", lambda rule: rule[0].replace(" ", ""), text)
    text = re.sub(r"(?m)^EXDATE[^:\n]*:\n", "", text)
    if not re.match(r"BEGIN:VCALENDAR\s", text, re.IGNORECASE):
        raise ValidationFailed("it does not begin with BEGIN:VCALENDAR; use the calendar's export or address for iCal.")
    if not text.upper().endswith("END:VCALENDAR"):
        raise ValidationFailed("it is cut off before END:VCALENDAR; export it again.")
    calendars = icalendar.Calendar.from_ical(text.encode(), multiple=True)
    for calendar in calendars:
        for event in calendar.walk("VEVENT"):
            _check(event)
    return list(calendars)


def _check(event: Any) -> None:
    """Refuse an event whose times the library would guess or drop."""
    title = repr(str(event.get("SUMMARY", ""))[:60])
    broken = [name for name, _ in event.errors if name in TIMES] or ([] if "DTSTART" in event else ["DTSTART"])
    if broken:
        raise ValidationFailed(f"the event {title} has no valid {broken[0]}; correct or delete it.")
    if any({"SECONDLY", "MINUTELY"}.intersection(rule.get("FREQ", ())) for rule in event.rrules):
        raise ValidationFailed(f"the event {title} repeats by the second or minute; let it repeat hourly at most.")
    for value in (event[name] for name in ("DTSTART", "DTEND") if name in event):
        if "TZID" in value.params and isinstance(value.dt, datetime) and value.dt.tzinfo is None:
            raise ValidationFailed(
                f"the event {title} has the time zone {value.params['TZID'][:60]!r}, which the file does not define; "
                "export it with its VTIMEZONE, or write an IANA name such as Europe/Berlin."
            )


def _to_micros(value: date, zone: ZoneInfo) -> int:
    if value.year > LAST_YEAR:
        value = date(LAST_YEAR, 12, 31)
    moment = value if isinstance(value, datetime) else datetime.combine(value, time())
    return micros(to_instant(moment, zone) if moment.tzinfo is None else moment)


def main() -> None:
    """Write the events, or the reason why the file is refused."""
    resource.setrlimit(resource.RLIMIT_CPU, (CPU_SECONDS, CPU_SECONDS))
    resource.setrlimit(resource.RLIMIT_AS, (MEMORY, MEMORY))
    content, summary, zone, since, until = json.load(sys.stdin)
    answer: dict[str, Any]
    try:
        answer = {"events": expand(content, summary, ZoneInfo(zone), from_micros(since), from_micros(until))}
    except ValidationFailed as error:
        answer = {"error": error.message}
    except Exception as error:  # noqa: BLE001  the libraries raise errors of any class for a damaged file
        answer = {"error": f"it cannot be read ({str(error)[:200]!r}); correct that or export it again."}
    json.dump(answer, sys.stdout)


if __name__ == "__main__":
    main()
