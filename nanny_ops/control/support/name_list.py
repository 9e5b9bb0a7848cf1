"""Names of targets in a sentence."""

from collections.abc import Iterable

from nanny_ops.protocol.text.plural import first_of

MAX_NAMED = 5


def join_names(names: Iterable[str]) -> str:
    """Return the first names, and the number of the others."""
    return first_of(list(names), MAX_NAMED)
