"""The oldest agent that gets tasks.

An agent ignores the fields of a task that it does not know, so an older one would patch without a requested safeguard.
"""

import re

#: The major and the minor version. Raise it when a release adds something to a task that an agent must not ignore.
MIN_AGENT = (0, 11)
MIN_AGENT_TEXT = ".".join(map(str, MIN_AGENT))


def release_of(version: str) -> tuple[int, int] | None:
    """Return the major and the minor number of a version; None for another form, which no release has."""
    found = re.match(r"([0-9]{1,6})\.([0-9]{1,6})(?![0-9])", version)
    return (int(found[1]), int(found[2])) if found else None


def is_below_minimum(version: str) -> bool:
    """Return whether a version is known to be older than :data:`MIN_AGENT`."""
    return (release_of(version) or MIN_AGENT) < MIN_AGENT
