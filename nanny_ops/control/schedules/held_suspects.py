"""The suspect versions that the next runs of schedules will leave, and on which targets."""

import uuid
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field

from nanny_ops.control.applications.status import Guest
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import selection
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.patching.estimate import Place
from nanny_ops.control.patching.failure import held_applications
from nanny_ops.control.patching.failure.failure_history import FailureHistory
from nanny_ops.control.patching.failure.held_versions import HeldBack
from nanny_ops.control.patching.package_pattern import first_match
from nanny_ops.control.patching.store import package_store
from nanny_ops.control.patching.store.offered_store import Version
from nanny_ops.control.schedules.conflict import Targets
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.protocol.image_name import as_package, is_image
from nanny_ops.protocol.patch import PatchTerms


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


def of_teams(tx: Tx, teams: Collection[str]) -> list[HeldSuspect]:
    """Return the versions that a schedule would install but for a failure, by name; paused schedules count too."""
    found = [item for team_id in teams for item in _of_team(tx, team_id)]
    return sorted(found, key=lambda item: (item.package, item.version, item.team_id))


def _of_team(tx: Tx, team_id: str) -> list[HeldSuspect]:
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
            if not first_match(version[0], terms.exclude):
                held = found.setdefault(version, HeldSuspect(team_id, *version, held_back.suspects[version]))
                held.targets[target.place] = target
                held.schedules.add(schedule)
    return list(found.values())


def _scheduled(tx: Tx, team_id: str) -> Iterator[tuple[str, PatchTerms, Candidate]]:
    """Yield the name, the terms and each target of the schedules that hold suspects back and have not finished."""
    candidates = Targets(selection.all_candidates(tx, team_id))
    for schedule in schedule_store.filter_by(tx, team_id=team_id):
        terms = schedule.definition
        if terms.continues and schedule.start_at:
            yield from ((schedule.name, terms.policy, target) for target in candidates.of(terms))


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
