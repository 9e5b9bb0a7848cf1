"""Start rules as Proxmox VE writes the schedules of its jobs: ``[WEEKDAYS] [[YEARS-]MONTHS-DAYS] [HOURS:MINUTES]``.

Unlike in cron, a day must match both the weekdays and the date.
"""

import re
from collections.abc import Iterator
from datetime import date, datetime, time
from zoneinfo import ZoneInfo

from nanny_ops.control.windows.local_time import FIRST_YEAR, LAST_YEAR, WEEKDAYS
from nanny_ops.errors import ValidationFailed

KEYWORDS = {
    "minutely": "*:*",
    "hourly": "*:0",
    "daily": "0:0",
    "weekly": "mon",
    "monthly": "*-1",
    "quarterly": "1,4,7,10-1",
    **dict.fromkeys(("semiannually", "semi-annually"), "1,7-1"),
    **dict.fromkeys(("yearly", "annually"), "1-1"),
}
#: The lowest and the highest value of each part.
BOUNDS = {"year": (0, 2199), "month": (1, 12), "day": (1, 31), "hour": (0, 23), "minute": (0, 59), "second": (0, 59)}
EXAMPLES = "write 'sat 02:00', 'mon..fri 22:30', or 'sat *-1..7 15:00' for the first Saturday."
_DAY = "(?:(?:mon|fri|sun)(?:day)?|tue(?:sday)?|wed(?:nesday)?|thu(?:rsday)?|sat(?:urday)?)"
_DAYS = rf"{_DAY}(?:(?:\.\.|-){_DAY})?"
_LIST = r"[0-9*][0-9*,./]*+"
_EVENT = re.compile(
    rf"(?P<weekdays>{_DAYS}(?:,{_DAYS})*)? ?(?P<date>(?:(?P<year>{_LIST})-)?(?P<month>{_LIST})-(?P<day>{_LIST}))? ?"
    rf"(?:(?:(?P<hour>{_LIST}):)?(?P<minute>{_LIST})(?::(?P<second>{_LIST}))?)?"
)
_ITEM = re.compile(r"(?:\*|([0-9]{1,4})(?:\.\.([0-9]{1,4}))?)(?:/([0-9]{1,4}))?")


def is_calendar_event(text: str) -> bool:
    """Return whether a text is meant in this syntax and not as a cron line, also if it has a mistake."""
    line, _ = _normalize(text)
    return bool(line and _EVENT.fullmatch(line)) or (len(line.split()) < 5 and bool(re.search(r":|\.\.", line)))


class CalendarEventRule:
    """One calendar event, on the wall clock."""

    def __init__(self, text: str, zone: ZoneInfo) -> None:
        """Parse an event. Raises ValidationFailed."""
        line, in_utc = _normalize(text)
        if (found := _EVENT.fullmatch(line)) is None:
            raise _refusal(f"{text.strip()!r} is not a schedule of Proxmox VE; {EXAMPLES}")
        if in_utc and zone.key not in {"UTC", "Etc/UTC"}:
            raise _refusal(f"the rule is in UTC and the window in {zone.key}; write '{line}', or make the zone UTC.")
        self._parts = found.groupdict("")
        # Without a time it is midnight; a number without a colon is a minute of every hour.
        usual = {"hour": "*" if found["minute"] else "0", "minute": "0", "second": "0"}
        self._values = {name: _numbers(name, found[name] or usual.get(name, "*")) for name in BOUNDS}
        self._weekdays = _weekdays(found["weekdays"] or "mon..sun")
        if len(self._values["second"]) > 1:
            raise _refusal("a window opens once a minute at most; leave out the seconds.")

    def after(self, wall: datetime) -> Iterator[datetime]:
        """Yield the starts after a wall clock time, in order."""
        hours, minutes, (second,) = (self._values[name] for name in ("hour", "minute", "second"))
        for day in self._days(wall.date()):
            for hour in hours:
                if (day, hour) >= (wall.date(), wall.hour):
                    starts = (datetime.combine(day, time(hour, minute, second)) for minute in minutes)
                    yield from (start for start in starts if start > wall)

    def check(self) -> None:
        """Raise ValidationFailed for an event that never fires."""
        if next(self._days(date(FIRST_YEAR, 1, 1)), None) is None:
            raise _refusal("the rule never fires; name a day that the month has.")

    def only_at(self, moment: time) -> str:
        """Return the rule for the same days with this time alone."""
        return " ".join(filter(None, (self._parts["weekdays"], self._parts["date"], f"{moment:%H:%M}")))

    def doubt(self, wall: datetime) -> str:
        """Return a warning for ``sat 2``, which looks like an hour."""
        del wall
        minute = self._parts["minute"]
        if self._parts["hour"] or not minute.isdecimal() or int(minute) > 23:
            return ""
        return (
            f"A number without a colon is a minute, so the window opens every hour. For {int(minute):02}:00, write "
            f"'{self.only_at(time(int(minute)))}'."
        )

    def _days(self, first: date) -> Iterator[date]:
        years = self._values["year"] if self._parts["year"] else range(first.year, LAST_YEAR + 1)
        for year, month in ((year, month) for year in years for month in self._values["month"]):
            for number in self._values["day"] if (year, month) >= (first.year, first.month) else ():
                try:
                    day = date(year, month, number)
                except ValueError:
                    break
                if day >= first and day.weekday() in self._weekdays:
                    yield day


def _normalize(text: str) -> tuple[str, bool]:
    line = re.sub(" ?, ?", ",", " ".join(text.lower().split()))
    bare = line.removesuffix("utc").rstrip()
    return KEYWORDS.get(bare, bare), bare != line


def _numbers(name: str, text: str) -> list[int]:
    low, high = BOUNDS[name]
    found: set[int] = set()
    for item in text.split(","):
        if match := _ITEM.fullmatch(item):
            first, step = int(match[1] or low), int(match[3] or 1)
            last = int(match[2] or (first if match[1] and not match[3] else high))
        if not match or not low <= first <= last <= high or not step:
            raise _refusal(f"{item!r} is not a valid {name}; write {low} to {high}, as 1,2 or 1..5 or */2.")
        found.update(range(first, last + 1, step))
    return sorted(found)


def _weekdays(text: str) -> set[int]:
    found: set[int] = set()
    for item in text.split(","):
        ends = [WEEKDAYS.index(name[:3]) for name in re.findall("[a-z]+", item)]
        # A range may cross Sunday, as in fri..mon.
        found.update((ends[0] + step) % 7 for step in range((ends[-1] - ends[0]) % 7 + 1))
    return found


def _refusal(sentence: str) -> ValidationFailed:
    return ValidationFailed(f"cron: {sentence}", field="cron")
