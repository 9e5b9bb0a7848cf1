"""Start rules in the syntax of cron, on the wall clock."""

import re
from collections.abc import Iterator
from datetime import datetime

from cronsim import CronSim, CronSimError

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
        return "write '0 2 * * sat' for Saturdays at 02:00"


def _fires(fields: list[str]) -> bool:
    try:
        return next(CronSim(" ".join(fields), _ANY_TIME), None) is not None
    except CronSimError:
        return False
