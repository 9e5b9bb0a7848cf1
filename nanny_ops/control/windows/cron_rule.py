"""Start rules in the syntax of cron, on the wall clock."""

import re
from collections.abc import Iterator
from datetime import date, datetime, time, timedelta
from itertools import groupby, pairwise, takewhile

from cronsim import CronSim, CronSimError

from nanny_ops.control.windows.local_time import WEEKDAYS
from nanny_ops.errors import ValidationFailed

ALIASES = {
    "@hourly": "0 * * * *",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@weekly": "0 0 * * 0",
    "@monthly": "0 0 1 * *",
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
}
FIELDS = {
    "minute": "0-59",
    "hour": "0-23, and a range across midnight as 22-23,0-2",
    "day of the month": "1-31, or L for the last",
    "month": "1-12 or jan-dec",
    "day of the week": "0-7 or mon-sun, a range across Sunday as fri-sun,mon, or sat#2 for the second Saturday",
}
WEEKS = ("1-7", "8-14", "15-21", "22-28")
_FULL_NAME = re.compile(
    r"(?:mon|tues|wednes|thurs|fri|satur|sun)day|january|february|march|april|june|july|august|(?:septem|octo|novem|decem)ber"
)
_ANY_TIME = datetime.fromisoformat("2000-01-01")


class CronRule:
    """A cron line of five fields."""

    def __init__(self, text: str) -> None:
        """Split a line into its fields; :meth:`check` validates them."""
        line = text.strip().lower()
        line = _FULL_NAME.sub(lambda name: name[0][:3], ALIASES.get(line, line))
        # Sunday is 0 by name, which cannot end a range.
        self._fields = re.sub(r"(?<!sun)(?<!0)-sun", "-7", line).replace("?", "*").split()
        self._line = " ".join(self._fields)

    def after(self, wall: datetime) -> Iterator[datetime]:
        """Yield the starts after a wall clock time, in order."""
        return CronSim(self._line, wall)

    def check(self) -> None:
        """Raise ValidationFailed for a line that is invalid or never fires."""
        if problem := self._find_problem():
            raise ValidationFailed(f"cron: {problem}", field="cron")

    def only_at(self, moment: time) -> str:
        """Return the line for the same days with this time alone."""
        return " ".join([str(moment.minute), str(moment.hour), *self._fields[2:]])

    def doubt(self, wall: datetime) -> str:
        """Return a warning if cron's reading of the day fields gives other days than people expect."""
        _, _, days, month, weekday = self._fields
        first = next(self.after(wall), None)
        if first is None or ("*" in (days, weekday) and "/" not in days + weekday):
            return ""
        actual = _dates(days, month, weekday)
        if both := _dates(days, month, "*") & _dates("*", month, weekday):
            if both != actual:
                return (
                    "The window opens on each of these days of the month and also on each such weekday, since cron "
                    f"joins the two fields by 'or'. For the days that are both, write '{self._join_days(both)}'."
                )
        elif not days.startswith("*") and not weekday.startswith("*"):
            return "The window opens on these days of the month and also on these weekdays; leave one field as '*'."
        return self._restarting_step(actual, first)

    def _join_days(self, both: set[date]) -> str:
        """Return a line with numbered weekdays if one has these days, else a rule of Proxmox VE."""
        minute, hour, days, month, _ = self._fields
        numbered = ",".join(sorted({f"{WEEKDAYS[day.weekday()]}#{(day.day + 6) // 7}" for day in both}))
        last = ",".join(sorted({f"{day.isoweekday()}L" for day in both}))
        if _dates("*", month, numbered) == both:
            plain = ",".join(WEEKDAYS[number] for number in sorted({day.weekday() for day in both}))
            return f"{minute} {hour} * {month} {plain if _dates('*', month, plain) == both else numbered}"
        # 25-31 is the last week only in long months.
        if both <= _dates("*", month, last) and len({day.day for day in _dates(days, "*", "*")}) >= 7:
            return f"{minute} {hour} * {month} {last}"
        line = CronSim(self._line, _ANY_TIME)
        weekdays = ",".join(WEEKDAYS[number] for number in sorted({day.weekday() for day in both}))
        months = "*" if month == "*" else _ranges(line.months)
        times = f"{_ranges(line.hours, 2)}:{_ranges(line.minutes, 2)}"
        return f"{weekdays} {months}-{_ranges({day.day for day in both})} {times}"

    def _restarting_step(self, actual: set[date], first: datetime) -> str:
        """Warn of ``*/14`` and ``sat/2``: a step begins again in each month or week."""
        _, _, days, month, weekday = self._fields
        gaps = sorted({(later - earlier).days for earlier, later in pairwise(sorted(actual))})
        if month == "*" == weekday and (step := re.fullmatch(r"\*/([0-9]+)", days)) and len(gaps) > 1:
            found, meant = f"after {gaps[0]} to {gaps[-1]} days", f"DAILY;INTERVAL={int(step[1])}"
        elif gaps == [7] and (step := re.fullmatch(r"\w+/([2-9])", weekday)):
            found, meant = "every week", f"WEEKLY;INTERVAL={step[1]}"
        else:
            return ""
        return (
            f"A step begins again in each month or week, so the window opens {found}. For even gaps, give the rrule "
            f"'DTSTART:{first:%Y%m%dT%H%M%S} FREQ={meant}'."
        )

    def _find_problem(self) -> str:
        if self._line.startswith("@"):
            return f"{self._line!r} is not supported; write five fields or one of {', '.join(ALIASES)}."
        if self._line.startswith(("tz=", "cron_tz=")):
            return "write the five fields alone, and set the zone as the time zone of the window."
        if len(self._fields) != len(FIELDS):
            return f"a line has five fields ({', '.join(FIELDS)}), not {len(self._fields)}; {self._suggest()}."
        for index, (name, allowed) in enumerate(FIELDS.items()):
            if not _fires([field if at == index else "*" for at, field in enumerate(self._fields)]):
                return f"{self._fields[index]!r} is not a valid {name}; write {allowed}."
        if not _fires(self._fields):
            return f"{self._line!r} never fires; name a day that the month has, or L for its last day."
        return self._find_nth_weekday()

    def _find_nth_weekday(self) -> str:
        """Refuse the common attempt at "the second Saturday", which opens on about ten days of a month."""
        minute, hour, days, month, weekday = self._fields
        if days not in WEEKS or not weekday.isalnum():
            return ""
        expression = f"{minute} {hour} * {month} {weekday}#{WEEKS.index(days) + 1}"
        return f"{self._line!r} opens on each of these days and also on each such weekday; write '{expression}'."

    def _suggest(self) -> str:
        for fields, label in ((self._fields[1:6], "seconds"), (self._fields[:5], "a year or command")):
            if len(fields) == len(FIELDS) and _fires(fields):
                return f"without {label}, write '{' '.join(fields)}'"
        return "write '0 2 * * sat', or 'sat 02:00' as in Proxmox VE, for Saturdays at 02:00"


def _dates(days: str, month: str, weekday: str) -> set[date]:
    """Return the days of a line in the years in which every date falls on every weekday; but for February 29."""
    try:
        starts = CronSim(f"0 0 {days} {month} {weekday}", _ANY_TIME - timedelta(days=1))
    except CronSimError:  # the month has no such day
        return set()
    return {start.date() for start in takewhile(lambda start: start.year < _ANY_TIME.year + 12, starts)}


def _ranges(numbers: set[int], width: int = 1) -> str:
    runs = [[number for _, number in run] for _, run in groupby(enumerate(sorted(numbers)), lambda at: at[1] - at[0])]
    return ",".join(f"{run[0]:0{width}}" + (f"..{run[-1]:0{width}}" if run[1:] else "") for run in runs)


def _fires(fields: list[str]) -> bool:
    try:
        return next(CronSim(" ".join(fields), _ANY_TIME), None) is not None
    except CronSimError:
        return False
