"""The suspects of a team, and which of them each target leaves. ``skips.py`` adds the holds of users.

A target leaves its own suspects, and the versions that an admin has undone on it. The other targets leave a version
that is accused, in doubt on two targets, or undone on two, unless some target runs it well. A doubt and an undo do not
add up, since each covers a whole patch, and most patches share a library. A newer version is never held back.
That depends on no schedule, and goes on after the guest on which a suspect was found is destroyed.
A version that dpkg has refused without harm is not accused, and the others leave it only when that is widespread.

The cause of a regression is left even if some target runs it well, since that may not use what fails.

Without proof, another target leaves a security fix or a guess for one run only. Proof is a rollback or a
downgrade that has ended the symptom.
"""

from collections import Counter
from collections.abc import Collection, Iterable
from datetime import datetime
from functools import cached_property
from itertools import chain

from nanny_ops.control.advisories.version import is_older
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import failure_history, held_versions
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.failures.interface import source_names
from nanny_ops.control.fleet.installed import CHECK_DUE
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.patch_records.updater import RETRY_AFTER, UNKNOWN_VERSION, is_retry_due, offered
from nanny_ops.control.update_status.package_pattern import bare_name, first_match
from nanny_ops.control.update_status.store import package_store
from nanny_ops.control.update_status.store.offered_store import Version
from nanny_ops.control.updaters import status as application_status
from nanny_ops.protocol.image_name import is_image
from nanny_ops.protocol.package_name import is_for_package_manager
from nanny_ops.protocol.text.clock import EPOCH
from nanny_ops.protocol.updater import as_package, is_application

#: A version that has broken so many targets is held on all, even though some target runs it well.
WIDESPREAD = 3
#: Built once, since the overview asks for that of each guest several times.
_NO_HISTORY = FailureHistory()


class Suspects:
    """The failure histories of a team, and what follows from them for each target."""

    def __init__(self, tx: Tx, team_id: str, included: Collection[str]) -> None:
        """Read them; that is one query for a team without any."""
        self._tx = tx
        self._team_id = team_id
        self._included = included
        self._source_names: dict[TargetId, dict[str, str]] = {}
        self.histories = failure_history.of_team(tx, team_id)
        #: Each suspect, with the histories of the targets that speak against it.
        self.versions: dict[Version, list[FailureHistory]] = {}
        for history in self.histories.values():
            for version in history.suspects:
                self.versions.setdefault(version, []).append(history)
        shared = {version for version, found in self.versions.items() if _counts_for_all(version, found)}
        rare = {one for one in shared if sum(one in own.versions.blamed for own in self.versions[one]) < WIDESPREAD}
        self._shared = shared - failure_history.proven(tx, team_id, rare) if rare else shared
        #: The suspects that all leave only for a regression.
        self.regressed: set[Version] = set()
        proven = {
            version
            for version in self._shared
            if _counts_for_all(version, [own for own in self.versions[version] if own.has_proof(version)])
        }
        for history in self.histories.values():
            held = {version for one in history.regressions for version in one.held}
            for version in held.difference(history.suspects):
                self.versions.setdefault(version, []).append(history)
            self.regressed |= held - self._shared
            proven.update(version for one in history.regressions if one.confirmed for version in one.held)
        self._shared |= self.regressed
        #: The suspects that keep no security fix from another target for more than one run.
        self.unproven = self._shared - proven
        #: When a version has last become a suspect for all; an older check may not know that version.
        self.since = max(map(self._found_at, self._shared), default=EPOCH)

    @classmethod
    def of_team(cls, tx: Tx, team_id: str, included: Collection[str] = ()) -> "Suspects":
        """Return the suspects of a team; the patterns ``included`` are held back nowhere."""
        return tx.found(("suspects", team_id, *included), lambda: cls(tx, team_id, included))

    @cached_property
    def held_once(self) -> set[Version]:
        """Return the unproven suspects that are left for one run only, even where no security fix needs them."""
        return {version for version in self.unproven if not self._is_likely_and_ordinary(version)}

    @cached_property
    def fixes(self) -> set[Version]:
        """Return the versions of the suspects' packages that are pending as a security fix on any target."""
        return {(row.name, row.candidate) for rows in self._pending.values() for row in rows if row.security}

    def of(self, place: TargetId) -> FailureHistory:
        """Return the failure history of a target; an empty one if it has none."""
        return self.histories.get(place, _NO_HISTORY)

    def on(self, place: TargetId, versions: Iterable[Version]) -> list[Version]:
        """Return those of the versions that a target leaves."""
        own = self.of(place)
        # Only their installation can clear the unsuspected updates of its own failed patch.
        held = self._shared - {one for one in own.versions.untested if one not in self._accused}
        held -= {version for version in self.regressed if own.regressions_by(version)}  # its admin decides
        held -= {version for version in self.unproven if version[0] in own.delayed}
        held.update(own.held, own.versions.in_state("accepted"))
        held.difference_update(own.versions.in_state("allowed"))
        held -= {version for version in held & self._inseparable if self._may_be_fixed(place, version)}
        return [version for version in versions if version in held and not first_match(version[0], self._included)]

    def charge(self, place: TargetId, version: Version, *, is_stored: bool = False) -> str:
        """Return the predicate of a sentence on why a target leaves a version."""
        own = self.of(place)
        broken = [own] if version in own.held else self.versions[version]
        limit = " (held for one run only)" if version in self.held_once and version not in own.held else ""
        return held_versions.charge(version, broken, self.siblings(version), is_stored=is_stored) + limit

    def siblings(self, version: Version) -> list[Version]:
        """Return the other suspects of the same source package and version; they are held together."""
        source = next((source for source in self._sources if version in source), ())
        return sorted(one for one in source if one != version)

    def holds_proven_cause(self, place: TargetId) -> bool:
        """Return whether a target has blamed a version for each of its failures, and its next patch skips them all."""
        table = self.of(place).versions
        if table.undecided or table.untested or table.refused or not table.blamed:
            return False
        held = {*self.packages(place), *self.applications(place), *self.images(place)}
        return held.issuperset(table.blamed)

    def retry_at(self, place: TargetId, version: Version) -> datetime | None:
        """Return when a guest runs the updater of a held application again; None if it waits for a newer release."""
        own = self.of(place)
        if not is_application(version[0]) or version in own.undone:
            return None
        return None if version in offered(patch_status_store.find(self._tx, *place)) else own.broken_at + RETRY_AFTER

    def of_broken(self, place: TargetId) -> list[Version]:
        """Return the versions that all targets leave for one that is still broken."""
        own = self.of(place)
        return [version for version in own.accused if version in self._shared] if own.damage else []

    def own_held(self, place: TargetId) -> list[Version]:
        """Return the versions that a target leaves after its own failures, unless a newer one has replaced them."""
        held = self.of(place).held
        newest = dict(reversed(held)) | {row.name: row.candidate for row in self._pending.get(place, ())}
        return self.on(place, [(name, number) for name, number in dict.fromkeys(held) if number == newest[name]])

    def packages(self, place: TargetId) -> list[Version]:
        """Return the pending updates of packages that a target leaves."""
        return self.on(place, sorted({(row.name, row.candidate) for row in self._pending.get(place, ())}))

    def pending_names(self, place: TargetId) -> set[str]:
        """Return the packages of suspects of which any update is pending on a target."""
        return {row.name for row in self._pending.get(place, ())} if self.versions else set()

    def unchecked(self, place: TargetId, found_after: datetime) -> list[Version]:
        """Return the suspects that may be pending on a target, although its last check has not listed their packages.

        These are its own ones after a rollback or a restore, and those of other targets that are new or whose target is
        still broken.
        """
        own = self.of(place)
        if self.since <= found_after and not own.held and not self._of_all_broken:
            return []
        status = patch_status_store.find(self._tx, *place)
        looked_at = (status and status.looked_at) or EPOCH
        unseen = [one for one in sorted(self._shared.difference(own.suspects)) if self._found_at(one) > looked_at]
        found = [one for one in unseen if self._found_at(one) > found_after or one in self._of_all_broken]
        if status is not None and (status.tried_at is None or status.body.get(CHECK_DUE)):
            found += own.held
        listed = {row.name for row in self._pending.get(place, ())}
        return self.on(place, [one for one in found if is_for_package_manager(one[0]) and one[0] not in listed])

    def images(self, place: TargetId) -> list[Version]:
        """Return the digests that a target leaves, whether or not it has such an image."""
        return self.on(place, sorted(version for version in self.versions if is_image(version[0])))

    def applications(self, place: TargetId) -> list[Version]:
        """Return the suspects that the updaters of a guest would install, or may.

        An updater cannot be told a version. So it is not started while the newest release is a suspect. While the
        newest is unknown, it may be the suspect still, and only the guest that was broken goes without it.
        """
        if not any(is_application(name) for name, _ in self.versions):
            return []
        history, status = self.of(place), patch_status_store.find(self._tx, *place)
        own = self.on(place, history.undone if is_retry_due(status, history.broken_at) else history.held)
        found: list[Version] = []
        for item in application_status.of(status):
            name = as_package(item.updater.name)
            if item.status.state == "pending":
                found += self.on(place, [(name, item.status.newest)])
                found += [version for version in own if version == (name, UNKNOWN_VERSION)]
            elif item.has_work:
                found += [version for version in own if version[0] == name]
        return found

    @cached_property
    def _sources(self) -> list[set[Version]]:
        numbers = Counter(number for _, number in self.versions)
        sources: dict[tuple[str, str], set[Version]] = {}
        for version in self.versions:
            if numbers[version[1]] > 1:  # the others need no reading of a target's packages
                sources.setdefault((self._source_of(version), version[1]), set()).add(version)
        return list(sources.values())

    def _source_of(self, version: Version) -> str:
        name = version[0]
        if not is_for_package_manager(name):
            return name
        broken = (place for place, own in self.histories.items() if own in self.versions[version])
        # A destroyed guest has no packages any more.
        offered = (place for place, rows in self._pending.items() if any(row.name == name for row in rows))
        for place in chain(broken, offered):
            if place not in self._source_names:
                self._source_names[place] = source_names(self._tx, place)
            if sources := self._source_names[place]:
                return sources.get(bare_name(name)) or bare_name(name)
        return bare_name(name)

    def _is_likely_and_ordinary(self, version: Version) -> bool:
        histories = self.versions[version]
        offers = [row for rows in self._pending.values() for row in rows if (row.name, row.candidate) == version]
        if version in self.fixes:
            return False
        if any(version not in one.held_once for own in histories for one in own.regressions_by(version)):
            return True
        is_likely = any(version in own.accused and version not in own.candidates for own in histories)
        return is_likely and {row.security for row in offers} == {False}

    def _may_be_fixed(self, place: TargetId, version: Version) -> bool:
        """Return whether a version has failed only in groups of which a target is now offered a newer member."""
        offers = {row.name: row.candidate for row in self._pending.get(place, ())}
        return (
            all(
                version not in history.undone
                and any(is_older("deb", old, offers.get(name, old)) for name, old in history.versions.group_of(version))
                for history in self.versions[version]
            )
            and offers.get(version[0]) == version[1]
        )

    @cached_property
    def _inseparable(self) -> set[Version]:
        return {row.key for history in self.histories.values() for row in history.versions.rows if row.group_name}

    @cached_property
    def _accused(self) -> set[Version]:
        return self.regressed.union(*(history.accused for history in self.histories.values()))

    def _found_at(self, version: Version) -> datetime:
        return max(history.found_at(version) for history in self.versions[version])

    @cached_property
    def _of_all_broken(self) -> set[Version]:
        return {version for place in self.histories for version in self.of_broken(place)}

    @cached_property
    def _pending(self) -> dict[TargetId, list[package_store.Package]]:
        return package_store.pending_named(self._tx, self._team_id, {name for name, _ in self.versions})


def _counts_for_all(version: Version, histories: Collection[FailureHistory]) -> bool:
    rows = [one.versions.row(version) for one in histories]
    doubts = sum(row.is_undecided for row in rows)
    undos = sum(bool(row.undone_by) and not row.is_local for row in rows)
    refusals = sum(row.is_blamed and row.evidence == "refused" for row in rows)
    return doubts > 1 or undos > 1 or refusals >= WIDESPREAD or any(version in one.accused for one in histories)
