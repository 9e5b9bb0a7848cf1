"""Sort the versions of a failed patch by how likely each is to have broken the target.

Packages with the same version count as one *source*, such as ``systemd`` and ``libsystemd0``. They need each other, so
they are kept together.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from nanny_ops.control.failures.boot_suspects import BOOT
from nanny_ops.control.update_status.package import GONE
from nanny_ops.control.update_status.package_pattern import bare_name
from nanny_ops.control.update_status.store.offered_store import Version
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import INSTALLATION, Suspect
from nanny_ops.protocol.updater import UPDATER

#: Why a version is suspected if the node does not name it: no other target runs it, or it runs well elsewhere.
UNTESTED = "untested"
ELSEWHERE = "elsewhere"
#: The values of ``Suspect.why`` that tie a package to the failure itself, and not just to the failing service.
_STRONG = frozenset({INSTALLATION, BOOT, UPDATER, "named", "unit", "logged", "configuration", "network", "port"})
_UNRELATED = frozenset({"neighbour", UNTESTED, ELSEWHERE})


@dataclass(frozen=True)
class SuspectRanking:
    """The versions of a patch, the likeliest first."""

    versions: list[Version]
    #: How many of them share the first place.
    count: int
    #: Why those are suspected: a value of ``Suspect.why``, or UNTESTED or ELSEWHERE.
    why: str
    #: How many of those are no security fixes; they come first.
    ordinary: int
    #: The versions that the failing services are known to use, the closest first.
    used: Sequence[Version] = ()

    @property
    def likeliest(self) -> list[Version]:
        """Return the versions that share the first place."""
        return self.versions[: self.count]

    @property
    def is_guess(self) -> bool:
        """Return whether the evidence is weak, or points at several sources."""
        if self.why == INSTALLATION:
            return False  # dpkg has failed for each of them, however many they are
        if self.why not in _STRONG:
            return True
        sources = {version for _, version in self.likeliest}
        return len(sources) > 1

    @property
    def candidates(self) -> list[Version]:
        """Return the suspects if the evidence sets none of them apart, and otherwise nothing.

        A service's own package is worth the first try, but any other update that the service uses can break it too.
        """
        if self.why == "unit" and len({number for _, number in self.used}) > 1:
            return list(self.used)
        return list(self.used or self.versions) if self.is_guess else []

    @property
    def first_to_hold(self) -> list[Version]:
        """Return the versions that the next patch should leave out."""
        if self.why not in _STRONG and self.ordinary:
            # Weak evidence does not justify delaying a security fix while other updates are just as likely.
            return self.likeliest[: self.ordinary]
        return self.likeliest


def rank(changes: Sequence[PackageChange], named: Sequence[Suspect], proven: Collection[Version]) -> SuspectRanking:
    """Rank the packages that were ``named`` as suspects, then untested ones, then those ``proven`` on other targets.

    ``named`` begins with the likeliest. If it has nginx, and another guest runs the new curl, then the ranking of a
    patch of curl, nginx and vim is nginx, vim, curl.
    """
    installed = [change for change in changes if change.version and change.action not in GONE]
    if not installed:
        return SuspectRanking([], 0, "", 0)
    reasons = [*(suspect.why for suspect in named), UNTESTED, ELSEWHERE]
    boot_sources = _boot_sources(installed, named)

    def place(change: PackageChange) -> tuple[int, int]:
        why = _why(change, named, proven)
        if why == BOOT:
            # No log tells them apart, so each source has a place of its own, and only the first is held back.
            return reasons.index(why), boot_sources.index(change.version)
        return reasons.index(why), 0

    # By version before the name, so that halving the list seldom divides a source.
    installed.sort(key=lambda change: (place(change), bool(change.security), change.version, change.name))
    first_place = place(installed[0])
    likeliest = [change for change in installed if place(change) == first_place]
    return SuspectRanking(
        versions=[(change.name, change.version) for change in installed],
        count=len(likeliest),
        why=_why(installed[0], named, proven),
        ordinary=sum(not change.security for change in likeliest),
        used=[(one.name, one.version) for one in installed if _why(one, named, proven) not in _UNRELATED],
    )


def _why(change: PackageChange, named: Sequence[Suspect], proven: Collection[Version]) -> str:
    for suspect in named:
        if bare_name(suspect.name) == bare_name(change.name):
            return suspect.why
    if (change.name, change.version) in proven:
        return ELSEWHERE
    return UNTESTED


def _boot_sources(installed: Sequence[PackageChange], named: Sequence[Suspect]) -> list[str]:
    """Return the versions of the packages that are named for the reason BOOT, in the order of ``named``."""
    sources: list[str] = []
    for suspect in named:
        if suspect.why == BOOT:
            sources += [change.version for change in installed if bare_name(change.name) == bare_name(suspect.name)]
    return sources
