"""Read the kernel's counters and the clock."""

import re
import shlex
from collections.abc import Iterable
from dataclasses import dataclass

from nanny_ops.diagnosis.survey import Output, Place, Survey, Unchecked

UPTIME = "/proc/uptime"


def read_files(paths: Iterable[str], expression: str = ".") -> str:
    """Return the command that prints matching lines after their file's name; paths are globs or already quoted."""
    return f"grep -s -H -E {shlex.quote(expression)} {' '.join(paths)}"


def numbers(text: str) -> dict[str, int]:
    """Parse lines of a name and a number, as in /proc/meminfo and cpu.stat."""
    return {name: int(value) for name, value in re.findall(r"^(\w+):?[ \t]+(\d+)", text, re.MULTILINE)}


def extract(expression: str, text: str) -> str:
    """Return the first group that took part in the first match; empty without a match."""
    match = re.search(expression, text, re.MULTILINE)
    return next((group for group in match.groups() if group), "") if match else ""


def now(survey: Survey, on: Place = "target") -> int:
    """Return the machine's time at the first step, in seconds since 1970. Raises Unchecked."""
    time = known_time(survey, on)
    if time is None:
        raise Unchecked(f"the time is unknown: {clock(survey, on).failure}")
    return time


def known_time(survey: Survey, on: Place = "target") -> int | None:
    """Return the same, or None if the clock cannot be read; for what is still evidence without its age."""
    output = clock(survey, on)
    seconds = extract(r"^(\d{1,12})\b", output.text) if output.ok else ""
    return int(seconds) if seconds else None


def clock(survey: Survey, on: Place = "target") -> Output:
    """Request the time and the offset of the time zone."""
    return survey.run("date '+%s %z'", on)


@dataclass(frozen=True)
class Interval:
    """Two readings of some files, by path, taken ``seconds`` apart."""

    before: dict[str, str]
    after: dict[str, str]
    seconds: float

    def rate(self, path: str, counter: str) -> float:
        """Return a counter's increase per second; a missing one counts as zero."""
        first, second = (numbers(files.get(path, "")).get(counter, 0) for files in (self.before, self.after))
        return max(0, second - first) / self.seconds


def sample(survey: Survey, paths: Iterable[str], expression: str = "", on: Place = "target") -> tuple[Output, Output]:
    """Request two readings of files, each with the time at which it was taken."""
    lines = f"{expression}|^[0-9]+[.][0-9]+ [0-9]" if expression else "."
    return survey.twice(read_files([UPTIME, *paths], lines), on)


def interval(readings: tuple[Output, Output]) -> Interval:
    """Parse the samples of :func:`sample`. Raises Unchecked."""
    before, after = (output.require(any_status=True).files() for output in readings)
    seconds = float(after[UPTIME].split()[0]) - float(before[UPTIME].split()[0])
    del before[UPTIME], after[UPTIME]
    if seconds <= 0:
        raise Unchecked("no time passed between two samples")
    return Interval(before, after, seconds)
