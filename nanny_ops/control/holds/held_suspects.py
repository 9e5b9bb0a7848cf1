"""The suspects that some target is offered or is still broken by, as the list of holds shows them."""

import uuid
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime

from nanny_ops.control.applications.status import Guest
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import held_versions, searches
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.fleet import selection
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.holds import pinning
from nanny_ops.control.holds.suspects import Suspects
from nanny_ops.control.update_status.store.offered_store import Version
from nanny_ops.protocol.image_name import as_package


@dataclass(frozen=True)
class HeldSuspect:
    """A version that is held back; ``broken`` are the histories of the targets that it is suspected of breaking."""

    team_id: str
    package: str
    version: str
    broken: list[FailureHistory]
    targets: dict[TargetId, Candidate] = field(default_factory=dict)
    #: Those of them that are broken, and on which the version is not pending.
    not_pending: set[TargetId] = field(default_factory=set)
    #: Those of them whose own apt leaves it too.
    pinned: set[TargetId] = field(default_factory=set)
    #: The target on which an admin has undone the version. Each such target has a hold of its own.
    undone_on: TargetId | None = None
    #: When each guest tries an application again whose new releases cannot be looked up.
    retries: list[datetime] = field(default_factory=list)
    #: Whether the other targets leave it for one run only.
    is_held_once: bool = False
    #: The other suspects of its source package.
    siblings: list[Version] = field(default_factory=list)
    #: The running search that has downgraded it, if that is the only reason for the hold.
    search_id: str = ""

    @property
    def id(self) -> str:
        """Return an id like that of a user's hold; nothing is stored under it, so it follows from the version."""
        name = " ".join([self.team_id, self.package, self.version, *(self.undone_on or ())])
        return f"exception-{uuid.uuid5(uuid.NAMESPACE_OID, name)}"

    @property
    def charge(self) -> str:
        """Return the predicate of a sentence on what it has broken."""
        if self.search_id:
            return f"is temporarily downgraded on {self.broken[0].name} by a running search for the faulty update"
        limit = " (other guests and hosts skip the update for one run only)" if self.is_held_once else ""
        return held_versions.charge((self.package, self.version), self.broken, self.siblings) + limit


def held_suspects_of_teams(tx: Tx, teams: Collection[str]) -> list[HeldSuspect]:
    """Return the versions that a patch would install if they were no suspects, by name."""
    found = [item for team_id in teams for item in _of_team(tx, team_id)]
    return sorted(found, key=lambda item: (item.package, item.version, item.team_id))


def _of_team(tx: Tx, team_id: str) -> list[HeldSuspect]:
    return tx.found(("held suspects", team_id), lambda: _find(tx, team_id))


def _find(tx: Tx, team_id: str) -> list[HeldSuspect]:
    suspects = Suspects.of_team(tx, team_id)
    if not suspects.versions:
        return []
    found: dict[tuple[Version, TargetId | None], HeldSuspect] = {}
    for target in selection.all_candidates(tx, team_id):
        if target.guest is not None and (target.guest.gone_at is not None or target.guest.template):
            continue
        pending = _pending(tx, suspects, target.place)
        own, versions = suspects.of(target.place), list(pending)
        if own.damage:  # it may still have these installed, and does not get them again after a rollback
            versions += [version for version in suspects.own_held(target.place) if version not in versions]
        for version in [*versions, *suspects.of_broken(target.place)]:
            held = HeldSuspect(
                team_id, *version, suspects.versions[version], is_held_once=version in suspects.held_once
            )
            if version in own.undone:
                held = replace(held, broken=[own], undone_on=target.place)
            held = found.setdefault((version, held.undone_on), held)
            if version in versions:
                held.targets[target.place] = target
                if version not in pending:
                    held.not_pending.add(target.place)
                if retry_at := suspects.retry_at(target.place, version):
                    held.retries.append(retry_at)
    statuses = patch_status_store.get_many(tx, [team_id], {place for held in found.values() for place in held.targets})
    return [
        replace(
            held,
            pinned=_pinned_on(held, statuses),
            siblings=suspects.siblings(version),
            search_id=_search_of(tx, suspects, held),
        )
        for (version, _), held in found.items()
    ]


def _search_of(tx: Tx, suspects: Suspects, held: HeldSuspect) -> str:
    version = held.package, held.version
    if not all(version in one.undone for one in held.broken):
        return ""
    running = searches.in_progress(tx, held.team_id).items()
    return next(
        (one.id for place, one in running if version in one.versions and held.broken == [suspects.of(place)]), ""
    )


def _pinned_on(held: HeldSuspect, statuses: Mapping[TargetId, PatchStatus]) -> set[TargetId]:
    return {place for place in held.targets if pinning.are_pinned(statuses.get(place), [(held.package, held.version)])}


def _pending(tx: Tx, suspects: Suspects, place: TargetId) -> list[Version]:
    versions = [*suspects.packages(place), *suspects.applications(place)]
    if images := suspects.images(place):
        versions += _offered_images(tx, place, images)
    return versions


def _offered_images(tx: Tx, place: TargetId, suspects: Collection[Version]) -> Iterator[Version]:
    """Yield the suspect digests that a guest's images would get; where the newest is unknown, it may be any."""
    guest = Guest.of(tx, patch_status_store.find(tx, *place))
    for _, service, image in guest.services():
        offered = guest.repository(service).aliases(image.newest)
        for name, digest in suspects:
            if image.may_have_update and name == as_package(image.image) and (not image.newest or digest in offered):
                yield name, digest
