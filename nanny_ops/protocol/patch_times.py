"""When a guest is patched."""

from dataclasses import dataclass


@dataclass(frozen=True, kw_only=True)
class PatchTimes:
    """The schedules and maintenance windows of a guest, and its next patch."""

    #: The names of the schedules that select it and install updates.
    schedules: list[str]
    #: The names of the windows outside which it is not interrupted.
    windows: list[str]
    #: The open or next occurrence of those, and the next patch; null if there is none.
    next_window: str | None
    next_patch: str | None
    #: The same for people, by label.
    facts: dict[str, str]
