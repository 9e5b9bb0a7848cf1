"""The applications of guests that have an updater, and whether there is a newer version."""

from dataclasses import dataclass
from typing import Literal

from nanny_ops.protocol.updater import UNKNOWN_KIND, WHY_NOT_UPDATED, is_same_version

#: ``with_packages``: it is a package, or its updater only upgrades packages. ``unknown``: only its updater could tell a
#: newer version. ``unchecked``: its code host has not been asked.
ApplicationState = Literal["pending", "unknown", "unchecked", "up_to_date", "with_packages"]


@dataclass(frozen=True, kw_only=True)
class ApplicationStatus:
    """An application by the last check of its guest; a version is empty if it is unknown."""

    name: str
    #: ``community-scripts``, ``own``, or ``unknown`` for an ``update`` that is not understood.
    kind: str
    state: ApplicationState
    version: str = ""
    newest: str = ""
    #: When the newest version was first seen.
    first_seen_at: str | None = None
    #: Why the newest version is unknown, or why the updater cannot run.
    reason: str = ""
    #: The result of its updater, such as ``refused``, if patches cannot update it; ``reason`` has the details.
    obstacle: str = ""
    #: Whether its updater or its version program is faulty; ``reason`` says how.
    is_faulty: bool = False
    #: While the newest version is unknown: the release that its updater had installed before a rollback.
    rolled_back: str = ""

    @property
    def is_outdated(self) -> bool:
        """Return whether a newer release is known to exist."""
        return self.state == "pending" or bool(self.rolled_back)

    @property
    def fault(self) -> str:
        """Return what an admin has to mend in its files; empty if nothing."""
        return self.reason if self.is_faulty or not self.is_understood else ""

    @property
    def is_understood(self) -> bool:
        """Return whether it is known which application its updater serves."""
        return self.kind != UNKNOWN_KIND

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
        if not self.is_understood:
            return f"{self.label} (not understood)"
        notes = []
        if self.state == "pending":
            is_unfinished = is_same_version(self.version, self.newest)
            notes.append("its update did not finish" if is_unfinished else f"{self.newest} is out")
        if self.rolled_back:
            notes.append(f"{self.rolled_back} was rolled back")
        if self.obstacle:
            notes.append(WHY_NOT_UPDATED.get(self.obstacle, self.obstacle))
        if notes:
            return f"{self.label} ({'; '.join(notes)})"
        if self.may_have_update:
            return f"{self.label} (newest version unknown)"
        return self.label
