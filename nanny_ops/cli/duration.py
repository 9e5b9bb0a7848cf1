"""Parse durations."""

import re

from nanny_ops.errors import SettingsError

UNITS = {"s": 1, "m": 60, "min": 60, "h": 3600, "d": 86_400}
PART = r"([0-9]{1,9}) ?(s|min|m|h|d) ?"


def parse_duration(text: str) -> int:
    """Return the seconds of ``90``, ``30m`` or ``1h30m``. Raises SettingsError."""
    typed = text.strip().lower()
    typed += "s" if typed.isdecimal() else ""
    if not re.fullmatch(f"(?:{PART})+", typed):
        raise SettingsError(f"'{text}' is not a duration; write seconds, or 30m, 1h30m or 2d.")
    return sum(int(number) * UNITS[unit] for number, unit in re.findall(PART, typed))
