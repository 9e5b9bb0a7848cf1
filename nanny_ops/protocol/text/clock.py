"""Times in requests and responses: ISO 8601 in UTC, ending in ``Z``."""

import re
from datetime import UTC, datetime, timedelta

from nanny_ops.errors import ValidationFailed

EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
#: The smallest step between two times.
TICK = timedelta.resolution
SECOND = timedelta(seconds=1)
#: What :func:`stamp` writes, with any precision.
STAMP = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|\+00:00)")
_LAST_SECOND, _FAR_YEAR = 253_402_300_799, 9000


def now() -> datetime:
    """Return the current time in UTC."""
    return datetime.now(UTC)


def stamp(instant: datetime) -> str:
    """Format a time with milliseconds and ``Z``."""
    return instant.astimezone(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def stamp_optional(instant: datetime | None) -> str | None:
    """Format a time as :func:`stamp` does; None stays None."""
    return None if instant is None else stamp(instant)


def parse_stamp(text: str) -> datetime:
    """Parse an ISO 8601 time; without a time zone it is UTC. Raises ValidationFailed."""
    try:
        instant = datetime.fromisoformat(text)
        return instant.replace(tzinfo=UTC) if instant.tzinfo is None else instant.astimezone(UTC)
    except (ValueError, OverflowError) as error:
        raise ValidationFailed(f"'{text}' is not an ISO 8601 instant, as 2027-01-31 or 2027-01-31T02:00Z.") from error


def parse_reported(text: str) -> datetime | None:
    """Parse a time that a machine has reported; None if it is missing, invalid, or too far away to calculate with."""
    try:
        instant = parse_stamp(text)
    except ValidationFailed:
        return None
    return instant if EPOCH.year <= instant.year < _FAR_YEAR else None


def seconds_to_wait(after: str | None, sent: str | None = None) -> float | None:
    """Parse a Retry-After header, which holds seconds or an HTTP date; return None if it is missing or invalid.

    A date is compared with ``sent``, the Date header of the same response, since the clocks may differ.
    """
    try:
        seconds = float(after or "")
    except ValueError:
        until = _http_date(after)
        seconds = -1.0 if until is None else max(0.0, (until - (_http_date(sent) or now())).total_seconds())
    return seconds if seconds >= 0 else None


def _http_date(text: str | None) -> datetime | None:
    from email.utils import parsedate_to_datetime  # the helper speaks no HTTP, and does not need it in its memory

    try:
        parsed = parsedate_to_datetime(text or "")
    except (ValueError, TypeError, OverflowError):
        return None
    return parsed.replace(tzinfo=UTC) if parsed.tzinfo is None else parsed


def micros(instant: datetime) -> int:
    """Return microseconds since 1970, exactly."""
    gap = instant - EPOCH
    return (gap.days * 86_400 + gap.seconds) * 1_000_000 + gap.microseconds


def from_micros(value: int) -> datetime:
    """Convert microseconds since 1970 to a time."""
    return EPOCH + value * TICK  # twice as fast as the constructor, and called for each time in each row


def from_seconds(seconds: float) -> datetime:
    """Convert seconds since 1970 to a time between then and the year 9999; a wrong clock may report any number."""
    return EPOCH + timedelta(seconds=min(max(seconds, 0), _LAST_SECOND))


def floor(instant: datetime, width: timedelta) -> datetime:
    """Return the start of the hour, day or other period in which a time lies; periods are counted from 1970 in UTC."""
    return EPOCH + (instant - EPOCH) // width * width


def age_seconds(instant: datetime, now: datetime) -> int:
    """Return the whole seconds since a time; 0 if it is in the future."""
    return max(0, (now - instant) // SECOND)
