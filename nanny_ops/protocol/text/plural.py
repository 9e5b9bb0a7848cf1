"""A number with its noun."""

import re
from collections.abc import Sequence


def counted(number: float, noun: str, several: str = "") -> str:
    """Write ``1 guest`` or ``2 guests``.

    ``several`` replaces an irregular plural, or a phrase with its verb: ``counted(2, "guest is", "guests are")``.
    """
    written = f"{number:,}" if isinstance(number, int) else f"{number:.10g}"
    return f"{written} {noun_for(number, noun, several)}"


def noun_for(number: float | None, noun: str, several: str = "") -> str:
    """Return the form of a noun that follows a number; an unknown number takes the plural."""
    if number == 1:
        return noun
    if several:
        return several
    if re.search(r"[^aeiou]y$", noun):
        return f"{noun[:-1]}ies"
    return f"{noun}es" if noun.endswith(("s", "x", "ch", "sh")) else f"{noun}s"


def first_of(names: Sequence[str], limit: int) -> str:
    """Return the first names, and the number of the others. A single further name is listed, not counted."""
    return with_rest(names[:limit] if len(names) > limit + 1 else names, len(names))


def with_rest(names: Sequence[str], total: int) -> str:
    """Write ``a, b and 3 more`` for some names out of a total."""
    text = ", ".join(names)
    if total > len(names):
        return f"{text} and {total - len(names):,} more"
    return text


def at_least(number: object, unknown: int) -> str:
    """Write a number as a minimum if it is ``unknown`` of some further things whether they count."""
    return f"at least {number}" if unknown else str(number)
