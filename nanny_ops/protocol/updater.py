"""Updaters: the programs with which applications outside the package manager update themselves.

An updater is the ``update`` of a guest from community-scripts, or an executable of the guest's owner. Both are found
in the guest. An order can only ask for them or leave them out; it has no field for code, a path or an address.
"""

import hashlib
import re
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from fnmatch import fnmatchcase
from typing import Annotated, Self

from annotated_types import MaxLen

Word = Annotated[str, MaxLen(64)]
Sentence = Annotated[str, MaxLen(1024)]

#: Maximum number of updaters of a guest, and of version files of one.
MAX_UPDATERS = 32
#: The kinds of updaters; the last is an ``update`` whose text is not understood, and which is never run.
COMMUNITY, OWN, UNKNOWN_KIND = "community-scripts", "own", "unknown"
#: The folder of the owner's updaters in a guest.
FOLDER = "/etc/nanny-ops/update.d"
#: Marks an application among the names of packages, as in a hold on ``app:homepage``.
PREFIX = "app:"
#: Why an application is a suspect: its updater has changed it or has failed, or has only run.
UPDATER, UPDATER_RAN = "updater", "updater_ran"

#: Why an application was not updated, in words.
WHY_NOT_UPDATED = {
    "current": "up to date",
    "only_packages": "it is updated with the guest's packages",
    "exception": "held",
    "suspect": "its new version is held after a failure or rollback",
    "too_new": "its new version is younger than the minimum age",
    "age_unknown": "the age of its new version is unknown, so the minimum age cannot be kept",
    "untested": "only tested versions may be installed, and an updater takes the newest",
    "not_approved": "not in the approved plan",
    "no_snapshot": "no snapshot covers it",
    "unfit": "its updater cannot be started",
    "unchecked": "the health check cannot read the guest, so its updater was not started",
    "not_reached": "the task ended before its turn",
    "download_failed": "a download failed",
    "rate_limit": "the code host's rate limit is reached",
    "refused": "its updater refused",
    "question": "its updater asked a question",
    "timeout": "its updater did not end in time",
    "interrupted": "its updater was interrupted",
    "failed": "its updater failed",
    "unchanged": "its updater ended, but the version is the same",
    "same_version": "its updater succeeded, but the version is unchanged; it is unknown whether a newer version exists",
    "unproven": (
        "its updater succeeded, but the guest reports no version, so it is unknown whether anything was installed"
    ),
}
#: The reasons that an admin has to look at; the others were decided on, or leave nothing to do.
TROUBLE = frozenset(
    {"no_snapshot", "download_failed", "rate_limit", "refused", "question", "timeout", "failed", "unchanged"}
    | {"unfit", "unchecked", "interrupted"}
)
#: Those of them that come again in each patch until somebody acts.
_LASTING = frozenset({"no_snapshot", "refused", "question", "failed", "unchanged", "unfit"})
#: What a program adds to the tag of its release: metadata after a plus, or the hash of a commit.
_BUILD = re.compile(r"\+.*|-g?(?=\d*[a-f])[\da-f]{7,40}$")


@dataclass(frozen=True, kw_only=True)
class VersionFile:
    """A file ``/root/.NAME``, in which community-scripts notes the installed release of an application or a part."""

    name: Word
    version: Word
    #: Whether ``/root/.NAME.pending`` says that the update to this version has not come to its end.
    is_unfinished: bool = False


@dataclass(frozen=True, kw_only=True)
class Updater:
    """An application of a guest that has an updater."""

    #: In lower case: that of its script ``ct/NAME.sh``, or of the owner's executable.
    name: Word
    #: ``community-scripts``, ``own`` or ``unknown``.
    kind: Word = OWN
    #: The installed version; empty if the guest does not tell it.
    version: Word = ""
    #: The newest version, if the owner's program tells it.
    newest: Word = ""
    #: Of community-scripts: all version files. Only the text of the script says which of them count.
    version_files: Annotated[list[VersionFile], MaxLen(MAX_UPDATERS)] = field(default_factory=list)
    #: Why it cannot run, or why its version could not be read; else empty.
    problem: Sentence = ""
    #: The package that is the application, if a repository keeps it up to date.
    package: Word = ""


@dataclass(frozen=True, kw_only=True)
class UpdaterResult:
    """What a patch did with an application; it stays in the report after a rollback."""

    name: Word
    #: Empty if its version has changed; else a key of :data:`WHY_NOT_UPDATED`, with the updater's words or a remedy.
    why: Word = ""
    reason: Sentence = ""
    #: The versions before the updater and after it, before any rollback; empty if they are unknown.
    old_version: Word = ""
    version: Word = ""
    #: Whether the updater was started. It may then have changed the guest, whatever the version says.
    has_run: bool = False
    #: Whether an earlier patch has reported the same obstacle.
    is_repeated: bool = False
    #: The breaking changes of which the updater has warned before it went on; it does so only once.
    warning: Sentence = ""

    @property
    def needs_attention(self) -> bool:
        """Return whether an admin has to look at it, and has not been told so."""
        return self.why in TROUBLE and not self.is_repeated

    def obstacle_id(self) -> str:
        """Return a hash by which a lasting obstacle is known again, whatever numbers it quotes; else nothing."""
        if self.why not in _LASTING:
            return ""
        words = re.sub(r"\S*\d\S*", "", self.reason)
        return hashlib.sha256(f"{self.name} {self.why} {words}".encode()).hexdigest()[:16]

    def headline(self) -> str:
        """Return the name with the versions that are known, such as ``homepage 1.2 to 1.3``."""
        if self.old_version and self.version and self.old_version != self.version:
            return f"{self.name} {self.old_version} to {self.version}"
        return f"{self.name} {self.version or self.old_version}".rstrip()

    def cause(self) -> str:
        """Return why it was not updated, with the details."""
        words = WHY_NOT_UPDATED.get(self.why, self.why)
        return f"{words}. {self.reason}" if self.reason else f"{words}."

    def describe(self, *, rolled_back: bool | None) -> str:
        """Return a sentence on what happened, and the updater's warning."""
        return f"{self.summary(rolled_back=rolled_back)} {self.warning}".rstrip()

    def summary(self, *, rolled_back: bool | None) -> str:
        """Return a sentence on what happened."""
        if not self.why:
            return f"{self.headline()}: {'rolled back' if rolled_back else 'updated'}."
        if self.why in ("current", "only_packages", "same_version", "unproven"):
            return f"{self.headline()}: {self.cause()}"
        return f"{self.headline()} is not updated: {self.cause()}"


@dataclass(frozen=True, kw_only=True)
class LeftApplication:
    """An application whose updater an order is not to start."""

    name: Word
    #: A key of :data:`WHY_NOT_UPDATED`.
    why: Word


@dataclass(frozen=True, kw_only=True)
class UpdaterPlan:
    """What an order does about updaters, beyond listing them."""

    #: The applications that the control plane knows to be current, suspect, too new or not approved.
    left: list[LeftApplication] = field(default_factory=list)
    #: Why all applications are left that ``allowed`` does not name; if empty, their updaters run.
    others: str = ""
    allowed: list[str] = field(default_factory=list)
    #: The applications of which the control plane knows a newer version.
    wanted: list[str] = field(default_factory=list)
    #: The obstacles that earlier patches have reported, by :meth:`UpdaterResult.obstacle_id`.
    told: list[str] = field(default_factory=list)
    #: The agent fills these in from the order: whether it applies ``run_updaters``, the patterns of applications
    #: among its exclusions, and ``accept_outside_data``.
    run: bool = False
    held: list[str] = field(default_factory=list)
    accepted: list[str] = field(default_factory=list)

    def leaving(self, names: Iterable[str], why: str) -> Self:
        """Return a plan that also leaves these applications; one that is left already keeps its reason."""
        decided = {item.name for item in self.left}
        more = [LeftApplication(name=name, why=why) for name in sorted(set(names) - decided)]
        return replace(self, left=[*self.left, *more])

    def why_left(self, name: str, *, has_snapshot: bool) -> str:
        """Return why the updater of an application is not started; empty if it is."""
        decided = next((item.why for item in self.left if item.name == name), "")
        if decided in ("current", "only_packages"):
            return decided
        if any(matches(name, pattern) for pattern in self.held):
            return "exception"
        if decided:
            return decided
        if self.others and name not in self.allowed:
            return self.others
        if not has_snapshot and name not in self.accepted:
            return "no_snapshot"
        return ""


def is_same_version(one: str, other: str) -> bool:
    """Return whether two versions of an application are the same; a tag has a ``v`` that a version file lacks."""
    one, other = one.lower().removeprefix("v"), other.lower().removeprefix("v")
    return one in (other, _BUILD.sub("", other)) or other == _BUILD.sub("", one)


def as_package(name: str) -> str:
    """Return the name that an application has among packages."""
    return PREFIX + name


def is_application(name: str) -> bool:
    """Return whether the name or pattern of a hold, an exclusion or a suspect is that of an application."""
    return name.startswith(PREFIX)


def spelled_out(name: str) -> str:
    """Return ``the application homepage`` for ``app:homepage``, and the name of a package as it is."""
    return f"the application {name.removeprefix(PREFIX)}" if is_application(name) else name


def matches(name: str, pattern: str) -> bool:
    """Return whether a pattern such as ``app:homepage`` or ``app:*`` names an application."""
    return is_application(pattern) and fnmatchcase(name, pattern.removeprefix(PREFIX).lower())
