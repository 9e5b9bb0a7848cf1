"""The downgrade that the failure details of a target offer; ``downgrade_details`` has the words after one."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failure_details import downgrade_search
from nanny_ops.control.failures import recent_updates
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.failures.interface import CRASH, KnownRegression
from nanny_ops.control.fleet import left_alone
from nanny_ops.control.fleet.store import patch_status_store, selection_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.holds.interface import held_patterns_by_target
from nanny_ops.control.holds.store import hold_store
from nanny_ops.control.patch_records import downgrade as patch_downgrade
from nanny_ops.control.patch_records import image
from nanny_ops.control.support.name_list import join_names
from nanny_ops.control.support.validators import is_package
from nanny_ops.diagnosis import failure_cause, foreign_words
from nanny_ops.protocol import downgrade, result_record, updater
from nanny_ops.protocol.action import Action, Advice, OfferedAction
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.exclusion import TAG
from nanny_ops.protocol.image_name import is_image, names_one_image
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.regression import FAILS, Regression
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.text import phrases
from nanny_ops.protocol.text.clock import EPOCH, parse_reported

VENDOR_RISK = "the older version may damage migrated data, so --allow-vendor needs a new snapshot or backup"
HOST_VENDOR_RISK = "the older version may damage migrated data, and a host has no snapshot"
FOREIGN = "installed outside nanny-ops"
TRIED = "the last search found no faulty update"


@dataclass(frozen=True, kw_only=True)
class Offer:
    """The values that a downgrade or a search adds to the record of a failure."""

    actions: list[str | Advice] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    #: The command in the first action that changes the target; empty if there is none.
    command: str = ""
    #: After a downgrade, its result; the actions are then the only ones of the failure details.
    status: str = ""
    #: Why there is no offer.
    obstacle: str = ""

    def record(self) -> ResultRecord:
        """Return its values in their fields."""
        return result_record.of(status=self.status, note=self.notes, action=self.actions)

    @property
    def state(self) -> str:
        """Return its status as a sentence, for a released field."""
        return phrases.sentence(self.status)

    @property
    def text(self) -> str:
        """Return its actions and notes as sentences, for a released field."""
        return phrases.sentences([*map(str, self.actions), *self.notes])


@dataclass(frozen=True, kw_only=True)
class _Target:
    """What the commands of an offer depend on."""

    named: str
    is_host: bool
    is_excluded: bool
    #: The time of its last check. Failure details have no clock, and each check drops the updates that have expired.
    seen_at: datetime

    def offer(self, action: Action, *words: str) -> OfferedAction:
        return action(self.named, *words, *overriding(is_excluded=self.is_excluded))


def overriding(*, is_excluded: bool) -> list[str]:
    """Return the options that a command needs to change a target."""
    return ["--ignore-exclusion"] if is_excluded else []


def verify_step(named: str) -> Advice:
    """Return the instruction that verifies a fix; ``named`` stands for the target in a command."""
    return Advice.of("run ", Action.DRY_RUN(named), ", which checks for the failure again and installs nothing")


def reinstall_action(named: str, updates: Sequence[RecentUpdate], *options: str, is_excluded: bool) -> OfferedAction:
    """Return the command that installs downgraded updates again; only with an image does it install others too."""
    packages = [one for update in updates for one in update.packages]
    names = ",".join(one.name for one in packages if one.is_upgrade and is_plain_name(one.name))
    removal = [] if all(one.is_upgrade for one in packages) else ["--dist-upgrade"]
    choice = ["--images"] if any(is_image(one.name) for one in packages) else ["--only", names]
    exclusion = overriding(is_excluded=is_excluded)
    action = Action.PATCH_WITH_OPTIONS if options else Action.REINSTALL  # no form has the further options
    return action(named, *removal, *choice, "--include-held", names, *exclusion, *options)


def is_plain_name(name: str) -> bool:
    """Return whether a name from a guest is that of a package or an image, and so can stand in a command."""
    return is_package(name) or names_one_image(name)


def for_regression(tx: Tx, place: TargetId, named: str, known: KnownRegression) -> Offer:
    """Return the downgrade of a failure's cause; without a cause the search, or else an investigation."""
    cause = [one for one in known.cause.updates if one.is_installed] if known.cause else []
    if cause and cause[0].foreign:
        return Offer(actions=[phrases.value(foreign_words.way_back(cause[0]))])  # for the target's own shell
    used = [one for one in known.symptom.suspects if one.is_installed]
    own = [one.name for one in failure_cause.own_updates(known.symptom) if one.is_installed]
    others = {one.source or one.name: FOREIGN for one in used if one.foreign}
    others |= {name: downgrade_search.NO_DOWNGRADE for name in own if updater.is_application(name)}
    found = of(tx, place, named, [one.name for one in cause], known.since, own, others)
    if not found.obstacle:
        return found
    if cause:
        return Offer(
            notes=[found.obstacle], actions=["install the older version by hand, or restore a snapshot or backup"]
        )
    return Offer(notes=[found.obstacle], actions=[Advice.of("to look for the cause, run ", Action.INVESTIGATE(named))])


def for_damage(tx: Tx, place: TargetId, named: str, own: FailureHistory) -> Offer:
    """Return the offer for a target that a patch has left broken."""
    suspects = [name for name, _ in own.candidates or own.versions.guessed]
    return of(tx, place, named, [name for name, _ in own.likely], own.damaged_at, suspects)


def ended(own: FailureHistory) -> str:
    """Return a status if a check has shown the end of a symptom after the downgrade of one of its suspects."""
    downgraded = set(own.downgraded)
    over = [one for one in own.regressions if not one.symptom.is_open and downgraded.intersection(one.likely)]
    if any(one.confirmed for one in over):
        return "a downgrade fixed the failure"
    if any(one.symptom.signal == CRASH for one in over):
        return "no crash was seen since the downgrade"
    return "working again since the downgrade" if downgraded and own.restored_at >= own.undone_at else ""


def has_failed_since(symptom: Regression, changed_at: datetime) -> bool:
    """Return whether a check after a change has seen a symptom. It also stays open while it cannot be read."""
    last_at = parse_reported(symptom.last_at) or EPOCH
    return symptom.state == FAILS and last_at >= changed_at.replace(microsecond=0)


def of(
    tx: Tx,
    place: TargetId,
    named: str,
    likely: Sequence[str],
    since: datetime = EPOCH,
    own: Sequence[str] = (),
    others: Mapping[str, str] | None = None,
) -> Offer:
    """Return the downgrade of the ``likely`` packages, and without any the search for a failure since some time.

    ``own`` are the packages of the failing program. ``others`` are updates that no patch has saved, with the reason.
    """
    status = patch_status_store.find(tx, *place)
    # A guest has chosen these names, and a next step quotes nothing that could pass for a further command.
    recent = [one for one in recent_updates.of(tx, status) if is_plain_name(one.source)]
    if status is None or (recent and not _is_allowed(tx, status)):
        return Offer(obstacle="the node's policy or agent allows no downgrade and no search")
    left_out = {name: why for name, why in (others or {}).items() if is_plain_name(name.removeprefix(updater.PREFIX))}
    if any(is_image(one.source) for one in recent) and not _allows_images(tx, status):
        left_out |= {one.source: "the node's policy forbids that" for one in recent if is_image(one.source)}
        recent = [one for one in recent if not is_image(one.source)]
    record = recent_updates.record_of(status)
    updates = [one for one in recent if record.tried.get(one.source, EPOCH) <= since]
    target = _target(tx, status, named)
    if causes := downgrade.named(updates, likely):
        found = _of_suspect(causes[0], target)
    elif likely and not downgrade.named([*recent, *(one.update for one in record.downgraded)], likely):
        found = Offer(obstacle="nanny-ops cannot downgrade this update")
    else:
        found = _search(target, updates, _holds(tx, status, updates, target.seen_at) if updates else [], own, left_out)
        if len(updates) < len(recent):
            found = Offer(obstacle=TRIED) if found.obstacle else replace(found, notes=[TRIED, *found.notes])
    if target.is_excluded and found.command:
        return replace(
            found, notes=[*found.notes, "an admin excluded this guest; --ignore-exclusion overrides the exclusion"]
        )
    return found


def _target(tx: Tx, status: PatchStatus, named: str) -> _Target:
    return _Target(
        named=named,
        is_host=target_key.parse(status.target).is_host,
        is_excluded=has_exclusion(tx, status),
        seen_at=status.tried_at or EPOCH,
    )


def _search(
    target: _Target, updates: Sequence[RecentUpdate], holds: Sequence[str], own: Sequence[str], others: dict[str, str]
) -> Offer:
    """Return the search. It includes vendors' releases if the failing program is one, or if nothing else is left."""
    scope = downgrade_search.scope(updates, holds, target.seen_at)
    # A host has no snapshot that would undo the damage to migrated data.
    wider = downgrade_search.scope(updates, holds, target.seen_at, allow_vendor=not target.is_host)
    vendors = [source for source in wider.tried if scope.left_out.get(source) == downgrade_search.VENDOR]
    own_sources = {one.source for one in downgrade.named(updates, own)}
    with_vendors = bool(vendors) and not (scope.tried and own_sources.isdisjoint(vendors))
    scope = wider if with_vendors else scope
    left_out = others | scope.left_out
    if not scope.tried:
        return Offer(obstacle=_no_search(left_out))
    line = target.offer(Action.SEARCH, *(["--allow-vendor"] if with_vendors else []))
    risk = (
        f"the update of {join_names(vendors)} may have migrated data; {VENDOR_RISK}"
        if with_vendors
        else "it downgrades and reinstalls updates, restarts services, and holds the faulty update"
    )
    omitted = phrases.value(downgrade_search.omission(left_out))
    action = Advice.of("to test whether an update causes the failure, run ", line, f" ({risk})")
    return Offer(actions=[action], notes=[omitted] if omitted else [], command=line.command)


def _no_search(left_out: dict[str, str]) -> str:
    listed = join_names(f"{name} ({why})" for name, why in left_out.items())
    return f"no search is possible, because no recent update can be downgraded{f': {listed}' if listed else ''}"


def _of_suspect(update: RecentUpdate, target: _Target) -> Offer:
    refusal = downgrade.refusal(update.source, [update], target.seen_at)
    fix = " (this removes a security update)" if any(one.security for one in update.packages) else ""
    if refusal is None:
        line = target.offer(Action.DOWNGRADE, update.source)
        action = Advice.of(f"to downgrade {update.source} without a rollback, run ", line, fix)
        return Offer(actions=[action], command=line.command)
    if refusal.code == "vendor":
        risk = f"the update of {update.source} counts as a vendor release, and may have migrated data"
        danger = HOST_VENDOR_RISK if target.is_host else VENDOR_RISK
        line = target.offer(Action.DOWNGRADE, update.source, "--allow-vendor")
        action = Advice.of(f"if the vendor of {update.source} supports a downgrade, run ", line, f"{fix}; {danger}")
        return Offer(actions=[action], notes=[risk], command=line.command)
    if refusal.code in {"kernel", "certificates"}:
        return Offer(actions=[phrases.value(refusal.text)])
    return Offer(notes=[f"a downgrade is not possible, because the previous version of {update.source} was not saved"])


def has_exclusion(tx: Tx, status: PatchStatus | None) -> bool:
    """Return whether a command that changes a target needs ``--ignore-exclusion``, as of its last check."""
    if status is None:
        return False
    now = status.tried_at or EPOCH
    team_id, place = status.team_id, (status.scope, target_key.parse(status.target).vmid)
    guests = tx.found(("maybe excluded", team_id), lambda: selection_store.maybe_excluded(tx, [team_id], TAG))
    return any((one.scope, str(one.vmid)) == place and left_alone.exclusion_of(one, now) for one in guests)


def _holds(tx: Tx, status: PatchStatus, updates: Sequence[RecentUpdate], now: datetime) -> list[str]:
    """Return the patterns that users hold on a target. Lists ask for many, so one query rules most of them out."""
    anywhere = [one.package for one in hold_store.active(tx, status.team_id, EPOCH)]
    if not any(downgrade_search.is_held(one, anywhere) for one in updates):
        return []
    key = (status.agent_id or "", "host" if target_key.parse(status.target).is_host else status.target)
    return held_patterns_by_target(tx, status.team_id, [key], now)[key]


def _is_allowed(tx: Tx, status: PatchStatus) -> bool:
    agent = _agent(tx, status)
    return agent is None or patch_downgrade.is_allowed(tx, agent, target_key.parse(status.target).vmid or "host")


def _allows_images(tx: Tx, status: PatchStatus) -> bool:
    agent = _agent(tx, status)
    return agent is None or not image.obstacle(tx, agent)


def _agent(tx: Tx, status: PatchStatus) -> agent_store.Agent | None:
    return tx.found(("downgrading agent", status.agent_id), lambda: agent_store.find(tx, status.agent_id or ""))
