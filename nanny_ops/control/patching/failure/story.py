"""The story of a guest or a host as it is today. Lists ask too, so it reads no order."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.guests import naming
from nanny_ops.control.guests.store import record_store
from nanny_ops.control.patching.estimate import Place
from nanny_ops.control.patching.failure import (
    condition,
    downgrade_offer,
    downgrade_story,
    failure_history,
    held_versions,
    recent_updates,
    regression_story,
    search_summary,
    way_back,
)
from nanny_ops.control.patching.failure.failure_history import FailureHistory
from nanny_ops.control.patching.failure.known_regression import KnownRegression
from nanny_ops.control.patching.failure.suspects import Suspects
from nanny_ops.control.patching.failure.target_damage import Damage
from nanny_ops.control.patching.failure.way_back import HarmfulPatch, WayBack
from nanny_ops.control.patching.store.offered_store import Version
from nanny_ops.protocol.condition import Condition, Story
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.search import HeldVersion
from nanny_ops.protocol.text.clock import EPOCH
from nanny_ops.protocol.text.plural import counted
from nanny_ops.protocol.verdict import CODES, WAY_BACK, Breakage, TargetVerdict

RESTORED = "The rollback restored it."
MENDED = "It needs no repair any more."


@dataclass(frozen=True, kw_only=True)
class TargetStory:
    """A guest or a host with its condition. It has a story if it needs attention, or a failure still has effects."""

    name: str = ""
    condition: Condition = condition.WORKS
    story: Story | None = None
    #: When a patch has last added to the failure that the story tells.
    failed_at: datetime = EPOCH
    #: What its last regression check could not read.
    unread: str = ""
    #: A line for each failure that is not listed as needing attention.
    minor_failures: list[str] = field(default_factory=list)
    #: Whether its story is that of an outage or of an admin's failing check, for which no cause is known.
    is_urgent: bool = False
    #: The part of its next step that is about a downgrade.
    offer: downgrade_offer.Offer = field(default_factory=downgrade_offer.Offer)

    @property
    def needs_attention(self) -> bool:
        """Return whether an admin should read its story."""
        return self.condition.needs_attention or self.is_urgent

    @property
    def has_trouble(self) -> bool:
        """Return whether it needs attention, or has any failure after a patch."""
        return self.needs_attention or self.condition.has_failure

    @property
    def words(self) -> str:
        """Return its state for people."""
        return self.condition.words


#: A target of which no failure is known.
SOUND = TargetStory()


def at(tx: Tx, team_id: str, place: Place) -> TargetStory:
    """Return the condition and story of one target."""
    return _of_histories(tx, team_id, {place: failure_history.at(tx, place)})[place]


def of_team(tx: Tx, team_id: str) -> dict[Place, TargetStory]:
    """Return those of a team by place, also of destroyed guests; a target that is missing is :data:`SOUND`."""
    return tx.found(("stories", team_id), lambda: _of_histories(tx, team_id, failure_history.of_team(tx, team_id)))


def by_id(tx: Tx, teams: Collection[str]) -> dict[str, TargetStory]:
    """Return those of existing guests by their ids, and of hosts by those of their agents, as :func:`of_team` does."""
    return tx.found(("stories by id", *teams), lambda: _by_id(tx, teams))


def _by_id(tx: Tx, teams: Collection[str]) -> dict[str, TargetStory]:
    found = {}
    for team_id in teams:
        if not (stories := of_team(tx, team_id)):
            continue
        keys = {place: target_key.parse(place[1]) for place in stories}
        guests = {(guest.scope, str(guest.vmid)): guest for guest in record_store.names(tx, team_id)}
        agents = agent_store.get_many(tx, [key.agent_id for key in keys.values() if key.is_host])
        for place, key in keys.items():
            if guest := guests.get((place[0], key.vmid)):
                found[guest.id] = replace(stories[place], name=guest.name)
            elif (agent := agents.get(key.agent_id)) and agent.status != "revoked":
                found[agent.id] = replace(stories[place], name=agent.hostname)
    return found


def repair_step(patch_command: str) -> str:
    """Return the next step for a target with a half-installed package."""
    return f"Remove the cause; '{patch_command} --repair' then finishes the installation."


def unread(tx: Tx, teams: Collection[str]) -> dict[str, str]:
    """Return why a regression cannot be ruled out, by the name of each target whose last check was incomplete."""
    return {one.name: one.unread for one in by_id(tx, teams).values() if one.unread}


def weak_symptoms(tx: Tx, teams: Collection[str]) -> list[str]:
    """Return a line for each failure that has no known cause and is not urgent."""
    targets = sorted(by_id(tx, teams).values(), key=lambda one: one.name)
    return [f"{one.name}: {line}" for one in targets for line in one.minor_failures]


def of_verdict(order_id: str, verdict: TargetVerdict) -> Story:
    """Return the fields that a verdict alone can fill."""
    breakage = verdict.breakage or Breakage()
    return Story(
        order_id=order_id,
        summary=verdict.summary(),
        symptom=breakage.symptom,
        is_restored=verdict.is_restored,
        log_line=breakage.line,
        log_source=breakage.subject,
        cause=breakage.suspect,
        lost_data=verdict.lost_data(),
        notes=[reason.describe() for reason in verdict.reasons[1:] if reason.code in WAY_BACK],
    )


def of_regression(tx: Tx, team_id: str, place: Place, own: FailureHistory, first: KnownRegression) -> Story:
    """Return the story of one failure of a target, with or without a cause."""
    named = naming.of_target(tx, team_id, place, own.name)
    return _with_offer(regression_story.of(own, first, named), downgrade_story.for_regression(tx, place, named, first))


def search_by_hand(named: str) -> str:
    """Return the next step after a search that has found no cause; ``named`` stands for the target in a command."""
    return f"Find the cause, hold that package, and run 'nanny-ops patch {named}'."


def _of_histories(tx: Tx, team_id: str, histories: Mapping[Place, FailureHistory]) -> dict[Place, TargetStory]:
    patches = {
        place: HarmfulPatch(own.damage.order_id, own.damage.known_verdict, own.damaged_at)
        for place, own in histories.items()
        if own.damage
    }
    ways = way_back.of_patches(tx, patches)
    recent_updates.read_ahead(
        tx, team_id, [place for place, own in histories.items() if own.damage or own.first_symptom]
    )
    suspects = Suspects.of_team(tx, team_id) if any(own.held for own in histories.values()) else None
    found = {}
    for place, own in histories.items():
        if not own.is_open:
            found[place] = SOUND
            continue
        named = naming.of_target(tx, team_id, place, own.name)
        held = _with_proofs(own, suspects.own_held(place)) if suspects else []
        found[place] = _of_history(tx, place, own, named, held, ways.get(place))
    return found


def _of_history(
    tx: Tx, place: Place, own: FailureHistory, named: str, held: list[HeldVersion], way: WayBack | None
) -> TargetStory:
    told = TargetStory(name=own.name, condition=condition.of(own), unread=" ".join(own.unread))
    first, offer, failed_at = own.first_symptom, downgrade_offer.Offer(), own.broken_at
    story: Story | None
    if own.damage is not None and way is not None and not own.damage.has_outlasted_rollback:
        story = _of_damage(own, own.damage, held, way, place[1], named)
        if not (way.is_taken or own.damage.is_only_doubt):
            offer = downgrade_story.for_damage(tx, place, named, own)
            story = _with_offer(story, offer)
    elif (loss := own.damage or own.loss) is not None:
        story, failed_at = _of_loss(own, loss, held, named), own.broken_at if own.damage else own.lost_at
    else:
        story = _of_working(own, held, named)
        if first is not None and not own.is_hopeless:
            offer = downgrade_story.for_regression(tx, place, named, first)
            # A minor failure does not replace the story of a failed patch.
            if first.needs_attention or not (story and (own.harm or own.is_half_installed)):
                story = replace(regression_story.of(own, first, named), held=held)
                story = replace(story, notes=[*story.notes, *regression_story.notes(own, but=first)])
                return _with_failures(replace(told, story=_with_offer(story, offer), offer=offer), own)
            story = replace(story, next_step=story.next_step or offer.text)
    if notes := regression_story.notes(own):
        story = replace(story, notes=[*story.notes, *notes]) if story else Story(notes=notes)
    minor = [] if told.needs_attention else regression_story.lines(own.failures)
    return replace(told, story=story, offer=offer, failed_at=failed_at, minor_failures=minor)


def _with_failures(told: TargetStory, own: FailureHistory) -> TargetStory:
    """Complete a target whose story is that of its most serious failure."""
    urgent = [one for one in own.failures if one.needs_attention]
    return replace(
        told,
        failed_at=max(one.found_at for one in urgent or own.failures),
        is_urgent=bool(urgent) and own.regression is None,
        minor_failures=[] if urgent else regression_story.lines(own.failures),
    )


def _with_offer(story: Story, found: downgrade_offer.Offer) -> Story:
    """Put the downgrade before the other steps, since it discards no data."""
    if not found.text:
        return story
    if found.state:
        notes = [line for line in (story.summary, *story.notes, story.next_step) if line]
        brief = replace(story, summary=found.state, notes=notes, is_brief=True)
        return replace(brief, next_step=found.text, way_back=found.command)
    between = " Otherwise: " if found.command and story.way_back else " "
    return replace(
        story, next_step=f"{found.text}{between}{story.next_step}".strip(), way_back=found.command or story.way_back
    )


def _of_damage(
    own: FailureHistory, damage: Damage, held: list[HeldVersion], way: WayBack, target: str, named: str
) -> Story:
    verdict = damage.known_verdict
    if not (way.snapshot or way.has_backup):
        verdict = verdict.without(*WAY_BACK)
    story = _of_stored(damage, verdict)
    patch = f"nanny-ops patch {named}"
    if way.is_taken and not verdict.reason(Outcome.ROLLED_BACK, Outcome.ROLLBACK_FAILED):
        step = f"It was rolled back since. Run '{patch}', which checks that it works again."
    else:
        remedy = verdict.repair_only().remedy(target, damage.order_id, way.snapshot, guest=named)
        step = f"{remedy} Then run '{patch}'. {_accept(named)}"
    return replace(
        story,
        cause=held_versions.guess(own) or story.cause or _cause(own),
        held=held,
        notes=[*story.notes, _unrepaired(own.damaged_at)],
        next_step=step,
        way_back=f"nanny-ops snapshot rollback {way.snapshot}" if way.snapshot and verdict.may_go_back else "",
    )


def _of_loss(own: FailureHistory, loss: Damage, held: list[HeldVersion], named: str) -> Story:
    return replace(
        _of_stored(loss, loss.known_verdict),
        summary=CODES["loss_stays"].sentence,
        cause="",
        held=held,
        notes=[_unrepaired(loss.since or own.lost_at)],
        outlook="" if own.damage or own.is_hopeless else "It goes on getting its updates.",
        next_step=f"{CODES['loss_stays'].remedy} {_accept(named)}",
    )


def _of_stored(damage: Damage, verdict: TargetVerdict) -> Story:
    if damage.verdict is None:
        return Story(order_id=damage.order_id, symptom=damage.text)
    return of_verdict(damage.order_id, verdict)


def _unrepaired(since: datetime) -> str:
    return f"No check has shown a repair since its patch of {since:%Y-%m-%d}."


def _accept(named: str) -> str:
    return f"If it is fine as it is, run 'nanny-ops patch {named} --accept-loss'."


def _of_working(own: FailureHistory, held: list[HeldVersion], named: str) -> Story | None:
    """Return the story of a target that works, for as long as its failure keeps an update from it."""
    harm = own.harm
    is_last = harm is not None and harm.order_id == own.order_id
    if not (held or is_last or own.is_hopeless or own.is_half_installed):
        return None
    ended = downgrade_offer.ended(own)
    story = Story(summary=ended, cause=_cause(own), held=held, is_brief=bool(ended))
    if harm is not None:
        told = of_verdict(harm.order_id, harm.verdict)
        story = replace(
            told,
            summary="A patch had failed, and the rollback restored the guest." if told.is_restored else told.summary,
            # The node's suspect has its reason, but tries may have found another.
            cause=told.cause if told.cause and is_last and not own.guilty else story.cause,
            held=held,
            lost_data=search_summary.lost_data(harm),
        )
    patch = f"nanny-ops patch {named}"
    if own.is_hopeless:
        last = counted(own.in_a_row, "patch was", "patches were")
        step = f"It gets no updates until you find the cause and run '{patch}'; that has to install something."
        return replace(story, summary=f"Its last {last} rolled back, whatever was held back.", next_step=step)
    if own.is_half_installed:
        return replace(story, next_step=repair_step(patch))
    if own.search.pool and own.search.has_given_up:
        return replace(story, next_step=search_by_hand(named))
    if not held:
        return replace(story, outlook="Its next patch tries again.")
    return replace(story, outlook=held_versions.outlook(own))


def _with_proofs(own: FailureHistory, versions: list[Version]) -> list[HeldVersion]:
    return [HeldVersion(name=version[0], version=version[1], proof=own.proof_of(version)) for version in versions]


def _cause(own: FailureHistory) -> str:
    versions = (*own.search.blamed, *own.proven_by_tries, *own.search.pool)
    causes = list(held_versions.causes({one: own.proof_of(one) for one in versions}))
    if own.undone:
        causes.append(held_versions.undone_by_admin(own.undone, own.downgraded))
    return " ".join(causes)
