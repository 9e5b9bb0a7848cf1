"""Find the time zones in which a message or a page shows its times."""

import re

_ZONE = re.compile(r"\d\d:\d\d(?::\d\d)?(?:\.\d+)?(?: (UTC|CES?T|JST)\b|(Z)\b)")
_QUOTED = re.compile(
    r"<(pre|code|textarea|script|option)\b.*?</\1>|<small id=\"[^\"]*-hint\".*?</small>|<[^>]*>", re.DOTALL
)


def of_text(text: str) -> set[str]:
    """Return the zones of a message; a quoted log line keeps the zone of its program."""
    own = re.sub(r"(?m)^\s*Log: .*$", "", text)
    return {"UTC" if utc else name.replace("CEST", "CET") for name, utc in _ZONE.findall(own)}


def of_page(html: str) -> set[str]:
    """Return the zones of a page's text, without its logs, commands and forms."""
    return of_text(_QUOTED.sub(" ", html))
