"""Names of targets in a sentence."""

from collections.abc import Iterable

MAX_NAMED = 5


def join_names(names: Iterable[str]) -> str:
    """Return the first names, and the number of the others."""
    listed = list(names)
    return ", ".join(listed[:MAX_NAMED]) + (f" and {len(listed) - MAX_NAMED} more" if listed[MAX_NAMED:] else "")
