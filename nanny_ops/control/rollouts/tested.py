"""Tested versions: what the canaries of one release and architecture have installed, and what follows for the others.

All packages of a canary count, not only those that it has just upgraded: a later target may be further behind.

A canary speaks only for a target that is offered the same versions. Repositories and pins are not compared, since
mirrors and caches give one repository many addresses. The versions tell it, and the time when each was first seen.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import NamedTuple

from nanny_ops.control.advisories.version import Scheme, is_older
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.installed import Installed
from nanny_ops.control.fleet.store import package_set_store
from nanny_ops.control.rollouts.store.tested_store import Proof
from nanny_ops.patch_scripts.distribution import script_for
from nanny_ops.protocol.installed import InstalledPackage

#: Parts of a version of os-release that name the release, by script; an update changes the further ones.
RELEASE_PARTS = {"apk": 2, "dnf": 1, "yum": 1}
#: How versions compare, by script; the other scripts are those of rpm, or take no limit.
SCHEMES: dict[str, Scheme] = {"apt": "deb", "apk": "apk"}


def platform_of(found: Installed | None) -> str:
    """Return a target's release and architecture, as ``debian 12 amd64``; empty if they are unknown."""
    if found is None:
        return ""
    system, _, version = found.system.partition(" ")
    release = ".".join(version.split(".")[: RELEASE_PARTS.get(script_for([system])[0])])
    return " ".join(filter(None, (system, release, found.architecture)))


def packages_of(tx: Tx, set_id: str) -> tuple[InstalledPackage, ...]:
    """Return the packages of a set."""
    found = package_set_store.get(tx, set_id)
    return found.packages if found else ()


class Offer(NamedTuple):
    """The version that a target's package manager has just chosen, and when a check of the team first saw it."""

    installed: str
    version: str
    first_seen_at: datetime


class _Sample(NamedTuple):
    """A package on a patched target."""

    version: str
    #: The version that it was offered when its patch was ordered; empty if a pin kept a newer one away.
    newest: str
    ordered_at: datetime


@dataclass
class Tested:
    """The tested versions of one platform."""

    scheme: Scheme
    #: By name, then by origin and module stream: the nginx of another vendor is another package.
    samples: dict[str, dict[tuple[str, str], list[_Sample]]] = field(default_factory=dict)
    #: Packages that came with an upgrade.
    added: set[str] = field(default_factory=set)

    def learn(self, packages: Iterable[InstalledPackage], proof: Proof) -> None:
        """Add packages; those of a later ring count only where no target before spoke for them."""
        held, own, deferred = set(proof.held), set(proof.own or ()), proof.deferred or {}

        def counts(package: InstalledPackage) -> bool:
            if package.name in own:
                return True
            return package.name not in held and (proof.is_canary or not self.has(package))

        for package in list(filter(counts, packages)):
            newest = "" if package.name in held else deferred.get(package.name, package.version)
            samples = self.samples.setdefault(package.name, {}).setdefault((package.origin, package.module), [])
            samples.append(_Sample(package.version, newest, proof.ordered_at))

    def has(self, package: InstalledPackage) -> bool:
        """Return whether some version of a package is tested."""
        return bool(self._of(package))

    def agrees_with(self, packages: Iterable[InstalledPackage], pending: Mapping[str, str]) -> bool:
        """Return whether a target has, or was last offered, a version of the canaries for each package of theirs."""
        shared = [package for package in packages if self.has(package)]
        agreeing = {item.name for item in shared if self._was_offered(item, pending.get(item.name, item.version))}
        return all(package.name in agreeing for package in shared)

    def speaks_for(self, package: InstalledPackage, offer: Offer) -> bool:
        """Return whether a canary was offered the same version, or that may have replaced the canary's since."""
        return self._was_offered(package, offer.version) or any(
            sample.newest
            and sample.ordered_at < offer.first_seen_at
            and self._is_between(offer.installed, sample.newest, offer.version)
            for sample in self._of(package)
        )

    def upgrades(self, package: InstalledPackage, offer: Offer | None) -> set[str]:
        """Return the tested versions that are newer than the installed one, and not newer than the offered one."""
        others = {sample.version for sample in self._of(package)} - {package.version}
        highest = offer.version if offer else ""
        return {version for version in others if self._is_between(package.version, version, highest)}

    def _of(self, package: InstalledPackage) -> list[_Sample]:
        of_name = self.samples.get(package.name, {})
        if package.origin:
            return of_name.get((package.origin, package.module), [])
        return [sample for samples in of_name.values() for sample in samples]

    def _was_offered(self, package: InstalledPackage, version: str) -> bool:
        return any(version in (sample.version, sample.newest) for sample in self._of(package))

    def _is_between(self, lowest: str, version: str, highest: str) -> bool:
        """Return whether a version is within two bounds; one that is empty or cannot be read is no bound."""
        return not (is_older(self.scheme, version, lowest) or is_older(self.scheme, highest, version))


def narrowed(tx: Tx, proof: Proof, tested: Tested | None, now: datetime) -> Proof:
    """Return the proof of a later ring's target with only the packages that it adds, since each step reads them all."""
    whole = package_set_store.get(tx, proof.set_id)
    if whole is None or tested is None:
        return proof
    own = set(proof.own or ())
    added = [package for package in whole.packages if package.name in own or not tested.has(package)]
    set_id = package_set_store.put(tx, whole.system, whole.release, whole.architecture, whole.manager, added, now)
    return proof._replace(set_id=set_id)


def combine(tx: Tx, proofs: Sequence[Proof]) -> dict[str, Tested]:
    """Return the tested versions by platform; the proofs of canaries come first."""
    found: dict[str, Tested] = {}
    seen = set()
    sets = package_set_store.packages_of(tx, {proof.set_id for proof in proofs})
    for proof in (proof for proof in proofs if proof.set_id):  # the others have only images
        if proof.platform not in found:
            found[proof.platform] = Tested(SCHEMES.get(script_for(proof.platform.split()[:1])[0], "rpm"))
        tested = found[proof.platform]
        tested.added.update(proof.added)
        if (key := repr((proof.set_id, proof.held, proof.deferred, proof.own))) not in seen:
            seen.add(key)
            tested.learn(sets.get(proof.set_id, ()), proof)
    return found
