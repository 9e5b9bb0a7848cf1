"""Times in texts for people.

Some texts are stored, or come from a node, before their reader's time zone is known. They have their times in UTC, in
the two forms that :func:`moment` and :func:`period` write. Only these forms are converted for display: the timestamp
of a log has seconds, and never matches.
"""

import re
from collections.abc import Callable
from datetime import UTC, datetime, tzinfo

_DATE, _SECONDS = r"\d{4}-\d\d-\d\d", r"\d\d:\d\d:\d\d"
_PERIOD = rf"from (?P<day>{_DATE}) (?P<start>{_SECONDS}) to (?:(?P<last_day>{_DATE}) )?(?P<end>{_SECONDS})"
#: The day before a moment may be another one in the reader's time zone, so it is replaced too.
_WEEKDAY = r"(?P<weekday>(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun) )?"
_OWN_TIMES = re.compile(rf"\b(?:{_PERIOD}|{_WEEKDAY}(?P<moment>{_DATE} \d\d:\d\d)) UTC\b(?![+-]\d)")


def moment(at: datetime, zone: tzinfo | None = UTC) -> str:
    """Write a time as ``2027-01-31 02:00 UTC``."""
    return f"{at.astimezone(zone):%Y-%m-%d %H:%M %Z}"


def period(start: datetime, end: datetime, zone: tzinfo | None = UTC) -> str:
    """Write ``from 2027-01-31 02:03:10 to 02:04:05 UTC``."""
    first, last = start.astimezone(zone), end.astimezone(zone)
    # The clocks may change within the period.
    first_zone = f" {first:%Z}" if first.utcoffset() != last.utcoffset() else ""
    last_day = f"{last:%Y-%m-%d} " if last.date() != first.date() else ""
    return f"from {first:%Y-%m-%d %H:%M:%S}{first_zone} to {last_day}{last:%H:%M:%S %Z}"


def local(at: datetime, zone: tzinfo | None) -> str:
    """Write a time as ``Sat 31 Jan, 03:00 CET``; None is the time zone of this machine."""
    shown = at.astimezone(zone)
    return f"{shown:%a} {shown.day} {shown:%b, %H:%M %Z}"


def with_local_times(text: str, zone: tzinfo | None, write: Callable[[datetime, tzinfo | None], str] = local) -> str:
    """Return a text with its moments and periods in a time zone; ``write`` gives the form of a moment."""

    def convert(match: re.Match[str]) -> str:
        try:
            if match["moment"]:
                at = _utc(match["moment"])
                weekday = f"{at.astimezone(zone):%a} " if match["weekday"] else ""
                return weekday + write(at, zone).removeprefix(weekday)
            last_day = match["last_day"] or match["day"]
            return period(_utc(f"{match['day']} {match['start']}"), _utc(f"{last_day} {match['end']}"), zone)
        except (ValueError, OverflowError):
            return match[0]

    return _OWN_TIMES.sub(convert, text)


def _utc(text: str) -> datetime:
    return datetime.fromisoformat(text).replace(tzinfo=UTC)
