"""IANA time zones, and conversion of wall clock times to instants."""

import difflib
from datetime import UTC, datetime, timedelta
from functools import cache
from zoneinfo import ZoneInfo, available_timezones

from nanny_ops.errors import ValidationFailed

#: The years of accepted times; far from the ends of ``datetime``, so that no sum overflows.
FIRST_YEAR, LAST_YEAR = 1970, 2299
#: By the numbers of ``date.weekday``.
WEEKDAYS = ("mon", "tue", "wed", "thu", "fri", "sat", "sun")
_SECOND = timedelta(seconds=1)


def find_zone(name: str) -> ZoneInfo:
    """Return a time zone by its name in any case. Raises ValidationFailed, which suggests a similar name."""
    names, typed = _names(), name.strip().lower().replace(" ", "_")
    if typed in names:
        return ZoneInfo(names[typed])
    known = names | {key.rpartition("/")[2]: value for key, value in names.items()}
    # Etc/GMT+2 is two hours behind UTC, so it must not be suggested for GMT+2.
    similar = [] if any(sign.isdigit() for sign in typed) else difflib.get_close_matches(typed, known, 1, 0.87)
    advice = f"did you mean '{known[similar[0]]}'?" if similar else "write a name such as Europe/Berlin or UTC."
    raise ValidationFailed(f"time_zone: {name!r} is not an IANA time zone; {advice}", field="time_zone")


def to_instant(wall: datetime, zone: ZoneInfo) -> datetime:
    """Return the first instant at which the clock shows this time or a later one, in UTC.

    That is the first pass of a repeated hour, and the end of a skipped one.
    """
    late, early = (wall.replace(tzinfo=zone, fold=fold).astimezone(UTC) for fold in (0, 1))
    while late - early > _SECOND:  # only in a skipped hour; zoneinfo does not expose its transitions
        middle = early + (late - early) // _SECOND // 2 * _SECOND
        early, late = (middle, late) if to_wall(middle, zone) < wall else (early, middle)
    return late


def to_wall(instant: datetime, zone: ZoneInfo) -> datetime:
    """Return what the clock of a zone shows at an instant."""
    return instant.astimezone(zone).replace(tzinfo=None, fold=0)


def describe_change(wall: datetime, zone: ZoneInfo) -> str:
    """Return a sentence if the clock skips or repeats this time, else an empty text."""
    first, second = (wall.replace(tzinfo=zone, fold=fold).timestamp() for fold in (0, 1))
    if first > second:
        return f"The clock skips {wall:%H:%M}; the window opens after the change."
    return f"The clock repeats {wall:%H:%M}; the window opens the first time only." if first < second else ""


def parse_time(text: str, zone: ZoneInfo, field: str) -> datetime:
    """Parse an ISO 8601 date or time, which is in ``zone`` unless it has an offset. Raises ValidationFailed."""
    try:
        found = datetime.fromisoformat(text.strip()).replace(microsecond=0)
    except ValueError:
        found = None
    if found is None or not FIRST_YEAR <= found.year <= LAST_YEAR:
        raise ValidationFailed(
            f"{field}: {text!r} is not a time from {FIRST_YEAR} to {LAST_YEAR}; write it as 2027-01-31T02:00.",
            field=field,
        )
    return to_instant(found, zone) if found.tzinfo is None else found.astimezone(UTC)


@cache
def _names() -> dict[str, str]:
    return {name.lower(): name for name in sorted(available_timezones() - {"localtime", "Factory"})}
