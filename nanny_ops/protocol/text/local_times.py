"""Times in texts for people. They are stored in UTC, and converted to the reader's time zone for display."""

import re
from datetime import UTC, datetime, tzinfo

_DATE, _SECONDS = r"\d{4}-\d\d-\d\d", r"\d\d:\d\d:\d\d"
_PERIOD = rf"from (?P<day>{_DATE}) (?P<start>{_SECONDS}) to (?:(?P<last_day>{_DATE}) )?(?P<end>{_SECONDS}) UTC"
_MOMENT = rf"(?P<moment>{_DATE}[T ]\d\d:\d\d)(?::\d\d(?:\.\d+)?)?(?:Z| UTC)"
_UTC_TIMES = re.compile(rf"\b(?:{_PERIOD}|{_MOMENT})\b")


def moment(at: datetime) -> str:
    """Write a time as ``2027-01-31 02:00 UTC``, which :func:`with_local_times` converts."""
    return f"{at.astimezone(UTC):%Y-%m-%d %H:%M} UTC"


def period(start: datetime, end: datetime, zone: tzinfo | None = UTC) -> str:
    """Write ``from 2027-01-31 02:03:10 to 02:04:05 UTC``; :func:`with_local_times` converts a period in UTC."""
    first, last = start.astimezone(zone), end.astimezone(zone)
    # The clocks may change within the period.
    first_zone = f" {first:%Z}" if first.utcoffset() != last.utcoffset() else ""
    last_day = f"{last:%Y-%m-%d} " if last.date() != first.date() else ""
    return f"from {first:%Y-%m-%d %H:%M:%S}{first_zone} to {last_day}{last:%H:%M:%S %Z}"


def local(at: datetime, zone: tzinfo | None) -> str:
    """Write a time as ``Sat 31 Jan, 03:00 CET``; None is the time zone of this machine."""
    shown = at.astimezone(zone)
    return f"{shown:%a} {shown.day} {shown:%b, %H:%M %Z}"


def with_local_times(text: str, zone: tzinfo | None) -> str:
    """Replace the times and periods in a text that are written in UTC."""

    def convert(match: re.Match[str]) -> str:
        try:
            if match["moment"]:
                return local(_utc(match["moment"]), zone)
            last_day = match["last_day"] or match["day"]
            return period(_utc(f"{match['day']} {match['start']}"), _utc(f"{last_day} {match['end']}"), zone)
        except (ValueError, OverflowError):
            return match[0]

    return _UTC_TIMES.sub(convert, text)


def _utc(text: str) -> datetime:
    return datetime.fromisoformat(text).replace(tzinfo=UTC)
