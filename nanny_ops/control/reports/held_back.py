"""The part of a report on what is skipped or held after failures, why, and what happens next."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failure_details import target_details
from nanny_ops.control.failure_details.target_details import TargetDetails
from nanny_ops.control.failures import condition, held_versions
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.failures.interface import undone_patch_ids
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.guests import naming
from nanny_ops.control.holds import pinning, skips
from nanny_ops.control.holds.interface import Suspects, held_suspects_of_teams
from nanny_ops.control.maintenance import store as maintenance_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.reports import results
from nanny_ops.control.reports.subject import Subject
from nanny_ops.control.rollouts import verdict as rollout_verdict
from nanny_ops.control.rollouts.state import request_of
from nanny_ops.control.rollouts.store import rollout_plan_store, rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.support.name_list import join_names
from nanny_ops.control.update_status import cve, status_update
from nanny_ops.control.update_status.package_pattern import first_match
from nanny_ops.control.update_status.store.offered_store import Version
from nanny_ops.protocol import held_text, result_record
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.condition import Story
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.package_name import is_for_package_manager
from nanny_ops.protocol.report import ReportItem
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.rollout import PlannedPackage, RolloutRequest
from nanny_ops.protocol.search import Proof
from nanny_ops.protocol.text import phrases
from nanny_ops.protocol.verdict import PASSED

HEADING = "Held back"
UNTIL_REPAIRED = "each run checks the health, and installs no updates until the fault is repaired"
HOLDS = "/console/holds"
#: The names of targets, by a version, what that version did, and whether it is still held.
_SparedTargets = dict[tuple[Version, str, bool], dict[TargetId, str]]


_ONLY_OURS = "nanny-ops skips the update, but a manual or automatic upgrade can still install it"


@dataclass(frozen=True)
class Spared:
    """A version that failed on one target, and the names of the other targets that do not get it."""

    version: Version
    #: What the version did, as the predicate of a sentence.
    charge: str
    names: list[str]
    is_security_fix: bool
    #: False if the targets skipped the version only in this run.
    is_held: bool
    #: Whether a later run tries the version, so that the hold does not wait for a newer one.
    is_on_trial: bool
    #: The targets among them whose automatic updates may still install the version.
    unpinned: list[str] = field(default_factory=list)

    def item(self) -> ReportItem:
        """Return its item in the full report."""
        return replace(_of_spared([self]), tone="warn")


def in_brief(spared: Iterable[Spared]) -> Iterator[ReportItem]:
    """Yield one item of the summary for the versions with the same reason and the same targets."""
    groups: dict[tuple[bool | str, ...], list[Spared]] = {}
    for one in spared:
        groups.setdefault((one.is_held, one.is_on_trial, one.charge, *one.names), []).append(one)
    return map(_of_spared, groups.values())


def _of_spared(group: Sequence[Spared]) -> ReportItem:
    first, versions = group[0], [one.version for one in group]
    fixes = [one.version[0] for one in group if one.is_security_fix]
    unpinned = join_names(sorted({name for one in group for name in one.unpinned}))
    record = result_record.of(
        f"{'held' if first.is_held else 'skipped'} on {join_names(first.names)}",
        cause=f"{'each of these updates' if group[1:] else 'this update'} {first.charge}",
        pending=f"security updates: {join_names(fixes)}" if fixes else None,
        note=unpinned and f"{_ONLY_OURS} on {unpinned}",
    )
    if first.is_held and first.is_on_trial:
        record = record.adding(held=f"until a later run tries {'these updates' if group[1:] else 'the update'}")
    elif first.is_held:
        record = record.adding(held=held_text.until(name for name, _ in versions))
    else:
        record = record.adding(planned="the next run installs the update, unless it is confirmed as faulty")
    return ReportItem(name=held_text.describe(versions), path=HOLDS).with_record(record)


@dataclass
class HeldItems:
    """What a report says of a team's failures."""

    #: By target and name.
    of_targets: dict[tuple[str, str], ReportItem] = field(default_factory=dict)
    spared: list[Spared] = field(default_factory=list)
    versions: set[Version] = field(default_factory=set)
    #: The packages that each target leaves after its own failures, and the targets that need repair.
    own: dict[tuple[str, str], set[str]] = field(default_factory=dict)
    #: Those of these packages that were downgraded or rolled back without a failure, with the words for that.
    undone: dict[tuple[str, str], dict[str, list[str]]] = field(default_factory=dict)
    damaged: set[tuple[str, str]] = field(default_factory=set)
    #: The losses of earlier runs that no rollback has mended, and that still last; and open regressions.
    losses: dict[tuple[str, str], ReportItem] = field(default_factory=dict)
    #: The targets on which a later patch has failed, or whose patch was undone since.
    later: list[ReportItem] = field(default_factory=list)

    def beyond(self, key: tuple[str, str], told: set[str]) -> ReportItem | None:
        """Return what the item of a target adds to one that is about the packages ``told``."""
        item = self.of_targets.get(key)
        if item is None or item.tone == "bad":
            return item
        if earlier := sorted(self.own[key] - told):
            undone = self.undone.get(key, {})
            held = [value for name in earlier for value in undone.get(name, ())]
            if failed := [name for name in earlier if name not in undone]:
                held.append(f"{join_names(failed)}, after another failure")
            note = Advice.of(
                "for the reason of each hold, see ", Action.LIST_HOLDS(), "; to end a hold, run ", Action.RELEASE_HOLD()
            )
            return item.with_record(_record_of(item).only("action").adding(held=held, note=note))
        return None

    def items(self) -> list[ReportItem]:
        """Return all items."""
        return [*self.of_targets.values(), *(one.item() for one in self.spared)]


def find(tx: Tx, subject: Subject) -> HeldItems:
    """Return what the next run will leave out or hold back on the targets of a report, as it stands now."""
    if subject.parent is not None and subject.parent.kind == "maintenance":
        return _of_maintenance(tx, subject.parent)
    if subject.parent is not None and subject.parent.kind == "rollout":
        found = _of_rollout(tx, subject, request_of(subject.parent))
        found.later += _undone_since(tx, subject)
        return found
    return HeldItems()


def _undone_since(tx: Tx, subject: Subject) -> list[ReportItem]:
    """Return a line for each target on which an admin has undone the patch of a run."""
    undone = undone_patch_ids(tx, [subject.team_id])
    return [
        ReportItem(name=f"An admin has since undone this patch on {one.name}", path=f"/console/orders/{key}")
        for one in (rollout_store.targets_among(tx, subject.parent_id, subject.only) if undone else ())
        if (key := one.orders.patch) in undone.get(one.place, ())
    ]


def _of_rollout(tx: Tx, subject: Subject, request: RolloutRequest) -> HeldItems:
    team = skips.Team(tx, subject.team_id)
    if request.policy.mode != "apply" or not (suspects := team.suspects).histories:
        return HeldItems()
    targets = rollout_store.targets_among(tx, subject.parent_id, subject.only)
    pending = {
        scope: rollout_plan_store.pending(tx, subject.team_id, scope) for scope in {row.scope for row in targets}
    }
    all_details = target_details.of_team(tx, subject.team_id)
    found = HeldItems(of_targets=_stopped_and_broken(tx, subject, all_details))
    found.damaged.update(found.of_targets)
    spared: _SparedTargets = {}
    fixes: set[Version] = set()
    for target in targets:
        own, packages = suspects.of(target.place), pending[target.scope].get(target.target, [])
        today = all_details.get(target.place, target_details.SOUND)
        if request.by_hand and not (today.condition.has_fault or today.is_urgent or own.undone):
            continue  # its own line names what it has left
        if _has_failed_later(tx, target, own):
            path = f"/console/orders/{own.order_id}"
            found.later.append(ReportItem(name=f"A later patch has failed on {target.name}; see its report", path=path))
            continue
        packages = [*_asked_for(tx, request, target, packages), *_held_releases(tx, target, own)]
        lasting = set(team.of(target.place).among((one.name, one.version) for one in packages))
        held = lasting | _left_once(tx, suspects, target.place, target.orders.patch)
        own_held = held.intersection(own.held)
        of_own = [item for item in packages if (item.name, item.version) in own_held]
        key = target_key.parse(target.target).in_order, target.name
        found.own[key] = {item.name for item in of_own}
        found.undone[key] = {one[0]: held_versions.undone([one], own.downgraded) for one in held_versions.unblamed(own)}
        named = naming.of_target(tx, subject.team_id, target.place, target.name) if own.is_open else ""
        items = _of_target(tx, target, named, own, today.story, of_own, is_left_out=request.is_unattended)
        found.of_targets.update((key, item) for item in items)
        if condition.needs_repair_check(own):
            found.damaged.add(key)
        elif today.story and today.condition.may_be_broken and today.failed_at < subject.started_at:
            found.damaged.add(key)
            found.losses[key] = _of_details(target.name, today.condition.words, today.story.as_record())
        elif regression := _regression(target.name, today):
            found.losses[key] = regression
        found.versions |= held
        fixes |= {(item.name, item.version) for item in packages if item.security}
        for version in held - own_held:
            reason = version, suspects.charge(target.place, version), version in lasting
            spared.setdefault(reason, {})[target.place] = target.name
    found.spared = list(_spared(tx, suspects, spared, fixes))
    return found


def _has_failed_later(tx: Tx, target: Target, own: FailureHistory) -> bool:
    """Return whether a run has left a target healthy, and only a later patch has failed on it."""
    verdict = rollout_verdict.of(target)
    if not own.order_id or own.order_id in target.orders.ids() or verdict.level not in PASSED or verdict.breakage:
        return False
    patch = order_store.find(tx, target.orders.patch)
    return patch is not None and own.broken_at > (patch.finished_at or own.broken_at)


def _asked_for(tx: Tx, request: RolloutRequest, target: Target, packages: list[PlannedPackage]) -> list[PlannedPackage]:
    """Return the pending packages that a run would install if they were not held."""
    policy = request.policy
    if policy.cves or policy.only:
        names = policy.only or cve.closing(tx, policy.cves, target.place) or []
        packages = [item for item in packages if first_match(item.name, names)]
    return [item for item in packages if item.security or not policy.security_only]


def _of_maintenance(tx: Tx, maintenance: StoredOrder) -> HeldItems:
    """Return the open regressions of its nodes, and the suspects of other targets that they have left."""
    team, all_details = skips.Team(tx, maintenance.team_id), target_details.of_team(tx, maintenance.team_id)
    suspects, found = team.suspects, HeldItems()
    spared: _SparedTargets = {}
    for node in maintenance_store.progress_of(maintenance).nodes:
        if (scan := order_store.find(tx, node.orders.get("scan", ""))) is None:
            continue
        place = status_update.place(tx, scan)
        if regression := _regression(node.name, all_details.get(place, target_details.SOUND)):
            found.losses["host", node.name] = regression
        lasting = set(team.of(place).pending)
        held = lasting | _left_once(tx, suspects, place, node.orders.get("patch", ""))
        for version in held.difference(suspects.of(place).held):
            found.versions.add(version)
            spared.setdefault((version, suspects.charge(place, version), version in lasting), {})[place] = node.name
    found.spared = list(_spared(tx, suspects, spared, suspects.fixes))
    return found


def _regression(name: str, today: TargetDetails) -> ReportItem | None:
    if today.story and (today.condition.state == "regressed" or today.is_urgent):
        return replace(_of_details(name, today.words, today.story.as_record()), tone="warn")
    return None


def _spared(tx: Tx, suspects: Suspects, targets: _SparedTargets, fixes: set[Version]) -> Iterator[Spared]:
    for (version, charge, is_held), names in sorted(targets.items()):
        unpinned = [name for place, name in names.items() if is_held and pinning.caveat(tx, place, [version])]
        is_on_trial = version in suspects.held_once or held_versions.is_on_trial(version, suspects.versions[version])
        yield Spared(version, charge, list(names.values()), version in fixes, is_held, is_on_trial, unpinned)


def _left_once(tx: Tx, suspects: Suspects, place: TargetId, patch_id: str) -> set[Version]:
    """Return the updates that a target has left in this run only, so that they are not held any more."""
    delayed = suspects.of(place).delayed
    patch = order_store.find(tx, patch_id) if delayed else None
    names = {hold.name for hold in patch.request_as(PatchSpec).held_back} if patch else set()
    return {version for version in suspects.unproven if version[0] in names.intersection(delayed)}


def _of_details(name: str, status: str, record: ResultRecord) -> ReportItem:
    """Return the item of an earlier failure."""
    return ReportItem(name=name, tone="bad").with_record(record.replacing(status))


def beside_new_failure(earlier: ReportItem) -> ReportItem:
    """Return the item of an earlier failure without the facts that would seem to be about a new one."""
    record = _record_of(earlier)
    failures = [f"not repaired since an earlier run: {one}" for one in record.values("failure")]
    kept = record.only("held", "note", "planned", "action")
    return earlier.with_record(kept.adding(status=failures or "not repaired since an earlier run"))


def _record_of(item: ReportItem) -> ResultRecord:
    return result_record.merged(item.record)


def _held_releases(tx: Tx, target: Target, own: FailureHistory) -> list[PlannedPackage]:
    """Return the applications and images that a target leaves after its own failures, or an admin's rollback."""
    versions = [version for version in dict.fromkeys(own.held) if not is_for_package_manager(version[0])]
    listed = held_suspects_of_teams(tx, [target.team_id]) if versions else []
    offered = {(one.package, one.version) for one in listed if target.place in one.targets}
    return [PlannedPackage(name=one[0], old_version="", version=one[1]) for one in versions if one in offered]


def _stopped_and_broken(
    tx: Tx, subject: Subject, all_details: dict[TargetId, TargetDetails]
) -> dict[tuple[str, str], ReportItem]:
    """Return the items of broken guests that the plan has left out as stopped, since they may be unable to start."""
    left_out = results.intended(tx, subject)
    items = {}
    for (scope, target), today in all_details.items():
        key = target_key.parse(target)
        if not (today.story and today.condition.may_be_broken and key.vmid):
            continue
        guest = proxmox_store.known_guest(tx, scope, int(key.vmid))
        if guest is None or left_out.get((target, guest.name)) != "stopped":
            continue
        named = naming.in_command(tx, subject.team_id, scope, target)
        exclude = Advice.of("if the guest is meant to stay stopped, run ", Action.EXCLUDE_GUEST(named))
        record = today.story.as_record().adding(action=exclude)
        items[target, guest.name] = _of_details(guest.name, f"not running, {today.condition.words}", record)
    return items


def _of_target(
    tx: Tx,
    target: Target,
    named: str,
    own: FailureHistory,
    told: Story | None,
    held: list[PlannedPackage],
    *,
    is_left_out: bool,
) -> Iterator[ReportItem]:
    """Yield the item of a target that has failed; it has advice only if nothing will change without an admin."""
    key = target_key.parse(target.target)
    words = condition.of(own).words
    if told and condition.is_given_up(own) and is_left_out:
        is_told = told.order_id in target.orders.ids()  # by the item of its failure in this report
        yield _of_details(
            target.name, words, told.as_record().only("status", "action") if is_told else told.as_record()
        )
    elif told and condition.needs_repair_check(own):
        is_told = told.order_id in target.orders.ids()
        if is_told and (rollout_verdict.of(target).breakage or not is_left_out):
            return
        if is_left_out:
            yield _of_details(target.name, f"skipped, {words}", told.as_record().replacing(planned=UNTIL_REPAIRED))
        else:
            yield _of_details(target.name, words, told.as_record())
    elif held:
        record = _held(own, held, ("--host" if key.is_host else "--guest", named))
        caveat = pinning.caveat(tx, target.place, [(one.name, one.version) for one in held])
        yield ReportItem(name=target.name, tone="warn", path=HOLDS).with_record(
            record.adding(note=phrases.value(caveat))
        )


def _held(own: FailureHistory, held: list[PlannedPackage], where: tuple[str, str]) -> ResultRecord:
    """Return what is held on a working target. An optional command is a note, since an action calls for attention."""
    versions = [(item.name, item.version) for item in held]
    blamed = [version for version in versions if version in own.versions.blamed]
    guessed = [version for version in versions if version in own.versions.undecided]
    proofs: dict[Version, Proof] = {
        one: own.proof_of(one) if one in blamed else "undecided" for one in blamed + guessed
    }
    fixes = [item.name for item in held if item.security]
    record = result_record.of(
        "updates held",
        cause=held_text.causes(proofs),
        held=held_versions.held(own, proofs),
        pending=f"security updates: {join_names(fixes)}" if fixes else None,
        note=Advice.of("to try again, run: ", held_versions.release_action(blamed)) if blamed else None,
        planned=held_versions.OTHERS_CONTINUE,
    )
    if undone := [item for item in held if (item.name, item.version) not in proofs]:
        record = result_record.merged(record, _undone(own, undone, where))
    if guessed and own.versions.needs_admin:
        return record.adding(action=held_versions.search_by_hand(where[1]))
    return record


def _undone(own: FailureHistory, packages: Sequence[PlannedPackage], where: tuple[str, str]) -> ResultRecord:
    """Return the holds of the versions that were downgraded or rolled back."""
    versions = [(item.name, item.version) for item in packages]
    which = f"the hold of {versions[0][0]}" if versions[1:] else "the hold"
    has_fix = any(item.security for item in packages)
    return result_record.of(
        held=held_versions.undone(versions, own.downgraded),
        note=Advice.of(f"to remove {which}, run: ", held_versions.release_action(versions[:1], *where)),
        action="remove the hold of each security update that did not cause the problem" if has_fix else None,
    )
