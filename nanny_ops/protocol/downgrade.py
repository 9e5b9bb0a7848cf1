"""Downgrades: the recent updates of a target, the order that takes some back, and the rule for which may go back.

Node and control plane ask the same functions. Only the node's answer counts, since it asks about its own record.
"""

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Annotated, Literal

from annotated_types import MaxLen

from nanny_ops.protocol.image_name import is_image, short
from nanny_ops.protocol.package_name import ARCHITECTURE
from nanny_ops.protocol.text import clock
from nanny_ops.protocol.text.plural import first_of
from nanny_ops.protocol.updater import is_application

Word = Annotated[str, MaxLen(64)]
Name = Annotated[str, MaxLen(255)]

#: For how long after its installation an update can be downgraded.
SAVED_FOR = timedelta(days=14)
#: Maximum number of updates of a target, and of packages in an update or an order.
MAX_UPDATES, MAX_PACKAGES = 1000, 1000
#: The ``action`` of a package that has gone back; its ``version`` is the older one.
ACTION = "downgrade"
#: The ``why`` of a left package and of a suspect, after a patch that has downgraded it by itself.
LEFT = "downgraded"
UNSUPPORTED = "unsupported"
#: Why the previous version of a package is not there, in words.
WHY_NOT_SAVED = {
    "no_room": "there was not enough disk space",
    "no_storage": "the guest's storage did not have enough space",
    "no_time": "that would have taken too long",
    "unfinished": "its installation was not finished",
    "unavailable": "no repository offers the previous version",
    "not_fetched": "the previous version could not be downloaded",
    UNSUPPORTED: "such a package is never downgraded",
    "failed": "it could not be repacked",
    "gone": "its saved file has been removed since",
}

RefusalCode = Literal[
    "kernel", "certificates", "image", "updater", "manager", "unknown", "expired", "not_saved", "vendor"
]

_KERNEL = re.compile(
    r"linux-(image|headers|modules|kbuild|generic|virtual|virt|lts)(-.*)?|(pve|proxmox)(-default)?-kernel.*"
    r"|kernel-(core|modules|default|uek)(-.*)?"
)
#: Why the packages of a package manager are never downgraded.
_WITHOUT_DOWNGRADES = {
    "pacman": "Packages of pacman are not downgraded, because Arch Linux supports no partial upgrade.",
    "yum": "Packages of yum are not downgraded.",
}
#: With these a vendor marks new code, also where dpkg expects a packager's revision, as in ``2.0.0-rc1``.
_NEW_CODE = "alpha|beta|build|bzr|cvs|git|hg|nightly|pre|rc|really|snapshot|svn|20[0-9]{6}"
#: What a rebuild appends to a version without a Debian revision, such as ``+deb12u1``; ``+git1`` is new upstream code.
_REBUILD = re.compile(rf"\+(?!{_NEW_CODE})[a-z]+[0-9][0-9u.]*$")
_ROLL_BACK = "Roll the guest back to its snapshot ('nanny-ops snapshot list'), or restore a backup."


@dataclass(frozen=True, kw_only=True)
class ReplacedPackage:
    """A package that a patch has updated from ``old_version`` to ``version``; an empty one means not installed.

    An image has a name such as ``image:nginx:latest``, and digests as its versions.
    """

    name: Name
    old_version: Name
    version: Name
    #: Whether the update is a security fix; null if its repository does not say.
    security: bool | None = None
    #: Whether both versions are the distribution's own, of one stable release and no backports. On a node, that
    #: includes the packages of Proxmox, except Ceph.
    from_distribution: bool = False
    #: A key of :data:`WHY_NOT_SAVED`; empty if the old version is saved.
    not_saved: Word = ""

    @property
    def is_upgrade(self) -> bool:
        """Return whether the patch has neither added nor removed it."""
        return bool(self.version and self.old_version)

    @property
    def is_vendor_release(self) -> bool:
        """Return whether the update may have migrated data, so that the old version cannot read it."""
        if is_image(self.name):
            return True
        if self.from_distribution or not self.is_upgrade:
            return False
        return upstream_version(self.old_version) != upstream_version(self.version)


@dataclass(frozen=True, kw_only=True)
class RecentUpdate:
    """The packages of one source, or of one replacement, that one patch has changed; they go back together."""

    source: Name
    packages: Annotated[list[ReplacedPackage], MaxLen(MAX_PACKAGES)] = field(default_factory=list)
    #: The order that has installed them, and when, by its node's clock (UTC in ISO 8601).
    patch_id: Annotated[str, MaxLen(128)] = ""
    installed_at: Word = ""
    #: The other recent updates, by source, without which this update cannot be installed; null if unknown.
    needs: Annotated[list[Name], MaxLen(MAX_UPDATES)] | None = None
    #: Packages that no recent update can change, and whose dependencies would make apt refuse its downgrade.
    blocked_by: Annotated[list[Name], MaxLen(MAX_PACKAGES)] = field(default_factory=list)
    #: A sentence on the sign that it has migrated data; empty if none was seen.
    migration: Annotated[str, MaxLen(4096)] = ""

    @property
    def is_vendor_release(self) -> bool:
        """Return whether its downgrade needs ``allow_vendor``, and in a guest a new snapshot or backup."""
        return bool(self.migration) or any(package.is_vendor_release for package in self.packages)

    @property
    def updated(self) -> list[ReplacedPackage]:
        """Return the packages whose new versions a downgrade holds: the upgraded ones, or else a successor."""
        return [one for one in self.packages if one.is_upgrade] or [one for one in self.packages if one.version]

    def expires_at(self) -> datetime | None:
        """Return until when it can be downgraded; None if its time cannot be read."""
        installed = clock.parse_reported(self.installed_at)
        return None if installed is None else installed + SAVED_FOR

    def is_recent(self, now: datetime) -> bool:
        """Return whether its 14 days still run."""
        end = self.expires_at()
        return end is not None and now < end

    def has(self, name: str) -> bool:
        """Return whether a name is that of its source or of one of its packages, with or without architecture."""
        if is_image(self.source):
            return name == self.source
        return name == self.source or any(name in (one.name, ARCHITECTURE.sub("", one.name)) for one in self.packages)


@dataclass(frozen=True, kw_only=True)
class Downgrade:
    """The updates that a patch order takes back. It names no version and no file: the node's record has those."""

    #: Names of sources or of their packages.
    packages: Annotated[list[Name], MaxLen(MAX_PACKAGES)]
    #: The patches that have installed them, so that a waiting order takes back no later update; empty means any.
    patch_ids: Annotated[list[Annotated[str, MaxLen(128)]], MaxLen(MAX_PACKAGES)] = field(default_factory=list)
    #: Also take back a vendor's release. In a guest, the job then demands a snapshot or backup that it has made itself.
    allow_vendor: bool = False
    #: The downgraded updates to install again from saved packages or images; ``packages`` may then be empty.
    restore: Annotated[list[Name], MaxLen(MAX_PACKAGES)] = field(default_factory=list)
    #: A step of a search is judged by the search's test, so it gets no health result and is never rolled back.
    is_search_step: bool = False
    #: The search that a step belongs to; its steps share one snapshot or backup.
    search_id: Annotated[str, MaxLen(128)] = ""
    #: A step of a search that began with a working guest. It installs only what it can downgrade again, and keeps the
    #: guest's state before it downgrades.
    is_unattended: bool = False
    #: Such a step reboots the guest if the failure has shown only after a reboot.
    reboots: bool = False

    @property
    def images(self) -> list[str]:
        """Return the names of images among ``packages`` and ``restore``."""
        return [name for name in (*self.packages, *self.restore) if is_image(name)]


@dataclass(frozen=True)
class Refusal:
    """Why an update cannot be downgraded, and what to do instead; both are sentences."""

    code: RefusalCode
    reason: str
    instead: str

    @property
    def text(self) -> str:
        """Return both."""
        return f"{self.reason} {self.instead}"


def upstream_version(version: str) -> str:
    """Return a version without what its packager has added; the epoch stays."""
    if "-" in version:
        upstream, _, revision = version.rpartition("-")
        return version if re.match(_NEW_CODE, revision.lower()) else upstream
    while _REBUILD.search(version):
        version = _REBUILD.sub("", version)
    return version


def named(updates: Iterable[RecentUpdate], names: Sequence[str]) -> list[RecentUpdate]:
    """Return the updates that these names of sources or packages stand for."""
    return [update for update in updates if any(update.has(name) for name in names)]


def old_versions(updates: Iterable[RecentUpdate]) -> str:
    """Return the versions that updates go back to, such as ``nginx 1.22.1-9, openssl 3.0.15-1``."""
    return first_of([f"{one.source} {short(one.packages[0].old_version)}" for one in updates if one.packages], 10)


def refusal(
    name: str,
    updates: Iterable[RecentUpdate],
    now: datetime,
    *,
    allow_vendor: bool = False,
    manager: str = "apt",
    is_host: bool = False,
) -> Refusal | None:
    """Return why a source or package cannot be downgraded among a target's recent updates; None if it can."""
    found = named(updates, [name])
    for member in (name, *(package.name for update in found for package in update.packages)):
        if never := refusal_by_name(member):
            return never
    if is_image(name) and not found:
        reason = f"No container has a version of {name} that a patch of the last {SAVED_FOR.days} days has recorded."
        return Refusal("image", reason, _by_hand(name, is_host=is_host))
    if not is_image(name) and (unsupported := refusal_of_manager(manager)):
        return unsupported
    if not found:
        reason = (
            f"No patch of the last {SAVED_FOR.days} days installed the current version of {name} and saved the "
            "previous version."
        )
        return Refusal("unknown", reason, _by_hand(name, is_host=is_host))
    refusals = (_of_update(update, now, allow_vendor=allow_vendor, is_host=is_host) for update in found)
    return next(filter(None, refusals), None)


@dataclass(frozen=True, kw_only=True)
class Unattended:
    """The updates of a harmful patch that may be downgraded without an admin, in two rounds."""

    suspects: list[RecentUpdate]
    others: list[RecentUpdate]
    #: Those that could be downgraded by themselves; some must stay only because an irreversible update needs them.
    reversible: list[RecentUpdate]
    #: Why the likeliest suspect is not among them; empty if it is.
    refusal: str
    #: The sign of a migration of the first suspect that has one, and whether it forbids all downgrades.
    migration: str
    has_migrated: bool


def unattended(suspects: Sequence[str], updates: Sequence[RecentUpdate], now: datetime) -> Unattended:
    """Divide the updates of a harmful patch; ``suspects`` are packages, the likeliest first.

    An update goes back together with all that need it. If the likeliest suspect has to stay, a rollback probably
    follows, so the rest get only one round; they get none if that suspect was seen to convert data.
    """
    by_source = {one.source: one for one in updates}
    likely = list(dict.fromkeys(one.source for name in suspects for one in named(updates, [name])))
    if not suspects and len(updates) == 1:
        suspects = likely = list(by_source)
    stays = {one.source for one in updates if one.blocked_by or refusal(one.source, [one], now)}
    reversible = [one for one in updates if one.source not in stays]
    while needed := {name for source in stays for name in by_source[source].needs or () if name in by_source} - stays:
        stays |= needed
    lead = next(iter(named(updates, suspects[:1])), None)
    is_refused = bool(suspects) and (lead is None or lead.source in stays)
    first = [] if is_refused else [source for source in likely if source not in stays]
    while needing := [one.source for one in updates if one.source not in first and {*first} & {*(one.needs or ())}]:
        first += needing
    rest = [source for source in dict.fromkeys([*likely, *by_source]) if source not in stays and source not in first]
    signs = (_sign_of_migration(by_source[source]) for source in likely or by_source)
    sign = next(filter(None, signs), "")
    return Unattended(
        suspects=[by_source[source] for source in first],
        others=[by_source[source] for source in rest],
        reversible=reversible,
        refusal=_why_it_stays(suspects[0], updates, now) if is_refused and updates else "",
        migration=sign,
        has_migrated=bool(lead and lead.migration) or (bool(sign) and not first and not rest),
    )


def _sign_of_migration(update: RecentUpdate) -> str:
    if update.migration or not update.is_vendor_release:
        return update.migration
    return f"The update of {update.source} is a vendor's release."


def _why_it_stays(name: str, updates: Sequence[RecentUpdate], now: datetime) -> str:
    found = refusal(name, updates, now)
    if is_image(name):
        why = "An image may have migrated data, so it is only downgraded on request."
    elif found is None:
        why = "Other installed packages need its update."
    else:
        why = "It is not saved." if found.code == "unknown" else found.reason
    return f"{name} was not downgraded. {why}"


def refusal_of_manager(manager: str) -> Refusal | None:
    """Return why no package of a package manager is downgraded; None if that depends on the package."""
    return Refusal("manager", why, _ROLL_BACK) if (why := _WITHOUT_DOWNGRADES.get(manager)) else None


def refusal_by_name(name: str) -> Refusal | None:
    """Return why a package or application is never downgraded; None if that depends on its update."""
    if is_application(name):
        return Refusal("updater", "An application that its own updater installed cannot be downgraded.", _ROLL_BACK)
    if name == "linux" or _KERNEL.fullmatch(name.partition(":")[0]):
        instead = "For a node, run 'nanny-ops patch downgrade NODE kernel'. Otherwise use the boot menu."
        return Refusal("kernel", "A kernel package is not downgraded: the newer kernel would still boot.", instead)
    if name == "ca-certificates":
        reason = "ca-certificates is not downgraded, since the system would then trust fewer CAs than either version."
        instead = "Put the missing CA into /usr/local/share/ca-certificates, and run 'update-ca-certificates'."
        return Refusal("certificates", reason, instead)
    return None


def _of_update(update: RecentUpdate, now: datetime, *, allow_vendor: bool, is_host: bool) -> Refusal | None:
    if not update.is_recent(now):
        reason = f"The update of {update.source} is older than {SAVED_FOR.days} days."
        return Refusal("expired", reason, _by_hand(update.source, is_host=is_host))
    for package in update.packages:
        if package.not_saved:
            why = WHY_NOT_SAVED.get(package.not_saved, package.not_saved)
            reason = f"{package.name} {package.old_version} is not saved: {why}."
            return Refusal("not_saved", reason, _by_hand(package.name, is_host=is_host))
    for package in update.packages:
        if package.is_vendor_release and not allow_vendor:
            new, old = short(package.version), short(package.old_version)
            reason = f"{package.name} {new} counts as a vendor's release, and may have migrated its data."
            instead = f"If the vendor supports a downgrade to {old}, add --allow-vendor (allow_vendor)."
            return Refusal("vendor", reason, instead)
    if update.migration and not allow_vendor:
        reason = f"The update of {update.source} may have migrated its data. {update.migration}"
        return Refusal(
            "vendor", reason, "If the previous version can read that data, add --allow-vendor (allow_vendor)."
        )
    return None


def _by_hand(name: str, *, is_host: bool) -> str:
    rollback = "" if is_host else ", or roll back to a snapshot or backup"
    if is_image(name):
        return f"Name an older tag in its Compose file{rollback}."
    return f"Install an older version of {name} if a repository still has one{rollback}."
