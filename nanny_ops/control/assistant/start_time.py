"""Read when work is to start: "tonight", "saturday at 2am", "in 3 hours", or a time in ISO 8601."""

import re
from datetime import UTC, datetime, timedelta, tzinfo

from nanny_ops.errors import ValidationFailed

#: The hour at which a night begins, and the maximum duration of scheduled work.
NIGHT, DURATION = 22, timedelta(hours=6)
WEEKDAYS = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
_HOURS = {"morning": 6, "noon": 12, "afternoon": 14, "evening": 19, "midnight": 24}
_DATE = r"\d{4}-\d\d-\d\d"
_DELAY = r"in (an?|\d{1,3}) ?(min(?:ute)?|h(?:our)?|day)s?"
_CLOCK = r"(?:at |(?=\d\d?(?::\d\d| ?[ap]m\b)))(\d\d?)(?::(\d\d))? ?([ap]m)?"
_STAMP = rf"{_DATE}t[\d:]{{5,8}}(?:z|[+-]\d\d:\d\d)?"
_WORDS = "|".join((*WEEKDAYS, *_HOURS, "tonight", "overnight", "night", "tomorrow", "weekend", "utc"))
#: Each part of a lower-case text that belongs to a time.
PARTS = re.compile(rf"\b(?:{_STAMP}|{_DATE}|{_DELAY}|{_CLOCK}|(?:next )?(?:{_WORDS}))\b")


def parse(text: str, now: datetime, zone: tzinfo) -> datetime:
    """Return the start, which is in the past if "tonight" has begun. Raises ValidationFailed."""
    text = text.lower()
    local = now.astimezone(UTC if "utc" in text else zone).replace(second=0, microsecond=0)
    advice = "Say 'tonight', 'saturday at 02:00' or 'in 3 hours', or give a date and time."
    try:
        start = _read(text, local)
        is_valid = (
            local - (DURATION if text in {"tonight", "overnight"} else timedelta())
            < start
            < local + timedelta(days=366)
        )
    except (ValueError, OverflowError):
        raise ValidationFailed(f"'{text}' is not a time. {advice}", field="when") from None
    if not is_valid:
        raise ValidationFailed(f"'{text}' is in the past, or more than a year ahead. {advice}", field="when")
    return start


def _read(text: str, now: datetime) -> datetime:
    if not PARTS.search(text) or re.sub(r"\b(?:on|this|at|today)\b", "", PARTS.sub("", text)).strip():
        raise ValueError(text)
    if found := re.search(_STAMP, text):
        start = datetime.fromisoformat(found[0].upper())
        return start if start.tzinfo else start.replace(tzinfo=now.tzinfo)
    if found := re.fullmatch(_DELAY, text):
        minutes = (int(found[1]) if found[1].isdigit() else 1) * {"m": 1, "h": 60, "d": 1440}[found[2][0]]
        return (now.astimezone(UTC) + timedelta(minutes=minutes)).astimezone(now.tzinfo)
    if re.search(_DELAY, text):
        raise ValueError(text)
    today, time = now.replace(hour=0, minute=0), _time_of_day(text)
    if found := re.search(_DATE, text):
        return datetime.fromisoformat(found[0]).replace(tzinfo=now.tzinfo) + time
    if "tomorrow" in text:
        return today + timedelta(days=1) + time
    named = [number for number, name in enumerate(WEEKDAYS) if name in text] or (
        [5, 6] if "weekend" in text else range(7)
    )
    last = 0 if re.search("today|tonight|this (morning|afternoon|evening)", text) else 8
    days = [today + timedelta(days=ahead) for ahead in range(1 if "next" in text else -1, last + 1)]
    earliest = today if text in {"tonight", "overnight"} else now
    return next((day + time for day in days if day.weekday() in named and day + time > earliest), today)


def _time_of_day(text: str) -> timedelta:
    """Return the time since midnight; times after midnight belong to the next day."""
    found = re.search(rf"\b{_CLOCK}", re.sub(_DATE, "", text))
    if found is None:
        return timedelta(hours=next((_HOURS[word] for word in text.split() if word in _HOURS), NIGHT))
    hour, minute = int(found[1]), int(found[2] or 0)
    if hour > (12 if found[3] else 23) or minute > 59:
        raise ValueError(text)
    if found[3]:
        hour = hour % 12 + (12 if found[3] == "pm" else 0)
    elif ("night" in text and 7 <= hour <= 12) or (re.search("evening|afternoon", text) and hour < 12):
        hour += 12
    if ("morning" in text and hour >= 12) or (re.search("evening|afternoon", text) and hour < 12):
        raise ValueError(text)
    return timedelta(hours=hour + (24 if "night" in text and hour < 12 else 0), minutes=minute)
