"""Format values for users: never as JSON, with readable times and sizes."""

from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from typing import Any

from nanny_ops.protocol.text import duration
from nanny_ops.protocol.text.clock import STAMP, parse_stamp
from nanny_ops.protocol.text.plural import first_of
from nanny_ops.protocol.text.units import size

MIB = 1024 * 1024
#: Minimum seconds since 1970 for a number under such a key to count as a timestamp.
EPOCH = 10**8


def written(value: Any, key: str = "") -> str:
    """Format a value; its key determines a number's unit. Empty values give an empty string."""
    if value is None or value in ([], {}):
        return ""
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, int | float) and key in BY_KEY:
        return BY_KEY[key](value)
    if isinstance(value, int) and key.endswith("_at"):
        return _instant(value)
    if isinstance(value, Mapping):
        pairs = ((label(name), written(item, name).strip()) for name, item in value.items())
        return ", ".join(f"{name} {text}" for name, text in pairs if text)
    if isinstance(value, list | tuple):
        between = "; " if any(isinstance(item, Mapping) for item in value) else ", "
        return printable(between.join(filter(None, (written(item, key) for item in value))))
    text = str(value)
    return f"{moment(text)} UTC" if STAMP.fullmatch(text) else printable(text)


def label(key: str) -> str:
    """Write a field's name as words."""
    return printable(key.removesuffix("_at").removesuffix("_mb").removesuffix("_seconds").replace("_", " "))


def in_words(code: str | None) -> str:
    """Write a state such as ``up_to_date`` as words."""
    return (code or "").replace("_", " ")


def moment(stamp: str | None) -> str:
    """Format a timestamp to the second, in UTC; None is empty."""
    return parse_stamp(stamp).strftime("%Y-%m-%d %H:%M:%S") if stamp else ""


def join_first(names: Sequence[str], limit: int, hint: str = "") -> str:
    """Join the first names and count the rest: ``a, b and 3 more``, followed by ``hint``."""
    return first_of(names, limit) + (hint if len(names) > limit + 1 else "")


def printable(text: str) -> str:
    """Remove characters that could move the cursor or overwrite a line."""
    return "".join(sign if sign.isprintable() or sign in "\n\t" else "\N{REPLACEMENT CHARACTER}" for sign in text)


def format_duration(seconds: float) -> str:
    """Format a duration in its two largest units: ``3 d 4 h``."""
    return duration.describe(int(seconds))


def _instant(value: float) -> str:
    if value < EPOCH:
        return "" if not value else f"{value:g}"
    return f"{datetime.fromtimestamp(value, UTC):%Y-%m-%d %H:%M} UTC"


def _mebibytes(value: float) -> str:
    return size(value * MIB)


#: Units of numbers, by field name.
BY_KEY: dict[str, Callable[[float], str]] = {
    **dict.fromkeys(
        ("size", "used", "total", "allocated", "free", "available", "mem", "maxmem", "disk", "maxdisk"), size
    ),
    **dict.fromkeys(("memory_mb", "swap_mb"), _mebibytes),
    **dict.fromkeys(
        ("at", "expires", "last_sync", "next_sync", "next_run", "time", "ctime", "starttime", "endtime"), _instant
    ),
    **dict.fromkeys(("uptime", "timeout_seconds", "freshness_seconds", "age_seconds"), format_duration),
}
