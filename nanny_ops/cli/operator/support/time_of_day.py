"""Times of day as people write them."""

import re

from nanny_ops.errors import SettingsError

_TWELVE_HOURS = re.compile(r"(?<![\w:.])(1[0-2]|0?[1-9])(?::([0-5][0-9]))? ?([ap])m\b", re.IGNORECASE)


def with_24_hours(text: str) -> str:
    """Return ``sat 16:00`` for ``sat 4 pm``; any other text stays as it is."""
    return _TWELVE_HOURS.sub(_written, text)


def moved(old: str, new: str) -> str:
    """Return the new time of a schedule. ``4am`` alone keeps the days, or a weekly run would become a daily one.

    Raises SettingsError if the days of ``old`` cannot be told from its time.
    """
    clock = with_24_hours(new.strip())
    if not _TWELVE_HOURS.fullmatch(new.strip()):
        return with_24_hours(new)
    days = re.fullmatch(r"(.* |)[0-9]{1,2}:[0-9]{2}", old)
    if days is None:
        raise SettingsError(f"Give the days too, as in 'sat {clock}'; '{clock}' alone is every day.")
    return days[1] + clock


def _written(found: re.Match[str]) -> str:
    hour = int(found[1]) % 12
    if found[3].lower() == "p":
        hour += 12
    return f"{hour:02}:{found[2] or '00'}"
