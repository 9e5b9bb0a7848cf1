"""The part of a report on what is left out or held back after failures, why, and what happens next."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.guests import naming
from nanny_ops.control.maintenance import store as maintenance_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import status_update
from nanny_ops.control.patching.estimate import Place
from nanny_ops.control.patching.failure import condition, held_suspects, held_versions, pinning, story
from nanny_ops.control.patching.failure.failure_history import FailureHistory
from nanny_ops.control.patching.failure.story import TargetStory
from nanny_ops.control.patching.failure.suspects import Suspects
from nanny_ops.control.patching.spec import PatchSpec
from nanny_ops.control.patching.store.offered_store import Version
from nanny_ops.control.reports import results
from nanny_ops.control.reports.subject import Subject
from nanny_ops.control.rollouts import verdict as rollout_verdict
from nanny_ops.control.rollouts.state import request_of
from nanny_ops.control.rollouts.store import rollout_plan_store, rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.schedules import work
from nanny_ops.control.support.name_list import join_names
from nanny_ops.protocol.condition import Story
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.package_name import is_for_package_manager
from nanny_ops.protocol.report import ReportItem
from nanny_ops.protocol.rollout import PlannedPackage, RolloutRequest
from nanny_ops.protocol.text.plural import counted

HEADING = "Held back"
#: What follows a halt, in place of the advice to resume.
GOES_ON = "The next run of its schedule goes on without what has failed; you can also start that now."
UNTIL_NEWER = "A newer version is installed as soon as there is one."
UNTIL_REPAIRED = "It gets no updates until you repair it, which each run checks."
RELEASE_FIXES = "Release each security fix that has not caused the trouble."
HOLDS = "/console/holds"


@dataclass(frozen=True)
class Spared:
    """A version with what it is charged with, and the names of the other targets that do not get it."""

    version: Version
    charge: str
    names: list[str]
    is_security_fix: bool
    #: The targets among them whose own updates may still install it.
    unpinned: list[str] = field(default_factory=list)

    def item(self) -> ReportItem:
        """Return its item in the full report."""
        line = f"It {self.charge}, so it is not installed on {join_names(self.names)}.{_caveat([self])}"
        return ReportItem(name=" ".join(self.version), status="held back", tone="warn", lines=[line, UNTIL_NEWER])


def _caveat(spared: Iterable[Spared]) -> str:
    names = sorted({name for one in spared for name in one.unpinned})
    return f" On {join_names(names)} the hold binds only nanny-ops." if names else ""


def in_brief(spared: Iterable[Spared]) -> Iterator[ReportItem]:
    """Yield one item of the summary for the versions with the same charge and the same targets."""
    groups: dict[tuple[str, ...], list[Spared]] = {}
    for one in spared:
        groups.setdefault((one.charge, *one.names), []).append(one)
    for (charge, *names), group in groups.items():
        versions = held_versions.describe(one.version for one in group)
        if fixes := sum(one.is_security_fix for one in group):
            versions += f", with {counted(fixes, 'security fix')}," if group[1:] else ", a security fix,"
        verb, pronoun = ("are", "Each") if group[1:] else ("is", "It")
        name = f"{versions} {verb} held back on {join_names(names)}"
        yield ReportItem(name=name, lines=[f"{pronoun} {charge}.{_caveat(group)}"], path=HOLDS)


@dataclass
class HeldItems:
    """What a report says of a team's failures."""

    #: By target and name.
    of_targets: dict[tuple[str, str], ReportItem] = field(default_factory=dict)
    spared: list[Spared] = field(default_factory=list)
    versions: set[Version] = field(default_factory=set)
    #: The packages that each target leaves after its own failures, and the targets that need repair.
    own: dict[tuple[str, str], set[str]] = field(default_factory=dict)
    damaged: set[tuple[str, str]] = field(default_factory=set)
    #: The losses of earlier runs that no rollback has mended, and that still last; and open regressions.
    losses: dict[tuple[str, str], ReportItem] = field(default_factory=dict)

    def beyond(self, key: tuple[str, str], told: set[str]) -> ReportItem | None:
        """Return what the item of a target adds to one that is about the packages ``told``."""
        item = self.of_targets.get(key)
        if item is None or item.tone == "bad":
            return item
        if earlier := sorted(self.own[key] - told):
            line = f"Also held back: {join_names(earlier)}; 'nanny-ops hold list' says why"
            line += ", and 'nanny-ops hold remove' ends it."
            return replace(item, lines=[line])
        return None

    def items(self) -> list[ReportItem]:
        """Return all items."""
        return [*self.of_targets.values(), *(one.item() for one in self.spared)]


def with_outlook(tx: Tx, subject: Subject, stops: Iterable[ReportItem]) -> list[ReportItem]:
    """Return what has stopped the work; the first item, a halt, does not ask to resume if the next run goes on."""
    found = list(stops)
    if found and subject.schedule and subject.parent and work.is_replaced(tx, subject.schedule, subject.parent):
        found[0] = replace(found[0], advice=GOES_ON)
    return found


def find(tx: Tx, subject: Subject) -> HeldItems:
    """Return what the next run will leave out or hold back on the targets of a report, as it stands now."""
    if subject.parent is not None and subject.parent.kind == "maintenance":
        return _of_maintenance(tx, subject.parent)
    if subject.parent is not None and subject.parent.kind == "rollout":
        return _of_rollout(tx, subject, request_of(subject.parent))
    return HeldItems()


def _of_rollout(tx: Tx, subject: Subject, request: RolloutRequest) -> HeldItems:
    suspects = Suspects.of_team(tx, subject.team_id)
    if request.policy.mode != "apply" or not suspects.histories:
        return HeldItems()
    targets = rollout_store.targets_among(tx, subject.parent_id, subject.only)
    pending = {
        scope: rollout_plan_store.pending(tx, subject.team_id, scope) for scope in {row.scope for row in targets}
    }
    stories = story.of_team(tx, subject.team_id)
    found = HeldItems(of_targets=_stopped_and_broken(tx, subject, stories))
    found.damaged.update(found.of_targets)
    spared: dict[tuple[Version, str], dict[Place, str]] = {}
    fixes: set[Version] = set()
    for target in targets:
        own, packages = suspects.of(target.place), pending[target.scope].get(target.target, [])
        today = stories.get(target.place, story.SOUND)
        if request.by_hand and not (today.condition.has_fault or today.is_urgent or own.undone):
            continue  # its own line names what it has left
        if request.policy.security_only:  # it would not install the others anyway
            packages = [item for item in packages if item.security]
        packages = [*packages, *_held_releases(tx, target, own)]
        held = set(suspects.on(target.place, ((item.name, item.version) for item in packages)))
        held |= _left_once(tx, suspects, target.place, target.orders.patch)
        own_held = held.intersection(own.held)
        of_own = [item for item in packages if (item.name, item.version) in own_held]
        key = target_key.parse(target.target).in_order, target.name
        found.own[key] = {item.name for item in of_own}
        named = naming.of_target(tx, subject.team_id, target.place, target.name) if own.is_open else ""
        items = _of_target(tx, target, named, own, today.story, of_own, is_left_out=request.continues)
        found.of_targets.update((key, item) for item in items)
        if condition.needs_repair_check(own):
            found.damaged.add(key)
        elif today.story and today.condition.may_be_broken and today.failed_at < subject.started_at:
            found.damaged.add(key)
            found.losses[key] = _of_story(target.name, today.condition.words, today.story)
        elif regression := _regression(target.name, today):
            found.losses[key] = regression
        found.versions |= held
        fixes |= {(item.name, item.version) for item in packages if item.security}
        for version in held - own_held:
            spared.setdefault((version, suspects.charge(target.place, version)), {})[target.place] = target.name
    found.spared = [_spared(tx, one, charge, some, fixes) for (one, charge), some in sorted(spared.items())]
    return found


def _of_maintenance(tx: Tx, maintenance: StoredOrder) -> HeldItems:
    """Return the open regressions of its nodes, and the suspects of other targets that they have left."""
    suspects, stories = Suspects.of_team(tx, maintenance.team_id), story.of_team(tx, maintenance.team_id)
    found = HeldItems()
    spared: dict[tuple[Version, str], dict[Place, str]] = {}
    for node in maintenance_store.progress_of(maintenance).nodes:
        if (scan := order_store.find(tx, node.orders.get("scan", ""))) is None:
            continue
        place = status_update.place(tx, scan)
        if regression := _regression(node.name, stories.get(place, story.SOUND)):
            found.losses["host", node.name] = regression
        held = {*suspects.packages(place), *_left_once(tx, suspects, place, node.orders.get("patch", ""))}
        for version in held.difference(suspects.of(place).held):
            found.versions.add(version)
            spared.setdefault((version, suspects.charge(place, version)), {})[place] = node.name
    found.spared = [_spared(tx, one, charge, some, suspects.fixes) for (one, charge), some in sorted(spared.items())]
    return found


def _regression(name: str, today: TargetStory) -> ReportItem | None:
    if today.story and (today.condition.state == "regressed" or today.is_urgent):
        return replace(_of_story(name, today.words, today.story), tone="warn", headlines=1)
    return None


def _spared(tx: Tx, version: Version, charge: str, names: dict[Place, str], fixes: set[Version]) -> Spared:
    unpinned = [name for place, name in names.items() if pinning.caveat(tx, place, [version])]
    return Spared(version, charge, list(names.values()), version in fixes, unpinned)


def _left_once(tx: Tx, suspects: Suspects, place: Place, patch_id: str) -> set[Version]:
    """Return the updates that a target has left in this run only, so that they are not held any more."""
    delayed = suspects.of(place).delayed
    patch = order_store.find(tx, patch_id) if delayed else None
    names = {hold.name for hold in patch.request_as(PatchSpec).held_back} if patch else set()
    return {version for version in suspects.unproven if version[0] in names.intersection(delayed)}


def _of_story(name: str, status: str, told: Story) -> ReportItem:
    """Return the item of an earlier failure, whose headlines are no news and share one line."""
    lines = [" ".join(told.headlines()), *told.notes]
    return ReportItem(name=name, status=status, tone="bad", lines=lines, advice=told.next_step)


def _held_releases(tx: Tx, target: Target, own: FailureHistory) -> list[PlannedPackage]:
    """Return the applications and images that a target leaves after its own failures, or an admin's rollback."""
    versions = [version for version in dict.fromkeys(own.held) if not is_for_package_manager(version[0])]
    listed = held_suspects.of_teams(tx, [target.team_id]) if versions else []
    offered = {(one.package, one.version) for one in listed if target.place in one.targets}
    return [PlannedPackage(name=one[0], old_version="", version=one[1]) for one in versions if one in offered]


def _stopped_and_broken(
    tx: Tx, subject: Subject, stories: dict[tuple[str, str], TargetStory]
) -> dict[tuple[str, str], ReportItem]:
    """Return the items of broken guests that the plan has left out as stopped, since they may be unable to start."""
    left_out = results.intended(tx, subject)
    items = {}
    for (scope, target), today in stories.items():
        key = target_key.parse(target)
        if not (today.story and today.condition.may_be_broken and key.vmid):
            continue
        guest = proxmox_store.known_guest(tx, scope, int(key.vmid))
        if guest is None or left_out.get((target, guest.name)) != "stopped":
            continue
        named = naming.in_command(tx, subject.team_id, scope, target)
        item = _of_story(guest.name, f"not running, {today.condition.words}", today.story)
        exclude = f"If it is to stay stopped, run 'nanny-ops guest exclude {named}'."
        items[target, guest.name] = replace(item, advice=f"{item.advice} {exclude}")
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
    patch = "patch it yourself" if key.is_host else f"run 'nanny-ops patch {named}'"
    words = condition.of(own).words
    if told and condition.is_given_up(own) and is_left_out:
        item = _of_story(target.name, f"left out, {words}", told)
        yield replace(item, lines=[told.summary]) if told.order_id in target.orders.ids() else item
    elif told and condition.needs_repair_check(own):
        is_told = told.order_id in target.orders.ids()  # by the item of its failure in this report
        if is_told and (rollout_verdict.of(target).breakage or not is_left_out):
            return
        if is_left_out:
            yield _of_story(target.name, f"left out, {words}", replace(told, outlook=UNTIL_REPAIRED))
        else:
            yield _of_story(target.name, words, told)
    elif held:
        item = _held(target.name, own, held, patch, ("--host" if key.is_host else "--guest", named))
        caveat = pinning.caveat(tx, target.place, [(one.name, one.version) for one in held])
        yield replace(item, lines=[*item.lines, caveat]) if caveat else item


def _held(name: str, own: FailureHistory, held: list[PlannedPackage], patch: str, where: tuple[str, str]) -> ReportItem:
    search, versions = own.search, [(item.name, item.version) for item in held]
    lines, advice = list[str](), ""
    blamed = [version for version in versions if version in search.blamed]
    lines += held_versions.causes({version: own.proof_of(version) for version in blamed})
    if guessed := [
        version for version in versions if version in (*search.pool, *search.held) and version not in blamed
    ]:
        lines.append(held_versions.cause(guessed, "undecided"))
    if undone := [version for version in versions if version not in (*blamed, *guessed)]:
        release = held_versions.how_to_release(undone, *where)
        lines.append(f"{held_versions.undone_by_admin(undone, own.downgraded)} {release}")
        if any(item.security and (item.name, item.version) in undone for item in held):
            advice = RELEASE_FIXES
    if fixes := [item.name for item in held if item.security]:
        lines.append(f"Security fixes among them: {join_names(fixes)}.")
    if guessed and search.has_given_up:
        advice = f"To spare it more rollbacks, the search has ended. Find the cause, hold that package, and {patch}."
    elif guessed:
        left = search.limits.max_failures - search.failures
        lines.append(f"The next runs try them in parts, and stop after at most {left} more of its patches have failed.")
    release = ""
    if blamed:
        noun = "suspect" if len(blamed) == 1 else "suspects"
        release = f" To try the {noun} again, run: {held_versions.release_command(blamed)}"
    lines.append(held_versions.outlook(own) + release)
    return ReportItem(name=name, status="updates held back", tone="warn", lines=lines, advice=advice, path=HOLDS)
