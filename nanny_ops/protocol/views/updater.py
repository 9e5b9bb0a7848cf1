"""The applications of guests that have an updater, and whether there is a newer version."""

from dataclasses import dataclass
from typing import Literal

#: ``with_packages``: its updater only upgrades packages. ``unknown``: only its updater could tell a newer version.
#: ``unchecked``: its code host has not been asked.
ApplicationState = Literal["pending", "unknown", "unchecked", "up_to_date", "with_packages"]


@dataclass(frozen=True, kw_only=True)
class ApplicationStatus:
    """An application by the last check of its guest; a version is empty if it is unknown."""

    name: str
    #: ``community-scripts`` or ``own``.
    kind: str
    state: ApplicationState
    version: str = ""
    newest: str = ""
    #: When the newest version was first seen.
    first_seen_at: str | None = None
    #: Why the newest version is unknown, or why the updater cannot run.
    reason: str = ""

    @property
    def may_have_update(self) -> bool:
        """Return whether its updater has work, or may have some."""
        return self.state in ("pending", "unknown", "unchecked")

    @property
    def label(self) -> str:
        """Return its name with the installed version."""
        return f"{self.name} {self.version}".rstrip()

    def describe(self) -> str:
        """Return its name and version, and in brackets what is known of a newer one."""
        if self.state == "pending":
            return f"{self.label} ({self.newest} is out)"
        if self.may_have_update:
            return f"{self.label} (newest version unknown)"
        return self.label
