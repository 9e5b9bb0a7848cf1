"""Start rules in the RRULE syntax of RFC 5545, on the wall clock."""

import calendar
import re
from collections.abc import Iterator
from datetime import UTC, datetime, time, timedelta
from itertools import dropwhile, islice, pairwise, takewhile
from zoneinfo import ZoneInfo

from dateutil.rrule import rrulestr

from nanny_ops.control.windows.local_time import FIRST_YEAR, LAST_YEAR, to_wall
from nanny_ops.errors import ValidationFailed

EXAMPLE = "'FREQ=MONTHLY;BYDAY=2SA;BYHOUR=2' is the second Saturday at 02:00"
MAX_PER_HOUR = 4
#: Parts that are numbers: the lowest, the highest, and how many. The counts bound the work for one year of starts.
NUMBERS = {
    "INTERVAL": (1, 1000, 1),
    "COUNT": (1, 1000, 1),
    "BYSECOND": (0, 59, 1),
    "BYMINUTE": (0, 59, MAX_PER_HOUR),
    "BYHOUR": (0, 23, 24),
    "BYMONTHDAY": (-31, 31, 31),
    "BYYEARDAY": (-366, 366, 31),
    "BYWEEKNO": (-53, 53, 53),
    "BYMONTH": (1, 12, 12),
    "BYSETPOS": (-366, 366, 8),
}
_DAY = "(?:MO|TU|WE|TH|FR|SA|SU)"
_NTH_DAY = f"[+-]?[1-9][0-9]?{_DAY}"
_TIME = "[0-9]{8}(?:T[0-9]{6}Z?)?"
#: The other parts. dateutil intersects plain and numbered days, where the RFC unites them, so they cannot be mixed.
WORDS = {
    "FREQ": ("HOURLY|DAILY|WEEKLY|MONTHLY|YEARLY", "HOURLY, DAILY, WEEKLY, MONTHLY or YEARLY"),
    "BYDAY": (f"{_DAY}(?:,{_DAY})*|{_NTH_DAY}(?:,{_NTH_DAY})*", "either days as SA,SU or numbered days as 2SA,-1SU"),
    "WKST": (_DAY, "a day such as MO"),
    "UNTIL": (_TIME, "a date such as 20271231"),
}
_PERIODS = {"HOURLY": timedelta(hours=1), "DAILY": timedelta(days=1), "WEEKLY": timedelta(weeks=1)}
_DTSTART = re.compile(rf"DTSTART(?:;VALUE=DATE(?:-TIME)?)?(?:;TZID=([^:]+))?[:=]({_TIME})")
#: dateutil searches until 9999, whatever UNTIL says. These years have every calendar, and 28 more follow them.
_LAST_CYCLE = range(9944, 9972)


def fires(rule: str, start: datetime) -> bool:
    """Return whether a rule without UNTIL has a start within at least 28 years, without searching for millennia."""
    year = next(year for year in _LAST_CYCLE if calendar.monthrange(year, 2) == calendar.monthrange(start.year, 2))
    try:
        return next(iter(rrulestr(rule, dtstart=start.replace(year=year))), None) is not None
    except ValueError:
        return False


class RecurrenceRule:
    """One RRULE with an optional DTSTART."""

    def __init__(self, text: str, zone: ZoneInfo) -> None:
        """Parse a rule. Raises ValidationFailed."""
        text = text.upper().replace("\\N", " ")
        start = _DTSTART.search(text)
        self._parts = _split(_DTSTART.sub(" ", text, count=1).replace("RRULE:", " ", 1))
        self._has_start = start is not None
        self._start = _parse_start(start, zone) if start else _parse_time(f"{FIRST_YEAR}0101")
        self._until = _parse_until(self._parts.pop("UNTIL", f"{LAST_YEAR}1231"), zone)

    def after(self, wall: datetime) -> Iterator[datetime]:
        """Yield the starts after a wall clock time, in order."""
        starts = takewhile(lambda start: start <= self._until, self._expand(self._start_near(wall)))
        return dropwhile(lambda start: start <= wall, starts)

    def check(self) -> None:
        """Raise ValidationFailed for a rule that is ambiguous or never fires."""
        parts, frequency = self._parts, self._parts["FREQ"]
        nth = max((int(number) for number in re.findall("[0-9]+", parts.get("BYDAY", ""))), default=0)
        if (nth and frequency in _PERIODS) or ("BYSETPOS" in parts and frequency in {"HOURLY", "DAILY"}):
            raise _refusal(f"numbered days and BYSETPOS do not go with FREQ={frequency}; {EXAMPLE}.")
        if not self._has_start:
            if "COUNT" in parts or int(parts.get("INTERVAL", 1)) > 1:
                raise _refusal("INTERVAL and COUNT count from a first start; begin with 'DTSTART:20270102T020000 '.")
            if frequency not in {"HOURLY", "DAILY"} and not parts.keys() & {"BYDAY", "BYMONTHDAY", "BYYEARDAY"}:
                raise _refusal(f"name the day with BYDAY, BYMONTHDAY or DTSTART; {EXAMPLE}.")
        if nth > (52 if frequency == "YEARLY" and "BYMONTH" not in parts else 5) or not fires(
            _join(parts), self._start
        ):
            raise _refusal("the rule never fires; name a day that exists, such as BYMONTHDAY=-1 for the last one.")

    def only_at(self, moment: time) -> str:
        """Return the rule for the same days with this time alone."""
        return self._changed(
            BYHOUR=str(moment.hour),
            BYMINUTE=str(moment.minute),
            **({"FREQ": "DAILY", "INTERVAL": ""} if self._parts["FREQ"] == "HOURLY" else {}),
        )

    def doubt(self, wall: datetime) -> str:
        """Return a warning for a monthly rule that fires every week, since its weekday has no number."""
        day = self._parts.get("BYDAY", "")
        if self._parts["FREQ"] != "MONTHLY" or not re.fullmatch(_DAY, day):
            return ""
        starts = list(islice(self.after(wall), 8))
        weekly = sum(later - earlier == timedelta(weeks=1) for earlier, later in pairwise(starts))
        if weekly < 7:
            return ""
        first = self._changed(BYDAY=f"1{day}")
        return f"The rule is monthly, but opens on every {starts[0]:%A}. For the first one, write '{first}'."

    def _changed(self, **parts: str) -> str:
        start = f"DTSTART:{self._start:%Y%m%dT%H%M%S} " if self._has_start else ""
        until = f"{self._until:%Y%m%dT%H%M%S}" if self._until.year < LAST_YEAR else ""
        return start + _join({**self._parts, **parts, "UNTIL": until})

    def _expand(self, start: datetime) -> Iterator[datetime]:
        return iter(rrulestr(_join(self._parts), dtstart=start))

    def _start_near(self, wall: datetime) -> datetime:
        """Move DTSTART forward by whole intervals, so that the cost does not grow with the age of the rule."""
        start, interval = self._start, int(self._parts.get("INTERVAL", 1))
        if "COUNT" in self._parts:
            return start
        if period := _PERIODS.get(self._parts["FREQ"]):
            # One interval less, since BYSETPOS sees only a part of the first week.
            return start + max(0, (wall - start) // (period * interval) - 1) * period * interval
        if (start.month, start.day) == (2, 29):
            return start
        return start.replace(year=start.year + max(0, (wall.year - start.year - 1) // interval) * interval)


def _join(parts: dict[str, str]) -> str:
    return ";".join(f"{key}={value}" for key, value in parts.items() if value)


def _split(text: str) -> dict[str, str]:
    parts: dict[str, str] = {}
    for part in re.findall(r"[^;\s]+", re.sub(r",\s+", ",", text)):
        key, _, value = part.partition("=")
        if key.startswith(("EXDATE", "RDATE", "EXRULE", "RRULE")):
            raise _refusal("write one rule; leave days out with blackouts, or upload a calendar.")
        if key in parts:
            raise _refusal(f"{key} is given twice; write it once, with commas between its values.")
        if key not in NUMBERS and key not in WORDS:
            raise _refusal(f"{part!r} is not a part of a rule; {EXAMPLE}.")
        if advice := _check_value(key, value):
            raise _refusal(f"{part!r} is not supported; write {advice}.")
        parts[key] = value
    if "FREQ" not in parts:
        raise _refusal(f"FREQ is missing; {EXAMPLE}.")
    return parts


def _check_value(key: str, value: str) -> str:
    """Return what to write instead of an invalid value, else an empty text."""
    if key in WORDS:
        pattern, advice = WORDS[key]
        return "" if re.fullmatch(pattern, value) else advice
    low, high, limit = NUMBERS[key]
    numbers = [int(word) if re.fullmatch("[+-]?[0-9]{1,4}", word) else high + 1 for word in value.split(",")]
    if len(numbers) <= limit and all(low <= number <= high and (number or not low) for number in numbers):
        return ""
    amount = "a number" if limit == 1 else f"at most {limit} numbers"
    return f"{amount} from {low} to {high}{', except 0' if low < 0 else ''}"


def _parse_start(start: re.Match[str], zone: ZoneInfo) -> datetime:
    named = "UTC" if start[2].endswith("Z") else start[1]
    if named and named != zone.key.upper():
        raise _refusal(
            f"DTSTART has another time zone than the window ({zone.key}); give the window the same zone, or write "
            f"DTSTART:{start[2].rstrip('Z')}."
        )
    return _parse_time(start[2])


def _parse_until(text: str, zone: ZoneInfo) -> datetime:
    found = _parse_time(min(text if "T" in text else f"{text}T235959", f"{LAST_YEAR}1231"))
    return to_wall(found.replace(tzinfo=UTC), zone) if text.endswith("Z") else found


def _parse_time(text: str) -> datetime:
    try:
        if FIRST_YEAR <= int(text[:4]) <= LAST_YEAR:
            return datetime.fromisoformat(text.rstrip("Z"))
    except ValueError:
        pass
    raise _refusal(f"'{text}' is not a time from {FIRST_YEAR} to {LAST_YEAR}; write it as 20270102T020000.")


def _refusal(sentence: str) -> ValidationFailed:
    return ValidationFailed(f"rrule: {sentence}", field="rrule")
