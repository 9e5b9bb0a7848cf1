"""Holds of packages; the API calls a hold a package exception."""

from collections.abc import Iterable
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from typing import Annotated, ClassVar

from annotated_types import MaxLen, MinLen

from nanny_ops.protocol.answer import BUILT_ON_USE
from nanny_ops.protocol.image_name import short
from nanny_ops.protocol.package_name import is_for_package_manager, stands_for
from nanny_ops.protocol.patch_order import HoldScope

#: Days of a proposed hold. It holds the package and not one version, so it must end before the next fix is long due.
PROPOSED_DAYS = 7


@dataclass(frozen=True, kw_only=True)
class ExceptionRequest:
    """Hold a package back.

    ``scope`` is ``fleet`` for the whole team, ``group`` for all agents and guests with the tag ``tag``, ``host`` for
    the host of ``agent_id`` without its guests, or ``guest`` for the guest ``guest_id`` on any node.
    """

    #: A name, or a pattern with ``*`` and ``?``; the package need not be installed.
    package: Annotated[str, MinLen(1), MaxLen(255)]
    reason: Annotated[str, MinLen(1), MaxLen(1024)]
    scope: HoldScope = "fleet"
    tag: Annotated[str, MaxLen(255)] = ""
    agent_id: Annotated[str, MaxLen(64)] = ""
    guest_id: Annotated[str, MaxLen(64)] = ""
    #: UTC in ISO 8601; empty means no expiry.
    expires_at: Annotated[str, MaxLen(64)] = ""


@dataclass(frozen=True, kw_only=True)
class UnaffectedOrder:
    """A patch that was started before the exceptions changed and uses the former ones."""

    operation_id: str
    agent_id: str
    target: str
    mode: str


@dataclass(frozen=True, kw_only=True)
class PackageException:
    """An exception; ``active`` is false once it has expired or was removed.

    After a change ``reaches`` counts the waiting orders that it affects, and ``unreached`` lists the running ones that
    it does not.
    """

    __pydantic_config__: ClassVar[dict[str, bool]] = BUILT_ON_USE

    id: str
    package: str
    reason: str
    scope: HoldScope
    tag: str
    agent_id: str
    guest_id: str
    created_by: str
    created_at: str
    expires_at: str | None
    removed_at: str | None
    active: bool
    reaches: int | None = None
    unreached: list[UnaffectedOrder] = field(default_factory=list)
    #: After it was added: a warning if it matches no known package. Of a list's first suspect: pins without a hold.
    #: Of a suspect that was released: what happens to its pins.
    hint: str = ""
    team_id: str = ""
    #: Set if this one version is held back as the suspect of a failed patch; a user's hold is for all versions.
    version: str = ""
    #: For people: the user's address or ``nanny-ops``, and the targets, tag or team.
    held_by: str = ""
    applies_to: str = ""
    #: Whether a later run tries the suspect again by itself, to narrow down the cause.
    on_trial: bool = False
    #: Of an application whose new releases cannot be looked up: from when a run tries its updater again.
    retry_at: str | None = None
    #: The command that ends it; empty once it has ended.
    release_command: str = ""
    #: Whether the nodes have seen its pin on each of its targets, so that their own apt leaves it too.
    pinned: bool = False
    #: For people, if only some have that pin: the others.
    unpinned_on: str = ""
    #: Of a user's hold: whether a task has yet to write its pin on some of its targets.
    pin_pending: bool = False
    #: The running search that has downgraded this version temporarily; empty for any other hold.
    search_id: str = ""
    #: The other held packages of the same source, which this suspect may need; lists leave it empty.
    siblings: list[str] = field(default_factory=list)

    def is_namesake(self, name: str) -> bool:
        """Return whether it spells an application or image in another way; a pattern is found only by itself."""
        if {"*", "?"} & {*name, *self.package}:
            return False
        return stands_for(name, self.package) or stands_for(self.package, name)

    def covers(self, name: str) -> bool:
        """Return whether it applies to a package, by its name, its pattern or another spelling."""
        if is_for_package_manager(name) and fnmatchcase(name, self.package):
            return True
        return self.package == name or stands_for(self.package, name) or self.is_namesake(name)

    def still_held_by(self, active: Iterable["PackageException"]) -> list["PackageException"]:
        """Return the holds that may keep its package or that of a sibling from one of its targets after its end."""
        names = (self.package, *self.siblings)
        return [other for other in active if self._may_share_target(other) and any(map(other.covers, names))]

    def _may_share_target(self, other: "PackageException") -> bool:
        if {self.scope, other.scope} <= {"guest", "host"}:
            return (self.agent_id, self.guest_id) == (other.agent_id, other.guest_id)
        return self.team_id == other.team_id

    @property
    def with_siblings(self) -> str:
        """Return the words that end a sentence on the release of its whole source; empty without siblings."""
        return f", with {', '.join(self.siblings)} of the same source" if self.siblings else ""

    @property
    def binds(self) -> str:
        """Return what obeys it."""
        pending = " (pin pending)" if self.pin_pending else ""
        if self.unpinned_on:
            return f"the system too, but only nanny-ops on {self.unpinned_on}{pending}"
        return "the system too" if self.pinned else f"only nanny-ops{pending}"

    @property
    def label(self) -> str:
        """Return the package, with its version if only that is held back."""
        return f"{self.package} {short(self.version)}".strip()

    @property
    def ends_with(self) -> str:
        """Return what ends it apart from a date, as words that follow "until"."""
        if not self.version:
            return "it is released"
        if self.search_id:
            return "the search ends"
        if self.retry_at and not self.on_trial:
            return f"a run after {self.retry_at[:10]} tries it"
        return "a later run tries it" if self.on_trial else "there is a newer version"


@dataclass(frozen=True, kw_only=True)
class ProposedHold:
    """A version that is suspected of a guest's rollback; nothing is held until somebody adds it."""

    package: str
    version: str
    #: The name of the guest, and the patch that was rolled back.
    rolled_back_on: str
    order_id: str
    team_id: str
    #: The number of other hosts and guests on which the version is pending.
    waiting: int
    #: A reason for the hold, and the command that adds it.
    reason: str
    command: str
    #: The guest, if the hold is for it alone: no other target waits for the version, or one runs it well.
    guest_id: str = ""
    #: As in ``Suspect``; else ``untested`` if no other target runs the version, or ``elsewhere`` if one does.
    why: str = ""
