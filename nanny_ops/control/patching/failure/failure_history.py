"""What a failed patch leaves for the later ones: the suspect versions, and whether its target needs repair.

It is recorded for every patch, and ``suspects.py`` reads from it what is held. The need of a repair ends only when a
check or a patch has seen that what was lost is back, or when an admin accepts the loss.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Any

import msgspec

from nanny_ops.control.accounts import audit
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import patch_status_store, proxmox_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import downgrade as patch_downgrade
from nanny_ops.control.patching import image, status_update, updater
from nanny_ops.control.patching import release_upgrade as patch_upgrade
from nanny_ops.control.patching import verdict as patch_verdict
from nanny_ops.control.patching.failure import suspect_ranking
from nanny_ops.control.patching.failure.harm import Harm
from nanny_ops.control.patching.failure.known_regression import KnownRegression, distinct
from nanny_ops.control.patching.failure.search import reading
from nanny_ops.control.patching.failure.search.pool import Source
from nanny_ops.control.patching.failure.search.state import MAX_FAILURES, Clones, Search
from nanny_ops.control.patching.failure.suspect_ranking import Ranking
from nanny_ops.control.patching.failure.target_damage import Damage
from nanny_ops.control.patching.options import UNIT
from nanny_ops.control.patching.package_pattern import bare_name, first_match
from nanny_ops.control.patching.spec import PatchSpec
from nanny_ops.control.patching.store import failure_history_store, package_store, patch_store
from nanny_ops.control.patching.store.failure_history_store import KEY
from nanny_ops.control.patching.store.offered_store import Version
from nanny_ops.protocol.logic import health, step_end
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import PatchReport, restored
from nanny_ops.protocol.search import Proof
from nanny_ops.protocol.text.clock import EPOCH
from nanny_ops.protocol.verdict import DOWN, PASSED, Breakage, TargetVerdict

#: Units of a failure that are kept.
MAX_UNITS = 16
#: Harmful patches of a target that are kept.
MAX_HARMFUL = 8


@dataclass(frozen=True, kw_only=True)
class FailedTest:
    """The admin's own test, which failed in a search that found no faulty update."""

    search_id: str
    #: The end of the search, and why the probes failed.
    at: datetime
    detail: str = ""


@dataclass(frozen=True, kw_only=True)
class FailureHistory:
    """A target after its patches so far."""

    #: The name of the target, its last patch, and when that was placed.
    name: str = ""
    order_id: str = ""
    placed_at: datetime = EPOCH
    #: Whether that patch has not passed.
    has_failed: bool = False
    #: When a patch has last broken it, and how many have since the last one that did no harm.
    broken_at: datetime = EPOCH
    in_a_row: int = 0
    #: Whether that was only its clone.
    broke_clone: bool = False
    #: The versions that were confirmed before that failure, by whether they broke the target itself or only a clone.
    confirmed_on_guest: list[Version] = field(default_factory=list)
    confirmed_on_clone: list[Version] = field(default_factory=list)
    #: Whether a failure of its search has shown only after its patch had passed, at the reboot.
    failed_at_reboot: bool = False
    #: Whether dpkg has left a suspect half installed on it, and no patch has put that in order since.
    is_half_installed: bool = False
    #: The suspects that dpkg has refused without any harm. The cause may be its own, such as an immutable file.
    refused_here: list[Version] = field(default_factory=list)
    #: The units that failed then, or had a part in it.
    units: list[str] = field(default_factory=list)
    #: Set while it needs repair, or its state is not known.
    damage: Damage | None = None
    #: The suspects of its last damage by their sources, the closest first; empty if the evidence sets one apart.
    guesses: list[Source] = field(default_factory=list)
    #: The suspects that had their proof before the last patch that has left it broken or half installed.
    proven_before: list[Version] = field(default_factory=list)
    #: A loss that has outlasted a rollback, until it is back or accepted. It keeps no update from the target.
    loss: Damage | None = None
    lost_at: datetime = EPOCH
    #: The last failure that has left no damage, while anything of that is held.
    harm: Harm | None = None
    #: When a rollback, a check or an admin's word has last ended a loss.
    restored_at: datetime = EPOCH
    search: Search = field(default_factory=Search)
    #: Suspects that a user has released, until they are installed or break it again.
    released: list[Version] = field(default_factory=list)
    #: Suspects that a user has released for this target alone, until they are installed or break it.
    allowed: list[Version] = field(default_factory=list)
    #: The suspects that clones have proven guilty.
    guilty: list[Version] = field(default_factory=list)
    #: Those of them that have broken only a rehearsal, and never the target.
    guilty_on_clone: list[Version] = field(default_factory=list)
    #: Versions that it blames and has kept, since an admin has accepted the loss. They stay held for the others.
    accepted: list[Version] = field(default_factory=list)
    #: The versions of patches that had passed, and that an admin has undone; and when that was last noticed.
    undone: list[Version] = field(default_factory=list)
    undone_at: datetime = EPOCH
    #: Those of them that a user has released elsewhere, so that they are held only here.
    undone_here_only: list[Version] = field(default_factory=list)
    #: Those of them that were downgraded on order, and not rolled back.
    downgraded: list[Version] = field(default_factory=list)
    #: The last patches that have given it suspects.
    harmful_patches: list[str] = field(default_factory=list)
    #: What its regression checks have found, the most serious first, and what the last one could not read.
    regressions: list[KnownRegression] = field(default_factory=list)
    unread: list[str] = field(default_factory=list)
    #: The packages that it has left once for an unproven suspect of another target, until they are installed.
    delayed: list[str] = field(default_factory=list)
    #: It is outdated after the next patch or downgrade; see :attr:`current_failed_test`.
    failed_test: FailedTest | None = None
    #: The history before the last patch, which is judged again after a reboot or a late result.
    before: "FailureHistory | None" = None

    @property
    def is_open(self) -> bool:
        """Return whether anything of a failure is left."""
        if self.has_observations or self.current_failed_test:
            return True
        return bool(self.has_failed or self.damage or self.loss or self.suspects or self.released or self.allowed)

    @property
    def current_failed_test(self) -> FailedTest | None:
        """Return the admin's failed test, unless a patch or a downgrade was placed since."""
        return self.failed_test if self.failed_test and self.failed_test.at > self.placed_at else None

    @property
    def has_observations(self) -> bool:
        """Return whether it has any of the fields that no verdict on a patch changes."""
        return bool(self.regressions or self.unread or self.delayed)

    def observing(self, other: "FailureHistory") -> "FailureHistory":
        """Return it with those fields of another history."""
        return replace(self, regressions=other.regressions, unread=other.unread, delayed=other.delayed)

    @property
    def failures(self) -> list[KnownRegression]:
        """Return one symptom for each current failure, the most serious first."""
        return distinct(one for one in self.regressions if one.is_current and not one.is_silent)

    @property
    def regression(self) -> KnownRegression | None:
        """Return the first current failure that has a cause."""
        return next((one for one in self.failures if one.is_regression), None)

    @property
    def first_symptom(self) -> KnownRegression | None:
        """Return the most serious current failure, with or without a cause."""
        return next(iter(self.failures), None)

    @property
    def unannounced(self) -> list[KnownRegression]:
        """Return one symptom for each failure that is news; after a repair, only those that have outlasted it."""
        return distinct(one for one in self.regressions if one.is_news and one.last_seen_at >= self.restored_at)

    def regressions_by(self, version: Version) -> list[KnownRegression]:
        """Return its regressions for which the other targets leave a version."""
        return [one for one in self.regressions if version in one.held]

    @property
    def damaged_at(self) -> datetime:
        """Return since when it has its damage, to which later patches may have added."""
        return (self.damage and self.damage.since) or self.broken_at

    @property
    def suspects(self) -> list[Version]:
        """Return all versions that it speaks against."""
        return list(dict.fromkeys([*self.search.blamed, *self.search.pool, *self.accepted, *self.held]))

    @property
    def held(self) -> list[Version]:
        """Return the versions that its own next patch leaves."""
        return [*self.search.held, *self.undone]

    @property
    def accused(self) -> list[Version]:
        """Return the versions against which its evidence is enough to hold them on other targets.

        While it stays broken, no run can test a guess on it. So a guess counts too, if it is about one source.
        """
        guessed = self.search.guessed
        if self.damage is None or len({number for _, number in guessed}) > 1:
            guessed = []
        blamed = [version for version in self.search.blamed if version not in self.refused_here]
        return [*blamed, *self.accepted, *guessed]

    @property
    def candidates(self) -> list[Version]:
        """Return all versions of its guesses."""
        return [version for source in self.guesses for version in source]

    @property
    def is_guessing(self) -> bool:
        """Return whether it is broken, and neither the evidence nor a clone sets a suspect apart."""
        return bool(self.damage and self.guesses) and set(self.guilty).isdisjoint(self.candidates)

    @property
    def likely(self) -> list[Version]:
        """Return the versions that the evidence blames for its failed patches."""
        return [] if self.is_guessing else self.search.blamed

    @property
    def proven_by_tries(self) -> list[Version]:
        """Return the versions that tries have proven guilty; a release ends their hold, and not their proof."""
        return [*self.search.proven, *(version for version in self.search.once_proven if version in self.released)]

    def has_proof(self, version: Version) -> bool:
        """Return whether a rollback, a try or a downgrade has ended the failure of which a version is suspected."""
        if version in self.guilty or version in self.proven_before:
            return True
        if self.damage or self.is_half_installed:
            return False
        return version in self.undone or version not in self.accepted

    def keeps(self, version: Version) -> bool:
        """Return whether a suspect stays held until it is replaced or released, so that no run tries it again."""
        if any(version not in one.held_once for one in self.regressions_by(version)):
            return True
        return self.search.keeps(version) or version in self.accepted or version in self.undone

    def broke_only_clone(self, version: Version) -> bool:
        """Return whether the failure of which a version is suspected happened only on a clone."""
        return version in self.confirmed_on_clone or (self.broke_clone and version not in self.confirmed_on_guest)

    def failing(self, versions: Collection[Version], *, on_clone: bool) -> "FailureHistory":
        """Return the history after these versions failed. That changes nothing about the evidence against others."""
        weak = [one for one in self.proven_by_tries if self.broke_only_clone(one)]
        return replace(
            self,
            broke_clone=on_clone,
            confirmed_on_guest=[one for one in self.proven_by_tries if one not in weak],
            confirmed_on_clone=[one for one in weak if one not in versions],
        )

    def proof_of(self, version: Version) -> Proof:
        """Return how sure it is that a suspect has broken the target."""
        if version in self.guilty:
            return "rehearsal" if version in self.guilty_on_clone else "clone"
        if version in self.proven_by_tries:
            return "rehearsal" if self.broke_only_clone(version) else "guest"
        if version in self.refused_here:
            return "installation"
        return "suspected" if version in self.search.blamed else "undecided"

    def found_at(self, version: Version) -> datetime:
        """Return when a version has become its suspect, or a later one has."""
        if version not in self.suspects and (found := self.regressions_by(version)):
            return found[0].found_at
        return self.undone_at if version in self.undone else self.broken_at

    @property
    def is_hopeless(self) -> bool:
        """Return whether it is rolled back whatever is held back, so that only an admin should try again."""
        return self.in_a_row > MAX_FAILURES

    def is_tried_by(self, names: Collection[str]) -> bool:
        """Return whether an update of these packages may bring the failure back."""
        suspects = {name for name, _ in (*self.search.blamed, *self.search.pool, *self.search.freed, *self.released)}
        return bool(names) and bool(self.in_a_row or suspects.intersection(names))

    def releasing(self, versions: Collection[Version]) -> "FailureHistory":
        """Return the history in which these suspects are tried again, also if the target was given up."""
        found = [
            version for version in versions if version in (*self.search.blamed, *self.search.pool, *self.search.held)
        ]
        accepted = [version for version in self.accepted if version not in versions]
        refused_here = [version for version in self.refused_here if version not in versions]
        rest = replace(self, accepted=accepted, refused_here=refused_here)
        if not found:
            return rest
        tries = min(self.in_a_row, MAX_FAILURES)
        return replace(rest, search=self.search.without(found), released=[*self.released, *found], in_a_row=tries)


def of(status: PatchStatus | None) -> FailureHistory:
    """Return the failure history in a patch status; an empty one if it has none."""
    return _read((status and status.body.get(KEY)) or {})


def at(tx: Tx, place: TargetId) -> FailureHistory:
    """Return the failure history of a target."""
    return of(patch_status_store.find(tx, *place))


def of_target(tx: Tx, order: StoredOrder) -> FailureHistory:
    """Return the failure history of an order's target."""
    return at(tx, status_update.place(tx, order))


def _read(body: dict[str, Any]) -> FailureHistory:
    return msgspec.convert(body, FailureHistory)


def of_team(tx: Tx, team_id: str) -> dict[TargetId, FailureHistory]:
    """Return the open failure histories of a team."""

    def read() -> dict[TargetId, FailureHistory]:
        found = {place: _read(body) for place, body in failure_history_store.of_team(tx, team_id).items()}
        return {place: item for place, item in sorted(found.items()) if item.is_open}

    return tx.found(("failure histories", team_id), read)


def proven(tx: Tx, team_id: str, versions: Collection[Version], but: TargetId | None = None) -> set[Version]:
    """Return those of the versions that a target runs which needs no repair, ``but`` for one target."""
    histories = of_team(tx, team_id)
    unwell = {but, *(place for place, item in histories.items() if item.damage or item.is_half_installed)}
    against = {(place, version) for place, item in histories.items() for version in (*item.accepted, *item.undone)}
    for place, item in histories.items():
        against.update((place, version) for one in item.regressions for version in one.held)
    return {
        version
        for version, places in failure_history_store.installed_on(tx, team_id, versions).items()
        if any((place, version) not in against for place in places - unwell)
    }


def may_have_suspects(patch: StoredOrder) -> bool:
    """Return whether a patch installs versions that could be held back; a release upgrade and a downgrade do not."""
    return not (patch_upgrade.is_upgrade(patch) or patch_downgrade.is_downgrade(patch))


def tried(tx: Tx, patch: StoredOrder) -> Sequence[PackageChange]:
    """Return the changes of a patch, or those that have broken its clone; also those that dpkg could not unpack."""
    (report,) = _reports(tx, patch, ())
    changes = on_clone(report) if patch.outcome == Outcome.REHEARSAL_FAILED else changes_of(tx, patch.id)
    names = {change.name for change in changes}
    return [*changes, *(one for one in refused(report) if one.name not in names)]


def refused(report: PatchReport) -> list[PackageChange]:
    """Return the versions that dpkg could not install in a patch."""
    failed = [] if report.release_upgrade else report.failed_packages()
    return [PackageChange(name=one.name, version=one.version) for one in failed]


def on_clone(report: PatchReport) -> list[PackageChange]:
    """Return the versions that the clone of a patch has installed."""
    entries = report.rehearsal.versions if report.rehearsal and not report.release_upgrade else []
    return [PackageChange(name=name, version=new) for name, _, new in (one.partition("=") for one in entries)]


def changes_of(tx: Tx, order_id: str) -> list[PackageChange]:
    """Return the versions that a patch has installed, of packages, images and applications."""
    return [*patch_store.changes_of(tx, order_id), *image.changes(tx, order_id), *_releases(tx, order_id)]


def _releases(tx: Tx, order_id: str) -> list[PackageChange]:
    patch = order_store.find(tx, order_id)
    if patch is None or not patch.request_as(PatchSpec).run_updaters:
        return []
    (report,) = _reports(tx, patch, ())
    return updater.changes(report, patch_status_store.find(tx, *status_update.place(tx, patch)))


def rank(tx: Tx, patch: StoredOrder, changes: Sequence[PackageChange], looks: Sequence[str] = ()) -> Ranking:
    """Rank changes of a failed patch; ``looks`` are later orders that have checked its target."""
    reports = _reports(tx, patch, looks)
    named = next((report.suspects for report in reports if report.suspects), [])
    if image.was_own_fault(reports[-1]) or updater.was_outage(reports[-1]) or reports[-1].suspected_changes:
        changes = []
    versions = [(change.name, change.version) for change in changes]
    return suspect_ranking.rank(changes, named, proven(tx, patch.team_id, versions, status_update.place(tx, patch)))


def record(
    tx: Tx, patch: StoredOrder, verdict: TargetVerdict, looks: Sequence[str] = (), *, is_present: bool = False
) -> None:
    """Record the verdict on a patch that was to install updates; a later one on the same patch replaces it.

    With ``is_present`` the patch still tells how its target is, since all later ones were undone.
    """
    place = status_update.place(tx, patch)
    status = patch_status_store.find(tx, *place) or PatchStatus(*place, patch.team_id)
    stored = of(status)
    if verdict.level in {"pending", "skipped"} or (patch.created_at < stored.placed_at and not is_present):
        return
    if verdict.level not in PASSED and step_end.was_prevented(patch_verdict.end_of(tx, patch)):
        return  # that says nothing against the target
    if not may_have_suspects(patch) and not (verdict.level in DOWN or verdict.changed):
        return  # the guest is as it was, and its patches go on
    old = (stored.before or FailureHistory()) if stored.order_id == patch.id else replace(stored, before=None)
    old = replace(old, undone=stored.undone, undone_at=stored.undone_at, undone_here_only=stored.undone_here_only)
    old = replace(old, downgraded=stored.downgraded).observing(FailureHistory())
    if verdict.level in PASSED and not old.is_open and not verdict.reason("downgraded"):
        put(tx, status, FailureHistory(name=stored.name).observing(stored) if stored.has_observations else None)
        return
    new = replace(
        _after(tx, old, patch, verdict, looks).observing(stored),
        name=name_of(tx, patch),
        order_id=patch.id,
        placed_at=patch.created_at,
        has_failed=verdict.level not in PASSED,
        before=old,
    )
    if verdict.reason("downgraded"):
        new = _after_downgrade(tx, new, patch, verdict)
    new = replace(new, guilty=[version for version in new.guilty if version in new.search.blamed])
    new = replace(new, refused_here=[version for version in new.refused_here if version in new.search.blamed])
    if verdict.is_restored or ((old.damage or old.loss) and not (new.damage or new.loss)):
        new = replace(new, restored_at=patch.finished_at or patch.created_at)
    # A second verdict on the same patch must not undo a release.
    put(tx, status, new.releasing(stored.released) if stored.order_id == patch.id else new)


def acquit(tx: Tx, place: TargetId, order_id: str, symptom: str) -> None:
    """Keep only the loss of a patch whose symptom has outlasted the rollback, so that its updates are not the cause."""
    status = patch_status_store.find(tx, *place)
    own = of(status)
    if status is not None and own.order_id == order_id and (old := own.before) is not None:
        new = replace(old.observing(own), name=own.name, order_id=order_id, placed_at=own.placed_at, before=old)
        if own.damage is not None and old.damage is None:
            loss = replace(own.damage, text=symptom or own.damage.text)
            new = replace(new, loss=loss.adding(old.loss) if old.loss else loss, lost_at=own.broken_at)
        put(tx, status, new)


def set_loss_apart(tx: Tx, place: TargetId, order_id: str, symptom: str) -> None:
    """Keep the suspects of a patch, and let its search go on beside another loss, which has outlasted the rollback."""
    status = patch_status_store.find(tx, *place)
    own = of(status)
    if status is None or own.damage is None or own.damage.order_id != order_id:
        return
    verdict = replace(own.damage.known_verdict, breakage=Breakage(what=symptom))
    loss = replace(own.damage, text=symptom, verdict=verdict)
    loss = loss.adding(own.loss) if own.loss else loss
    put(tx, status, replace(own, damage=None, loss=loss, lost_at=own.broken_at))


def has_unreached(tx: Tx, patch: StoredOrder, own: FailureHistory) -> bool:
    """Return whether a failed patch has stopped before updates that are not held, as before an updater."""
    (report,) = _reports(tx, patch, ())
    spec, status = patch.request_as(PatchSpec), patch_status_store.find(tx, *status_update.place(tx, patch))
    names = set(image.pending(tx, status) if spec.update_images else ())
    names.update(updater.pending(status) if spec.run_updaters else ())
    names -= {name for name, _ in own.held}
    return bool(report.failed_packages()) or any(not first_match(name, spec.excluded) for name in names)


def record_tries(tx: Tx, place: TargetId, search: Search) -> None:
    """Record the search of a target as its tries on clones have left it."""
    if (status := patch_status_store.find(tx, *place)) is not None:
        own, clones = of(status), search.clones or Clones(versions=[])
        earlier = [one for one in own.guilty if one not in clones.versions]
        # Until a clone has passed, clones may fail without any update.
        guilty = [*earlier, *(one for one in search.found if one in clones.versions and clones.passed)]
        on_clone = [
            one for one in guilty if (one in own.guilty_on_clone if one in earlier else own.broke_only_clone(one))
        ]
        put(tx, status, replace(own, search=search, guilty=guilty, guilty_on_clone=on_clone))


def record_undone(tx: Tx, order: StoredOrder, versions: Collection[Version], now: datetime) -> None:
    """Record that an admin has undone these versions on the target of an order."""
    if (status := patch_status_store.find(tx, *status_update.place(tx, order))) is not None:
        own = of(status)
        own = replace(own, undone_here_only=[one for one in own.undone_here_only if one not in versions])
        downgraded = set(own.downgraded).intersection(own.undone).difference(versions)
        if patch_downgrade.is_downgrade(order):
            downgraded.update(versions)
        own = replace(own, downgraded=sorted(downgraded), allowed=[one for one in own.allowed if one not in versions])
        put(tx, status, replace(own, name=name_of(tx, order), undone=sorted({*own.undone, *versions}), undone_at=now))


def record_test(tx: Tx, place: TargetId, failed: FailedTest | None) -> None:
    """Record that the admin's own test has failed, or with None that it has passed."""
    if (status := patch_status_store.find(tx, *place)) is not None and of(status).failed_test != failed:
        put(tx, status, replace(of(status), failed_test=failed))


def blame_downgraded(
    tx: Tx, place: TargetId, guilty: Collection[Version], installed: Collection[Version], *, is_confirmed: bool = False
) -> None:
    """Record that the downgrade of some versions has repaired a target, which clears those that it still runs."""
    if (status := patch_status_store.find(tx, *place)) is not None:
        own = of(status)
        search = own.search.without(installed).blaming(guilty)
        if is_confirmed:
            search = replace(search, proven=list(dict.fromkeys([*search.proven, *guilty])))
        put(tx, status, replace(own, search=search))


def repaired(tx: Tx, place: TargetId, order_id: str, now: datetime) -> None:
    """Record that a target was seen as healthy as before a patch; that says nothing about an earlier loss."""
    status = patch_status_store.find(tx, *place)
    own = of(status)
    if status is not None and own.damage is not None and own.damage.order_id == order_id:
        search = reading.with_current_limits(tx, place, own.search)
        put(tx, status, replace(own, damage=None, restored_at=now, search=search))


def accept_loss(tx: Tx, place: TargetId, now: datetime) -> None:
    """Record an admin's word that a target needs no repair. That does not clear its suspects for the other targets."""
    status = patch_status_store.find(tx, *place)
    own = of(status)
    if status is not None and own.first_symptom is not None:
        symptom = own.first_symptom.symptom
        audit.note(tx, "patch.accept_loss", symptom.patch_id, now, status.team_id, name=own.name, loss=symptom.text)
    if status is not None and own.regressions:
        kept = [
            replace(one, is_accepted=True) if one.is_current or one.is_of_damage else one for one in own.regressions
        ]
        own = replace(own, regressions=kept)
        put(tx, status, own)
    if status is None or (damage := own.damage or own.loss) is None:
        return
    audit.note(tx, "patch.accept_loss", damage.order_id, now, status.team_id, name=own.name, loss=damage.text)
    accepted = sorted(set(own.accused)) if own.damage else own.accepted
    put(tx, status, replace(own, damage=None, loss=None, accepted=accepted, restored_at=now))


def _after(
    tx: Tx, old: FailureHistory, patch: StoredOrder, verdict: TargetVerdict, looks: Sequence[str]
) -> FailureHistory:
    applies = patch.spec.mode == "apply"
    changes = tried(tx, patch) if applies else []
    is_down = verdict.level in DOWN
    if not (is_down or verdict.reason(Outcome.ROLLED_BACK, Outcome.REHEARSAL_FAILED)):
        if verdict.level not in PASSED and verdict.breakage and may_have_suspects(patch):
            return _after_stop(tx, old, patch, verdict, changes)
        if verdict.level not in PASSED and not verdict.changed:
            return old
        return _after_harmless(tx, old, patch, verdict, changes)
    if patch.outcome == Outcome.REHEARSAL_FAILED and _has_known_cause(old, changes):
        return old  # a clone's failure is the weaker evidence, and must not replace the proof
    is_try = bool(patch.request_as(PatchSpec).follows)  # the search bounds these itself
    new = replace(old, broken_at=patch.finished_at or patch.created_at, in_a_row=old.in_a_row + (not is_try))
    new = new.failing({(one.name, one.version) for one in changes}, on_clone=patch.outcome == Outcome.REHEARSAL_FAILED)
    if is_down:
        damage = Damage.of(patch.id, verdict, _reports(tx, patch, looks), patch.request_as(PatchSpec).probes)
        damage = old.damage.adding(damage) if old.damage else replace(damage, since=new.broken_at)
        new = replace(new, damage=damage, harm=None, in_a_row=old.in_a_row, proven_before=_with_proof(old))
        new = replace(new, guesses=old.guesses if old.damage else [])
    else:
        harm = Harm.of(patch.id, verdict)
        new = replace(new, harm=old.harm.adding(harm) if old.harm and is_try else harm)
    if verdict.level == "unknown" or not may_have_suspects(patch):  # nothing says that an update is at fault
        return new
    ranking, reports = rank(tx, patch, changes, looks), _reports(tx, patch, looks)
    if reports[-1].end == StepEnd.LOSS_STAYS and not health.blames_updates(reports[-1], reports[-1]):
        return new
    pool = reading.pool(tx, patch, ranking, changes)
    if is_down and (old.damage is None or old.damage.is_only_doubt):
        new = replace(new, guesses=pool.sources_of(ranking.candidates))
    is_searched = bool(old.search.pools or old.search.freed)
    search = replace(old.search, limits=reading.limits(tx, patch, reports, old.search))
    return replace(
        new,
        harmful_patches=[*old.harmful_patches, patch.id][-MAX_HARMFUL:],
        failed_at_reboot=(is_searched and old.failed_at_reboot) or reading.was_rebooted(patch, reports[-1]),
        units=list(dict.fromkeys([*_units(reports), *(old.units if is_searched else ())]))[:MAX_UNITS],
        search=search.after_failure(pool),
        allowed=[version for version in old.allowed if version not in ranking.versions],
        released=[version for version in old.released if version not in ranking.versions],
    )


def _has_known_cause(own: FailureHistory, changes: Sequence[PackageChange]) -> bool:
    """Return whether one of these versions is held, and proven to have broken the target itself."""
    held = {(change.name, change.version) for change in changes}.intersection(own.search.found)
    return any(own.proof_of(version) in {"guest", "clone"} for version in held)


def _with_proof(own: FailureHistory) -> list[Version]:
    return [version for version in own.held if own.has_proof(version)]


def _after_harmless(
    tx: Tx, old: FailureHistory, patch: StoredOrder, verdict: TargetVerdict, changes: Sequence[PackageChange]
) -> FailureHistory:
    """Return the history after a patch that has left its target no worse than it has found that."""
    (report,) = _reports(tx, patch, ())
    pending = pending_names(tx, patch)
    status = patch_status_store.find(tx, *status_update.place(tx, patch)) if old.downgraded else None
    pending |= image.still_downgraded(status, set(old.downgraded).intersection(old.undone), report)
    new = replace(
        old,
        is_half_installed=old.is_half_installed and report.leaves_half_installed,
        released=[version for version in old.released if version[0] in pending],
        allowed=[version for version in old.allowed if version[0] in pending],
        undone=[version for version in old.undone if version[0] in pending],
    )
    if old.loss is not None and old.loss.is_ended_by(report):
        new = replace(new, loss=None)
    if old.damage is not None and not old.damage.is_ended_by(report):
        return new  # a broken target clears no suspect
    if old.is_hopeless and not verdict.changed:
        return replace(new, damage=None)  # only an installation shows that it bears one
    installed = {(change.name, change.version) for change in changes}
    search = reading.with_current_limits(tx, status_update.place(tx, patch), old.search)
    unasked = reading.unasked(patch, report, pending)
    search = search.after_pass(installed, pending, unasked, is_continued=reading.is_continued(tx, patch))
    harm = old.harm if search.blamed or search.pool or new.is_half_installed else None
    return replace(new, in_a_row=0, damage=None, harm=harm, search=search)


def _after_stop(
    tx: Tx, old: FailureHistory, patch: StoredOrder, verdict: TargetVerdict, changes: Sequence[PackageChange]
) -> FailureHistory:
    """Return the history after a patch in which dpkg has failed for some packages, while the services work on."""
    (report,) = _reports(tx, patch, ())
    names = {bare_name(one.name) for one in refused(report)}
    failed = [(one.name, one.version) for one in changes if one.version and bare_name(one.name) in names]
    if not failed:
        return old
    installed = {(one.name, one.version) for one in changes}.difference(failed)
    pending = pending_names(tx, patch)
    return replace(
        old.failing(failed, on_clone=False),
        broken_at=patch.finished_at or patch.created_at,
        harm=Harm.of(patch.id, verdict),
        is_half_installed=report.leaves_half_installed,
        proven_before=_with_proof(old),
        refused_here=[*old.refused_here, *(failed if report.end == StepEnd.INSTALLATION_REPAIRED else ())],
        search=old.search.after_pass(installed, pending, unasked=pending).blaming(failed),
        allowed=[version for version in old.allowed if version not in failed],
        released=[version for version in old.released if version not in failed],
    )


def _after_downgrade(tx: Tx, own: FailureHistory, patch: StoredOrder, verdict: TargetVerdict) -> FailureHistory:
    """Return a history that also holds the versions whose downgrade has repaired the target during its patch."""
    (report,) = _reports(tx, patch, ())
    guilty = [(one.name, one.version) for one in report.mended_by()]
    replacements = [
        [(one.name, one.version) for one in update.packages if one.is_upgrade]
        for update in report.downgraded
        if not all(one.is_upgrade for one in update.packages)
    ]
    return replace(
        own.failing(guilty, on_clone=False),
        broken_at=patch.finished_at or patch.created_at,
        harm=None if own.damage else Harm.of(patch.id, verdict),
        units=list(dict.fromkeys([*_units([report]), *own.units]))[:MAX_UNITS],
        search=own.search.blaming(guilty, replacements),
        allowed=[version for version in own.allowed if version not in guilty],
        released=[version for version in own.released if version not in guilty],
    )


def _units(reports: Sequence[PatchReport]) -> list[str]:
    """Return the services that were lost, and those whose logs explain a failure; a container has its own files."""
    names = {item.name for one in reports for item in one.losses() if item.kind == "service"}
    # The node saves the status of each service that has lost a port, a page or an answer, even of a silent one.
    evidence = [item for one in reports for item in one.evidence]
    names |= {item.subject for item in evidence if item.kind == "status"}
    names |= {item.subject for item in evidence if item.line and item.subject.endswith(".service")}
    return sorted(name for name in names if UNIT.fullmatch(name) and ":" not in name)[:MAX_UNITS]


def _reports(tx: Tx, patch: StoredOrder, looks: Sequence[str]) -> list[PatchReport]:
    return [restored(patch_store.report_of(tx, key) or {}) for key in (*looks, patch.id)]


def pending_names(tx: Tx, patch: StoredOrder) -> set[str]:
    """Return the packages, images and applications that have an update on the target of an order that has ended."""
    status = patch_status_store.find(tx, *status_update.place(tx, patch))
    others = image.pending(tx, status) | updater.pending(status)
    others -= {change.name for change in (*image.changes(tx, patch.id), *_releases(tx, patch.id))}
    (report,) = _reports(tx, patch, ())
    others |= {one.name for one in report.left if one.why == "kept_back"}  # the list of pending updates omits these
    return others | {row.name for row in package_store.pending_of(tx, patch.agent_id, patch.target)}


def name_of(tx: Tx, order: StoredOrder) -> str:
    """Return the name of an order's target."""
    if order.vmid:
        guest = proxmox_store.known_guest(tx, status_update.place(tx, order)[0], order.vmid)
        return guest.name if guest else order.spec.name or order.target
    agent = agent_store.find(tx, order.agent_id)
    return order.spec.name or (agent.hostname if agent else order.target)


def put(tx: Tx, status: PatchStatus, history: FailureHistory | None) -> None:
    """Store a history in a patch status; None removes it."""
    body: dict[str, Any] = {name: value for name, value in status.body.items() if name != KEY}
    if history is not None:
        body[KEY] = msgspec.json.decode(msgspec.json.encode(history))
    if body != status.body:
        patch_status_store.put(tx, replace(status, body=body))
