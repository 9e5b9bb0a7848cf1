"""Lengths of time as people type and read them, in every program: ``90s``, ``30m``, ``1h30m``, ``2d``, ``1w``."""

import re

from nanny_ops.protocol.text.plural import counted

UNITS = {"w": 604_800, "d": 86_400, "h": 3600, "m": 60, "s": 1}
_NUMBER = r"[0-9]{1,12}(?:\.[0-9]{1,3})?"
_PART = re.compile(rf"({_NUMBER}) ?(w(?:eeks?)?|d(?:ays?)?|h(?:ours?)?|m(?:in(?:ute)?s?)?|s(?:ec(?:ond)?s?)?) ?")


def parse(text: str, plain: str = "s") -> float | None:
    """Return the seconds of a duration, or None if the text is none; a number alone has the unit ``plain``."""
    typed = text.strip().lower()
    typed += plain if re.fullmatch(_NUMBER, typed) else ""
    if not re.fullmatch(f"(?:{_PART.pattern})+", typed):
        return None
    return round(sum(float(number) * UNITS[unit[0]] for number, unit in _PART.findall(typed)), 3)


def write(seconds: float) -> str:
    """Write a duration as it can be typed, without rounding; in days at most."""
    words = []
    for unit in "dhm":
        count, seconds = divmod(seconds, UNITS[unit])
        words += [f"{count:.0f}{unit}"] if count else []
    return "".join(words) + (f"{seconds:g}s" if seconds or not words else "")


def describe(seconds: float, parts: int = 2) -> str:
    """Write a duration in its largest units, such as ``3 d 4 h``; what is beyond these ``parts`` is left out."""
    words = []
    for unit, length in (("d", UNITS["d"]), ("h", UNITS["h"]), ("min", UNITS["m"])):
        if seconds >= length:
            count, seconds = divmod(seconds, length)
            words.append(f"{count:.0f} {unit}")
    if seconds or not words:
        words.append(f"{round(seconds, 1):g} s")
    return " ".join(words[:parts])


def in_words(seconds: int) -> str:
    """Write a rounded duration for a sentence, such as ``7 minutes``."""
    if seconds < 120:
        return counted(seconds, "second")
    if seconds < 7200:
        return counted(round(seconds / 60), "minute")
    return counted(round(seconds / 3600), "hour")
