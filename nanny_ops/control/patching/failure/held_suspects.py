"""The suspect versions that schedules hold, and on which targets: `hold list` shows them, and every patch leaves them.

Without such a schedule nothing is held, so that the next patch tries again after the admin has mended the cause.
"""

import uuid
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field, replace

from nanny_ops.control.applications.status import Guest
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import selection
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.patching.estimate import Place
from nanny_ops.control.patching.failure import held_applications, held_versions
from nanny_ops.control.patching.failure.failure_history import FailureHistory
from nanny_ops.control.patching.failure.held_versions import HeldBack
from nanny_ops.control.patching.package_pattern import first_match
from nanny_ops.control.patching.store import holding_schedule_store, package_store
from nanny_ops.control.patching.store.offered_store import Version
from nanny_ops.protocol.image_name import as_package, is_image
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.patch_batch import Select


@dataclass(frozen=True)
class HeldSuspect:
    """A version that is held back; ``broken`` are the histories of the targets that it is suspected of breaking."""

    team_id: str
    package: str
    version: str
    broken: list[FailureHistory]
    targets: dict[Place, Candidate] = field(default_factory=dict)
    schedules: set[str] = field(default_factory=set)

    @property
    def id(self) -> str:
        """Return an id like that of a user's hold; nothing is stored under it, so it follows from the version."""
        return f"exception-{uuid.uuid5(uuid.NAMESPACE_OID, f'{self.team_id} {self.package} {self.version}')}"

    @property
    def charge(self) -> str:
        """Return the predicate of a sentence on what it has broken."""
        return held_versions.charge((self.package, self.version), self.broken)


def of_teams(tx: Tx, teams: Collection[str]) -> list[HeldSuspect]:
    """Return the versions that a schedule would install but for a failure, by name; paused schedules count too."""
    found = [item for team_id in teams for item in _of_team(tx, team_id)]
    return sorted(found, key=lambda item: (item.package, item.version, item.team_id))


def of_target(tx: Tx, team_id: str, place: Place, included: Collection[str]) -> list[HeldSuspect]:
    """Return the versions that a patch of a target leaves; ``included`` are the patterns of those that it may have."""
    return [item for item in _of_team(tx, team_id) if place in item.targets and not first_match(item.package, included)]


def _of_team(tx: Tx, team_id: str) -> list[HeldSuspect]:
    return tx.found(("held suspects", team_id), lambda: _find(tx, team_id))


def _find(tx: Tx, team_id: str) -> list[HeldSuspect]:
    held_back = HeldBack(tx, team_id)
    if not held_back.suspects:
        return []
    pending = package_store.pending_named(tx, team_id, {name for name, _ in held_back.suspects})
    images = [version for version in held_back.suspects if is_image(version[0])]
    found: dict[Version, HeldSuspect] = {}
    for schedule, terms, target in _scheduled(tx, team_id):
        offered = [(row.name, row.candidate) for row in pending.get(target.place, ()) if _selects(terms, row)]
        if terms.update_images and held_back.on(target.place, images):
            offered += _offered_images(tx, target.place, images)
        versions = list(held_back.on(target.place, offered))
        if terms.run_updaters:
            versions += held_applications.of(held_back, patch_status_store.find(tx, *target.place))
        for version in versions:
            if not first_match(version[0], [*terms.exclude, *terms.include_held]):
                held = found.setdefault(version, HeldSuspect(team_id, *version, held_back.suspects[version]))
                held.targets[target.place] = target
                held.schedules.add(schedule)
    return list(found.values())


def _scheduled(tx: Tx, team_id: str) -> Iterator[tuple[str, PatchTerms, Candidate]]:
    """Yield the name, the terms and each target of the schedules that hold suspects back.

    Their exclusions do not count: to exclude a guest after its rollback must not release its suspect.
    """
    schedules = holding_schedule_store.of_team(tx, team_id)
    candidates = selection.all_candidates(tx, team_id) if schedules else []
    for name, terms in schedules:
        for target in selection.matching(candidates, replace(terms.select, updates=""), Select()):
            yield name, terms.policy, target


def _selects(terms: PatchTerms, row: package_store.Package) -> bool:
    if terms.security_only and not row.security:
        return False
    return not terms.only or first_match(row.name, terms.only) is not None


def _offered_images(tx: Tx, place: Place, suspects: Collection[Version]) -> Iterator[Version]:
    """Yield the suspect digests that a guest's images would get; where the newest is unknown, it may be any."""
    guest = Guest.of(tx, patch_status_store.find(tx, *place))
    for _, service, image in guest.services():
        offered = guest.repository(service).aliases(image.newest)
        for name, digest in suspects:
            if image.may_have_update and name == as_package(image.image) and (not image.newest or digest in offered):
                yield name, digest
