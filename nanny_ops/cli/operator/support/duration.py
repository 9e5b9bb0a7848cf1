"""Options that take a length of time."""

from dataclasses import dataclass
from typing import Any

import typer

from nanny_ops.errors import SettingsError
from nanny_ops.protocol.text import duration as durations
from nanny_ops.protocol.text.duration import UNITS

NAMES = {"s": "seconds", "m": "minutes", "h": "hours", "d": "days"}
ADVICE = "write 90s, 30m, 1h30m or 2d"


@dataclass(frozen=True, kw_only=True)
class Duration:
    """Converts what was typed to a number of ``unit``, in which the default and the bounds are too.

    A number alone is in ``plain``, which differs between options.
    """

    unit: str = "s"
    plain: str = "s"
    low: float = 0
    high: float | None = None
    whole: bool = True

    def __call__(self, value: str | float) -> float:
        """Return the number; a default passes as it is. Raises BadParameter."""
        if not isinstance(value, str):
            return value
        seconds = durations.parse(value, self.plain)
        if seconds is None:
            raise typer.BadParameter(f"'{value}' is not a duration; {ADVICE}.")
        number = seconds / UNITS[self.unit]
        if self.whole and not number.is_integer():
            raise typer.BadParameter(f"'{value}' is not a whole number of {NAMES[self.unit]}.")
        if number < self.low or (self.high is not None and number > self.high):
            bounds = f"to {self.write(self.high)}" if self.high is not None else "upwards"
            raise typer.BadParameter(f"'{value}' is not in the range from {self.write(self.low)} {bounds}.")
        return int(number) if self.whole else number

    def write(self, number: float) -> str:
        """Write a number of the unit as it can be typed."""
        return durations.write(number * UNITS[self.unit])


def duration(text: str, *names: str, rich_help_panel: str | None = None, **terms: Any) -> Any:
    """Return an option that takes a duration; ``text`` is its help, and ``terms`` are those of :class:`Duration`."""
    parser = Duration(**{"plain": terms.get("unit", "s"), **terms})
    about = text if parser.plain == "s" else f"{text} A plain number is {NAMES[parser.plain]}."
    return typer.Option(*names, help=about, parser=parser, metavar="DURATION", rich_help_panel=rich_help_panel)


def parse_duration(text: str) -> int:
    """Return the seconds of a duration that is part of another value. Raises SettingsError."""
    try:
        return int(Duration()(text))
    except typer.BadParameter as error:
        raise SettingsError(error.message) from None
