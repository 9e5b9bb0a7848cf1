"""What a failed patch leaves for the later ones: the suspect versions, and whether its target needs repair.

It is recorded for every patch, and ``suspects.py`` reads from it what is held. The need of a repair ends only when a
check or a patch has seen that what was lost is back, or when an admin accepts the loss.
"""

from collections.abc import Collection, Sequence
from dataclasses import asdict, dataclass, field, replace
from datetime import datetime
from functools import cached_property
from typing import Any, Self

import msgspec

from nanny_ops.control.accounts import audit
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import failed_versions, suspect_ranking
from nanny_ops.control.failures.harm import Harm
from nanny_ops.control.failures.known_regression import KnownRegression, distinct
from nanny_ops.control.failures.store import failure_history_store
from nanny_ops.control.failures.store.failure_history_store import FAILURE_HISTORY_KEY
from nanny_ops.control.failures.suspect_ranking import SuspectRanking
from nanny_ops.control.failures.target_damage import Damage
from nanny_ops.control.failures.version_table import Failure, Row, Source, VersionTable
from nanny_ops.control.fleet.store import patch_status_store, proxmox_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import downgrade as patch_downgrade
from nanny_ops.control.patch_records import image, updater
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.patch_records.interface import is_release_upgrade
from nanny_ops.control.patch_records.options import UNIT
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.update_status import status_update
from nanny_ops.control.update_status.package_pattern import bare_name, first_match
from nanny_ops.control.update_status.store import package_store
from nanny_ops.control.update_status.store.offered_store import Version
from nanny_ops.protocol.logic import health, step_end
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.remedies import Reason
from nanny_ops.protocol.search import Proof
from nanny_ops.protocol.text.clock import EPOCH
from nanny_ops.protocol.verdict import DOWN, PASSED, Breakage, TargetVerdict

#: Units of a failure that are kept.
MAX_UNITS = 16
#: Harmful patches of a target that are kept.
MAX_HARMFUL = 8
#: Rollbacks in a row after which schedules skip a target, if one more follows.
MAX_FAILURES = 4


@dataclass(frozen=True, kw_only=True)
class FailedTest:
    """The admin's own test, which failed in a search that found no faulty update."""

    search_id: str
    #: The end of the search, and why the probes failed.
    at: datetime
    detail: str = ""


@dataclass(frozen=True, kw_only=True)
class Failures:
    """A target after its patches so far, as far as its patch status has that: without its held versions."""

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
    #: Whether its last failure has shown only after its patch had passed, at the reboot.
    failed_at_reboot: bool = False
    #: Whether dpkg has left a suspect half installed on it, and no patch has put that in order since.
    is_half_installed: bool = False
    #: The units that failed then, or had a part in it.
    units: list[str] = field(default_factory=list)
    #: Set while it needs repair, or its state is not known.
    damage: Damage | None = None
    #: The suspects of its last damage by their sources, the closest first; empty if the evidence sets one apart.
    guesses: list[Source] = field(default_factory=list)
    #: A loss that has outlasted a rollback, until it is back or accepted. It keeps no update from the target.
    loss: Damage | None = None
    lost_at: datetime = EPOCH
    #: The last failure that has left no damage, while anything of that is held.
    harm: Harm | None = None
    #: When a rollback, a check or an admin's word has last ended a loss.
    restored_at: datetime = EPOCH
    #: When it was last noticed that a patch was undone.
    undone_at: datetime = EPOCH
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
    def current_failed_test(self) -> FailedTest | None:
        """Return the admin's failed test, unless a patch or a downgrade was placed since."""
        return self.failed_test if self.failed_test and self.failed_test.at > self.placed_at else None

    @property
    def has_observations(self) -> bool:
        """Return whether it has any of the fields that no verdict on a patch changes."""
        return bool(self.regressions or self.unread or self.delayed)

    def observing(self, other: "Failures") -> Self:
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
    def was_downgraded(self) -> bool:
        """Return whether an automatic downgrade has ended its last failure."""
        return self.damage is None and self.harm is not None and self.harm.is_repaired_by_downgrade

    @property
    def is_hopeless(self) -> bool:
        """Return whether it is rolled back whatever is held back, so that only an admin should try again."""
        return self.in_a_row > MAX_FAILURES

    @property
    def candidates(self) -> list[Version]:
        """Return all versions of its guesses."""
        return [version for source in self.guesses for version in source]


@dataclass(frozen=True, kw_only=True)
class FailureHistory(Failures):
    """The failures of a target together with its rows of the table of held versions."""

    versions: VersionTable = field(default_factory=VersionTable)

    @property
    def is_open(self) -> bool:
        """Return whether anything of a failure is left."""
        if self.has_observations or self.current_failed_test:
            return True
        return bool(self.has_failed or self.damage or self.loss or self.versions.rows)

    @property
    def suspects(self) -> list[Version]:
        """Return all versions that it speaks against."""
        return [row.key for row in self.versions.rows if row.is_blamed or row.is_undecided or row.undone_by]

    @property
    def held(self) -> list[Version]:
        """Return the versions that its own next patch leaves."""
        return self.versions.held

    @property
    def undone(self) -> list[Version]:
        """Return the versions that were rolled back or downgraded after their installation."""
        return self.versions.undone

    @property
    def downgraded(self) -> list[Version]:
        """Return those of them that were downgraded."""
        return self.versions.downgraded

    @property
    def released(self) -> list[Version]:
        """Return the suspects that a user has released, until they are installed or break it again."""
        return self.versions.in_state("released")

    @cached_property
    def accused(self) -> list[Version]:
        """Return the versions against which its evidence is enough to hold them on other targets.

        While it stays broken, no run can test a guess on it. So a guess counts too, if it is about one source.
        """
        guessed = self.versions.guessed
        if self.damage is None or len({number for _, number in guessed}) > 1:
            guessed = []
        return [*(row.key for row in self.versions.rows if row.is_blamed and row.evidence != "refused"), *guessed]

    @property
    def is_guessing(self) -> bool:
        """Return whether it is broken, and neither the evidence nor a bisection sets a suspect apart."""
        return bool(self.damage and self.guesses) and set(self.versions.confirmed).isdisjoint(self.candidates)

    @property
    def likely(self) -> list[Version]:
        """Return the versions that the evidence blames for its failed patches."""
        return [] if self.is_guessing else self.versions.blamed

    def has_proof(self, version: Version) -> bool:
        """Return whether a rollback or a downgrade has ended the failure of which a version is suspected."""
        row = self.versions.row(version)
        return row.has_proof or not (self.damage or self.is_half_installed or row.state == "accepted")

    def keeps(self, version: Version) -> bool:
        """Return whether a suspect stays held until it is replaced or released, so that no run tries it again."""
        if any(version not in one.held_once for one in self.regressions_by(version)):
            return True
        return version in self.suspects and self.versions.row(version).state != "untested"

    def proof_of(self, version: Version) -> Proof:
        """Return how sure it is that a suspect has broken the target."""
        row = self.versions.row(version)
        if row.evidence == "confirmed":
            return "guest"
        if not row.is_blamed:
            return "undecided"
        return "installation" if row.evidence == "refused" else "suspected"

    def found_at(self, version: Version) -> datetime:
        """Return when a version has become its suspect, or a later one has."""
        if version not in self.suspects and (found := self.regressions_by(version)):
            return found[0].found_at
        return self.undone_at if version in self.undone else self.broken_at

    def is_tried_by(self, names: Collection[str]) -> bool:
        """Return whether an update of these packages may bring the failure back."""
        suspects = {row.package for row in self.versions.rows if row.evidence != "none" or row.state == "untested"}
        return bool(names) and bool(self.in_a_row or suspects.intersection(names))

    def releasing(self, versions: Collection[Version]) -> Self:
        """Return the history in which these suspects are tried again, also if the target was given up."""
        if (rest := self.versions.releasing(versions)) == self.versions:
            return self
        return replace(self, versions=rest, in_a_row=min(self.in_a_row, MAX_FAILURES))


def of(status: PatchStatus | None) -> Failures:
    """Return the failures in a patch status. That needs no query; :func:`at` also reads the held versions."""
    return msgspec.convert((status and status.body.get(FAILURE_HISTORY_KEY)) or {}, Failures)


def at(tx: Tx, place: TargetId) -> FailureHistory:
    """Return the failure history of a target; an empty one if it has none."""
    status = patch_status_store.find(tx, *place)
    if status is None or not status.body.get(FAILURE_HISTORY_KEY):
        return FailureHistory()
    return _read(status.body[FAILURE_HISTORY_KEY], failure_history_store.versions_at(tx, place))


def of_target(tx: Tx, order: StoredOrder) -> FailureHistory:
    """Return the failure history of an order's target."""
    return at(tx, status_update.place(tx, order))


def _read(body: dict[str, Any], rows: Sequence[dict[str, Any]]) -> FailureHistory:
    return replace(msgspec.convert(body, FailureHistory), versions=VersionTable(tuple(Row(**row) for row in rows)))


def of_team(tx: Tx, team_id: str) -> dict[TargetId, FailureHistory]:
    """Return the open failure histories of a team."""

    def read() -> dict[TargetId, FailureHistory]:
        bodies = failure_history_store.of_team(tx, team_id)
        rows = failure_history_store.versions_of_team(tx, team_id, bodies)
        found = {place: _read(body, rows[place]) for place, body in bodies.items()}
        return {place: item for place, item in sorted(found.items()) if item.is_open}

    return tx.found(("failure histories", team_id), read)


def proven(tx: Tx, team_id: str, versions: Collection[Version], but: TargetId | None = None) -> set[Version]:
    """Return those of the versions that a target runs which needs no repair, ``but`` for one target."""
    histories = of_team(tx, team_id)
    unwell = {but, *(place for place, item in histories.items() if item.damage or item.is_half_installed)}
    against: set[tuple[TargetId, Version]] = set()
    for place, item in histories.items():
        against.update((place, version) for version in (*item.versions.in_state("accepted"), *item.undone))
        against.update((place, version) for one in item.regressions for version in one.held)
    return {
        version
        for version, places in failure_history_store.installed_on(tx, team_id, versions).items()
        if any((place, version) not in against for place in places - unwell)
    }


def may_have_suspects(patch: StoredOrder) -> bool:
    """Return whether a patch installs versions that could be held back; a release upgrade and a downgrade do not."""
    return not (is_release_upgrade(patch) or patch_downgrade.is_downgrade(patch))


def tried(tx: Tx, patch: StoredOrder) -> Sequence[PackageChange]:
    """Return the changes of a patch, or those that have broken its clone; also those that dpkg could not unpack."""
    (report,) = _reports(tx, patch, ())
    changes = on_clone(report) if patch.outcome == Outcome.REHEARSAL_FAILED else changes_of(tx, patch.id)
    names, unlisted = {change.name for change in changes}, refused(report)
    if patch.outcome == Outcome.ROLLBACK_FAILED:  # its list lacks the updates that were downgraded in vain
        undone = [one for update in report.downgraded for one in update.updated]
        unlisted += [PackageChange(name=one.name, version=one.version, old_version=one.old_version) for one in undone]
    return [*changes, *(one for one in unlisted if one.name not in names)]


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


def rank(tx: Tx, patch: StoredOrder, changes: Sequence[PackageChange], looks: Sequence[str] = ()) -> SuspectRanking:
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
    stored = at(tx, place)
    if verdict.level in {"pending", "skipped"} or (patch.created_at < stored.placed_at and not is_present):
        return
    if verdict.level not in PASSED and step_end.was_prevented(patch_verdict.end_of(tx, patch)):
        return  # that says nothing against the target
    if not may_have_suspects(patch) and not (verdict.level in DOWN or verdict.changed):
        return  # the guest is as it was, and its patches go on
    old = (stored.before or FailureHistory()) if stored.order_id == patch.id else replace(stored, before=None)
    old = replace(old, versions=old.versions.undone_as(stored.versions), undone_at=stored.undone_at)
    old = old.observing(Failures())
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
        new = _after_downgrade(tx, new, patch, verdict, looks)
        if stored.order_id == patch.id and stored.was_downgraded and new.was_downgraded:
            new = replace(new, versions=stored.versions)  # the bisection may have reinstalled some since
    if verdict.is_restored or ((old.damage or old.loss) and not (new.damage or new.loss)):
        new = replace(new, restored_at=patch.finished_at or patch.created_at)
    # A second verdict on the same patch must not undo a release.
    put(tx, status, new.releasing(stored.released) if stored.order_id == patch.id else new)


def acquit(tx: Tx, place: TargetId, order_id: str, symptom: str) -> None:
    """Keep only the loss of a patch whose symptom has outlasted the rollback, so that its updates are not the cause."""
    status = patch_status_store.find(tx, *place)
    own = at(tx, place)
    if status is not None and own.order_id == order_id and (old := own.before) is not None:
        new = replace(old.observing(own), name=own.name, order_id=order_id, placed_at=own.placed_at, before=old)
        if own.damage is not None and old.damage is None:
            loss = replace(own.damage, text=symptom or own.damage.text)
            new = replace(new, loss=loss.adding(old.loss) if old.loss else loss, lost_at=own.broken_at)
        put(tx, status, new)


def set_failure_apart(tx: Tx, place: TargetId, order_id: str, symptom: str) -> None:
    """Keep a patch's suspects, and allow its other updates despite a second loss that outlasted the rollback."""
    status = patch_status_store.find(tx, *place)
    own = at(tx, place)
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


def record_undone(tx: Tx, order: StoredOrder, versions: Collection[Version], now: datetime) -> None:
    """Record that an admin has undone these versions on the target of an order."""
    place = status_update.place(tx, order)
    if (status := patch_status_store.find(tx, *place)) is not None:
        own = at(tx, place)
        table = own.versions.undoing(versions, "downgrade" if patch_downgrade.is_downgrade(order) else "rollback")
        put(tx, status, replace(own, name=name_of(tx, order), versions=table, undone_at=now))


def record_test(tx: Tx, place: TargetId, failed: FailedTest | None) -> None:
    """Record that the admin's own test has failed, or with None that it has passed."""
    if (status := patch_status_store.find(tx, *place)) is not None and of(status).failed_test != failed:
        put(tx, status, replace(at(tx, place), failed_test=failed))


def blame_downgraded(
    tx: Tx, place: TargetId, guilty: Collection[Version], installed: Collection[Version], *, is_confirmed: bool = False
) -> None:
    """Record that the downgrade of some versions has repaired a target, which clears those that it still runs."""
    if (status := patch_status_store.find(tx, *place)) is not None:
        own = at(tx, place)
        table = own.versions.blaming(guilty, "confirmed" if is_confirmed else "suspected")
        put(tx, status, replace(own, versions=table.clearing(set(installed).difference(guilty, own.undone))))


def repaired(tx: Tx, place: TargetId, order_id: str, now: datetime) -> None:
    """Record that a target was seen as healthy as before a patch; that says nothing about an earlier loss."""
    status = patch_status_store.find(tx, *place)
    own = at(tx, place)
    if status is not None and own.damage is not None and own.damage.order_id == order_id:
        put(tx, status, replace(own, damage=None, restored_at=now))


def accept_failure(tx: Tx, place: TargetId, now: datetime) -> None:
    """Record an admin's word that a target needs no repair. That does not clear its suspects for the other targets."""
    status = patch_status_store.find(tx, *place)
    own = at(tx, place)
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
    table = own.versions.accepting(own.accused if own.damage else ())
    put(tx, status, replace(own, damage=None, loss=None, versions=table, restored_at=now))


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
    is_try = bool(patch.request_as(PatchSpec).follows)  # the patches of one run count once
    new = replace(old, broken_at=patch.finished_at or patch.created_at, in_a_row=old.in_a_row + (not is_try))
    new = replace(new, broke_clone=patch.outcome == Outcome.REHEARSAL_FAILED)
    if is_down:
        damage = Damage.of(patch.id, verdict, _reports(tx, patch, looks), patch.request_as(PatchSpec).probes)
        damage = old.damage.adding(damage) if old.damage else replace(damage, since=new.broken_at)
        new = replace(new, damage=damage, harm=None, in_a_row=old.in_a_row, versions=_with_proofs(old))
        new = replace(new, guesses=old.guesses if old.damage else [])
    else:
        harm = Harm.of(patch.id, verdict)
        new = replace(new, harm=old.harm.adding(harm) if old.harm and is_try else harm)
    if verdict.level == "unknown" or not may_have_suspects(patch):  # nothing says that an update is at fault
        return new
    ranking, reports = rank(tx, patch, changes, looks), _reports(tx, patch, looks)
    if reports[-1].end == StepEnd.LOSS_STAYS and not health.blames_updates(reports[-1], reports[-1]):
        return new
    failure = _failure(tx, patch, ranking, changes, reports)
    if is_down and (old.damage is None or old.damage.is_only_doubt):
        new = replace(new, guesses=failure.sources_of(ranking.candidates))
    is_continued = bool(old.versions.untested)
    return replace(
        new,
        harmful_patches=[*old.harmful_patches, patch.id][-MAX_HARMFUL:],
        failed_at_reboot=(is_continued and old.failed_at_reboot) or _was_rebooted(patch, reports[-1]),
        units=list(dict.fromkeys([*_units(reports), *(old.units if is_continued else ())]))[:MAX_UNITS],
        versions=new.versions.after_failure(failure),
    )


def _failure(
    tx: Tx,
    patch: StoredOrder,
    ranking: SuspectRanking,
    changes: Sequence[PackageChange],
    reports: Sequence[PatchReport],
) -> Failure:
    sources = failed_versions.source_names(tx, status_update.place(tx, patch))
    remedies = [one.remedies for one in reports if one.remedies and one.remedies.reason == Reason.INEFFECTIVE]
    return failed_versions.of(ranking, changes, sources, {name for one in remedies for name in one.reversible})


def _was_rebooted(patch: StoredOrder, report: PatchReport) -> bool:
    """Return whether a patch has passed by itself, and a reboot was to follow it."""
    rule = patch.request_as(PatchSpec).reboot
    has_passed = patch.outcome in {*GOOD, Outcome.PARTIAL} or report.end == StepEnd.INSTALLATION_REPAIRED
    return has_passed and (rule == "always" or (rule == "if-required" and bool(report.reboot_required)))


def _has_known_cause(own: FailureHistory, changes: Sequence[PackageChange]) -> bool:
    """Return whether one of these versions is held, and confirmed to have broken the target itself."""
    versions = {(change.name, change.version) for change in changes}
    return bool(versions.intersection(own.versions.confirmed, own.versions.blamed))


def _with_proofs(own: FailureHistory) -> VersionTable:
    """Return the versions of a target that a patch leaves broken; the earlier suspects keep their proof."""
    return own.versions.with_proofs([version for version in own.suspects if own.has_proof(version)])


def _after_harmless(
    tx: Tx, old: FailureHistory, patch: StoredOrder, verdict: TargetVerdict, changes: Sequence[PackageChange]
) -> FailureHistory:
    """Return the history after a patch that has left its target no worse than it has found that."""
    (report,) = _reports(tx, patch, ())
    pending = pending_names(tx, patch)
    status = patch_status_store.find(tx, *status_update.place(tx, patch)) if old.downgraded else None
    pending |= image.still_downgraded(status, set(old.downgraded), report)
    new = replace(
        old,
        is_half_installed=old.is_half_installed and report.leaves_half_installed,
        versions=old.versions.while_broken(pending),
    )
    if old.loss is not None and old.loss.is_ended_by(report):
        new = replace(new, loss=None)
    if old.damage is not None and not old.damage.is_ended_by(report):
        return new  # a broken target clears no suspect
    if old.is_hopeless and not verdict.changed:
        return replace(new, damage=None)  # only an installation shows that it bears one
    installed = {(change.name, change.version) for change in changes}
    table = old.versions.after_pass(installed, pending)
    harm = old.harm if table.blamed or table.undecided or new.is_half_installed else None
    return replace(new, in_a_row=0, damage=None, harm=harm, versions=table)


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
    table = _with_proofs(old).after_pass(installed, pending_names(tx, patch) | {name for name, _ in failed})
    return replace(
        old,
        broke_clone=False,
        broken_at=patch.finished_at or patch.created_at,
        harm=Harm.of(patch.id, verdict),
        is_half_installed=report.leaves_half_installed,
        versions=table.blaming(failed, "refused" if report.end == StepEnd.INSTALLATION_REPAIRED else "suspected"),
    )


def _after_downgrade(
    tx: Tx, own: FailureHistory, patch: StoredOrder, verdict: TargetVerdict, looks: Sequence[str]
) -> FailureHistory:
    """Return a history that also holds the versions whose downgrade has repaired the target after its patch.

    A single update is suspected. Several updates are candidates until the bisection reinstalls the harmless ones.
    """
    reports, ended_at = _reports(tx, patch, looks), patch.finished_at or patch.created_at
    updates = [update for report in reports for update in report.downgraded]
    upgrades = [[(one.name, one.version) for one in update.updated] for update in updates]
    versions = [version for some in upgrades for version in some]
    if len({update.source for update in updates}) > 1:
        table = own.versions.blaming(versions, "candidate").undoing(versions, "downgrade", is_local=True)
        own = replace(own, undone_at=ended_at)
    else:
        replacements = [some for some, one in zip(upgrades, updates, strict=True) if len(some) < len(one.packages)]
        mended = [(one.name, one.version) for report in reports for one in report.mended_by()]
        table = own.versions.blaming(mended or versions, groups=filter(None, replacements))
    return replace(
        own,
        broke_clone=False,
        broken_at=ended_at,
        harm=None if own.damage else Harm.of(patch.id, verdict),
        units=list(dict.fromkeys([*_units(reports), *own.units]))[:MAX_UNITS],
        versions=table,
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
    return [patch_store.read_report(tx, key) for key in (*looks, patch.id)]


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
    """Store a history in a patch status, and its versions in their table; None removes it."""
    body: dict[str, Any] = {name: value for name, value in status.body.items() if name != FAILURE_HISTORY_KEY}
    if history is not None:
        body[FAILURE_HISTORY_KEY] = msgspec.json.decode(msgspec.json.encode(history))
        del body[FAILURE_HISTORY_KEY]["versions"]
    if FAILURE_HISTORY_KEY in body or FAILURE_HISTORY_KEY in status.body:
        rows = [asdict(row) for row in history.versions.rows] if history else []
        failure_history_store.put_versions(tx, status.team_id, TargetId(status.scope, status.target), rows)
    if body != status.body:
        patch_status_store.put(tx, replace(status, body=body))
