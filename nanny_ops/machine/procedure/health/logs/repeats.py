"""The kinds of lines that repeat in a target's logs, as ``repeats.sh`` prints them."""

from collections.abc import Sequence
from typing import NamedTuple

from nanny_ops.machine.procedure.health.unit import number

#: Lines that show a rhythm, and the longest period in seconds for which a watch waits.
OFTEN, SLOWEST = 3, 75
#: Seconds that those lines must span; a shorter burst is a single task, such as a download.
LASTING = 20
#: Habits that a watch follows.
MAX_HABITS = 30


class Repeat(NamedTuple):
    """A kind of line in one log; times are those of the target's clock."""

    #: The service or the log file.
    source: str
    #: ``request`` if it has a method, a path and a status, else ``line``.
    form: str
    #: good, bad or plain.
    tone: str
    checksum: int
    lines: int
    first: int
    last: int
    period: int
    #: The last line of a bad kind.
    line: str

    @property
    def key(self) -> tuple[str, str, int]:
        """Return what identifies it from one look to the next."""
        return self.source, self.tone, self.checksum

    @property
    def longest_gap(self) -> int:
        """Return the seconds without a line after which it has ceased."""
        return 2 * self.period + 10

    def goes_on(self, time: int) -> bool:
        """Return whether its next line is not overdue."""
        return self.period <= SLOWEST and time - self.last <= self.longest_gap


def parse(rows: Sequence[str]) -> list[Repeat]:
    """Return the repeated kinds in the rows of a look."""
    found = []
    for row in rows:
        match row.split("\t"):
            case ["repeats", source, form, tone, checksum, lines, first, last, period, line]:
                times = number(first), number(last), number(period)
                found.append(Repeat(source, form, tone, number(checksum), number(lines), *times, line))
    return found


def habits(repeats: Sequence[Repeat], time: int) -> list[Repeat]:
    """Return the kinds that show work which was going on at a time."""
    regular = (one for one in repeats if one.lines >= OFTEN and one.last - one.first >= LASTING)
    return [one for one in regular if one.tone != "bad" and one.goes_on(time)][:MAX_HABITS]
