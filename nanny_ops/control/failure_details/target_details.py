"""Today's failure details of a guest or a host. Lists show them too, so this module reads no order."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failure_details import (
    downgrade_details,
    downgrade_offer,
    downgrade_repair,
    next_steps,
    regression_details,
    search_details,
    way_back,
)
from nanny_ops.control.failure_details.way_back import HarmfulPatch, WayBack
from nanny_ops.control.failures import condition, failure_history, held_versions, recent_updates, searches
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.failures.interface import Damage, Harm, KnownRegression
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.guests import naming
from nanny_ops.control.guests.store import record_store
from nanny_ops.control.holds.interface import Suspects
from nanny_ops.control.update_status.store.offered_store import Version
from nanny_ops.protocol import data_loss, held_text, result_record, search_result
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.condition import WORDS, Condition, Story
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.result_record import FieldName
from nanny_ops.protocol.text import local_times
from nanny_ops.protocol.text.clock import EPOCH
from nanny_ops.protocol.verdict import CODES, WAY_BACK, Breakage, TargetVerdict

RESTORED = "the rollback fixed the failure"
MENDED = "no longer needs repair"
UNCHECKED = "rolled back after the patch; no health check has run since"
#: The fields of a stored verdict that stay true; pending updates, for example, may have been installed since.
_LASTING: tuple[FieldName, ...] = (
    "status", "failure", "log", "cause", "repair", "downgraded", "safeguards", "data_loss", "kept_state", "recovery",
)  # fmt: skip


@dataclass(frozen=True, kw_only=True)
class TargetDetails:
    """A guest or a host with its condition, and with details if it needs attention or a failure still has effects."""

    name: str = ""
    condition: Condition = condition.WORKS
    story: Story | None = None
    #: When a patch has last added to the failure that the details describe.
    failed_at: datetime = EPOCH
    #: What its last regression check could not read.
    unread: str = ""
    #: A line for each failure that is not listed as needing attention.
    minor_failures: list[str] = field(default_factory=list)
    #: Whether its details are those of an outage or of an admin's failing check, for which no cause is known.
    is_urgent: bool = False
    #: The part of its next step that is about a downgrade.
    offer: downgrade_offer.Offer = field(default_factory=downgrade_offer.Offer)

    @property
    def needs_attention(self) -> bool:
        """Return whether an admin should read its failure details."""
        return self.condition.needs_attention or self.is_urgent

    @property
    def has_trouble(self) -> bool:
        """Return whether it needs attention, or has any failure after a patch."""
        return self.needs_attention or self.condition.has_failure

    @property
    def words(self) -> str:
        """Return its state for people; for a guest that works again after a rollback, they name the rollback."""
        return self.story.heading(self.condition) if self.story else self.condition.words


#: A target of which no failure is known.
SOUND = TargetDetails()


def at(tx: Tx, team_id: str, place: TargetId) -> TargetDetails:
    """Return the condition and failure details of one target."""
    return _of_histories(tx, team_id, {place: failure_history.at(tx, place)})[place]


def of_team(tx: Tx, team_id: str) -> dict[TargetId, TargetDetails]:
    """Return those of a team by place, also of destroyed guests; a target that is missing is :data:`SOUND`."""

    def read() -> dict[TargetId, TargetDetails]:
        searched = dict.fromkeys(searches.running(tx, team_id), FailureHistory())
        return _of_histories(tx, team_id, searched | failure_history.of_team(tx, team_id))

    return tx.found(("stories", team_id), read)


def by_id(tx: Tx, teams: Collection[str]) -> dict[str, TargetDetails]:
    """Return those of existing guests by their ids, and of hosts by those of their agents, as :func:`of_team` does."""
    return tx.found(("stories by id", *teams), lambda: _by_id(tx, teams))


def _by_id(tx: Tx, teams: Collection[str]) -> dict[str, TargetDetails]:
    found = {}
    for team_id in teams:
        if not (all_details := of_team(tx, team_id)):
            continue
        keys = {place: target_key.parse(place.key) for place in all_details}
        guests = {(guest.scope, str(guest.vmid)): guest for guest in record_store.names(tx, team_id)}
        agents = agent_store.get_many(tx, [key.agent_id for key in keys.values() if key.is_host])
        for place, key in keys.items():
            if guest := guests.get((place.scope, key.vmid)):
                found[guest.id] = replace(all_details[place], name=guest.name)
            elif (agent := agents.get(key.agent_id)) and agent.status != "revoked":
                found[agent.id] = replace(all_details[place], name=agent.hostname)
    return found


def unread(tx: Tx, teams: Collection[str]) -> dict[str, str]:
    """Return why a regression cannot be ruled out, by the name of each target whose last check was incomplete."""
    return {one.name: one.unread for one in by_id(tx, teams).values() if one.unread}


def weak_symptoms(tx: Tx, teams: Collection[str]) -> list[str]:
    """Return a line for each failure that has no known cause and is not urgent."""
    targets = sorted(by_id(tx, teams).values(), key=lambda one: one.name)
    return [f"{one.name}: {line}" for one in targets for line in one.minor_failures]


def of_verdict(order_id: str, verdict: TargetVerdict) -> Story:
    """Return the failure details that a verdict alone can tell, without actions."""
    breakage = verdict.breakage or Breakage()
    story = Story(
        order_id=order_id,
        symptom=breakage.symptom,
        is_restored=verdict.is_restored,
        log_line=breakage.line,
        log_source=breakage.subject,
    )
    return story.with_record(verdict.record())


def as_lasting_failure(story: Story, verdict: TargetVerdict) -> Story:
    """Return the failure details of a rollback that worked, and did not fix the failure."""
    code, discarded = CODES["loss_stays"], verdict.discarded()
    return story.replacing(
        code.words,
        status=code.fact,
        failure=Breakage(what=story.symptom).record().values("failure") or story.as_record().values("failure"),
        cause=None,
        planned=None,
        data_loss=[one for one in discarded if one != data_loss.UNCERTAIN] or data_loss.UNTIMED,
    )


def of_regression(tx: Tx, team_id: str, place: TargetId, own: FailureHistory, first: KnownRegression) -> Story:
    """Return the details of one failure of a target, with or without a cause."""
    named = naming.of_target(tx, team_id, place, own.name)
    return _with_offer(
        regression_details.of(own, first, named), downgrade_details.for_regression(tx, place, named, first)
    )


def _of_histories(tx: Tx, team_id: str, histories: Mapping[TargetId, FailureHistory]) -> dict[TargetId, TargetDetails]:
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
    found, running, downgrades = {}, searches.in_progress(tx, team_id), searches.running_downgrades(tx, team_id)
    for place, own in histories.items():
        if not own.is_open and place not in running:
            found[place] = SOUND
            continue
        named = naming.of_target(tx, team_id, place, own.name)
        held = suspects.own_held(place) if suspects else []
        told = _of_history(tx, place, own, named, held, ways.get(place))
        if search := running.get(place):
            lasting = held_versions.held(own, [one for one in held if one not in search.versions])
            story = search_details.while_running(told.story, search, own, lasting)
            told = replace(told, story=story, offer=downgrade_offer.Offer())
        elif told.story and place in downgrades:
            story = search_details.while_downgrading(told.story, downgrades[place])
            told = replace(told, story=story, offer=downgrade_offer.Offer())
        elif test := own.current_failed_test:
            told = replace(told, story=search_details.with_failed_test(told.story, test))
        found[place] = told
    return found


def _of_history(
    tx: Tx, place: TargetId, own: FailureHistory, named: str, held: list[Version], way: WayBack | None
) -> TargetDetails:
    if own.harm is not None and own.harm.is_repaired_by_downgrade:
        own = replace(
            own, harm=replace(own.harm, verdict=downgrade_repair.verdict_after_bisection(tx, own.harm.verdict))
        )
    told = TargetDetails(name=own.name, condition=condition.of(own), unread=" ".join(own.unread))
    first, offer, failed_at = own.first_symptom, downgrade_offer.Offer(), own.broken_at
    story: Story | None
    if own.damage is not None and way is not None and not own.damage.has_outlasted_rollback:
        story = _of_damage(own, own.damage, way, place.key, named)
        # A failed rollback can leave the guest stopped, locked and partly restored, so that no downgrade can run.
        if not (way.is_taken or own.damage.is_only_doubt or own.damage.known_verdict.reason(Outcome.ROLLBACK_FAILED)):
            offer = downgrade_details.for_damage(tx, place, named, own)
            story = _with_offer(story, offer)
    elif (loss := own.damage or own.loss) is not None:
        story, failed_at = _of_lasting_failure(own, loss, named), own.broken_at if own.damage else own.lost_at
    else:
        story = _of_working(own, held, named)
        if first is not None and not own.is_hopeless:
            offer = downgrade_details.for_regression(tx, place, named, first)
            # A minor failure does not replace the failure details of a failed patch.
            if first.needs_attention or not (story and (own.harm or own.is_half_installed)):
                story = regression_details.of(own, first, named).adding(note=regression_details.notes(own, but=first))
                story = _with_held(_with_offer(story, offer), own, held)
                return _with_failures(replace(told, story=story, offer=offer), own)
            if not story.next_step:
                story = story.adding(note=offer.notes, action=offer.actions)
    if notes := regression_details.notes(own):
        story = (story or Story()).adding(note=notes)
    minor = [] if told.needs_attention else regression_details.lines(own.failures)
    story = story and _with_held(story, own, held)
    return replace(told, story=story, offer=offer, failed_at=failed_at, minor_failures=minor)


def _with_held(story: Story, own: FailureHistory, held: list[Version]) -> Story:
    return replace(story, held=held_versions.with_proofs(own, held)).replacing(held=held_versions.held(own, held))


def _with_failures(told: TargetDetails, own: FailureHistory) -> TargetDetails:
    """Complete a target whose details are those of its most serious failure."""
    urgent = [one for one in own.failures if one.needs_attention]
    return replace(
        told,
        failed_at=max(one.found_at for one in urgent or own.failures),
        is_urgent=bool(urgent) and own.regression is None,
        minor_failures=[] if urgent else regression_details.lines(own.failures),
    )


def _with_offer(story: Story, offer: downgrade_offer.Offer) -> Story:
    """Put the downgrade before the other actions, since it discards no data."""
    record = story.as_record()
    if offer.status:
        rest: list[str | Advice] = [*record.values("status"), *record.advice()]
        brief = story.replacing(status=offer.status, action=offer.actions).adding(note=[*offer.notes, *rest])
        return replace(brief, way_back=offer.command, is_brief=True)
    others = record.advice()
    if offer.command and others:  # the repair is an alternative to the downgrade, and not its next step
        others = [Advice.of("or ", others[0]), *others[1:]]
    story = story.replacing(action=[*offer.actions, *others]).adding(note=offer.notes)
    return replace(story, way_back=offer.command or story.way_back)


def _of_damage(own: FailureHistory, damage: Damage, way: WayBack, target: str, named: str) -> Story:
    verdict = damage.known_verdict
    if not (way.snapshot or way.has_backup):
        verdict = verdict.without(*WAY_BACK)
    story = _of_stored(damage, verdict)
    patch = Action.PATCH(named)
    if way.is_taken and not verdict.reason(Outcome.ROLLED_BACK, Outcome.ROLLBACK_FAILED):
        story = story.replacing(
            "rolled back, but not checked since",
            status=UNCHECKED,
            data_loss=data_loss.UNTIMED,
            action=Advice.of("run ", patch, ", which checks that the guest works again"),
        )
    else:
        remedies = verdict.repair_only().actions(target, damage.order_id, way.snapshot, guest=named)
        when = "" if damage.is_only_doubt else "after any of these steps, "
        check = Advice.of(
            f"{when}run ", patch, ", which repeats the health check and installs all updates that are not held"
        )
        story = story.adding(action=[*remedies, check, _accept(named)])
    causes = held_versions.guess(own) or story.as_record().values("cause") or _causes(own)
    return replace(
        story.replacing(cause=causes).adding(note=_unrepaired(own.damaged_at)),
        way_back=Action.ROLL_BACK(way.snapshot).command if way.snapshot and verdict.may_go_back else "",
    )


def _of_lasting_failure(own: FailureHistory, loss: Damage, named: str) -> Story:
    return as_lasting_failure(_of_stored(loss, loss.known_verdict), loss.known_verdict).adding(
        note=_unrepaired(loss.since or own.lost_at),
        planned=None if own.damage or own.is_hopeless else "later runs continue to install updates",
        action=[*CODES["loss_stays"].actions, _accept(named)],
    )


def _of_stored(damage: Damage, verdict: TargetVerdict) -> Story:
    if damage.verdict is None:
        return Story(order_id=damage.order_id, symptom=damage.text).replacing(verdict.record().headline)
    return _of_earlier(damage.order_id, verdict)


def _of_earlier(order_id: str, verdict: TargetVerdict) -> Story:
    """Return what is still true of the verdict on an earlier patch."""
    story = of_verdict(order_id, verdict.without("queued", "running"))
    return story.with_record(story.as_record().only(*_LASTING))


def _unrepaired(since: datetime) -> str:
    return f"no health check has passed since the patch of {local_times.moment(since)}"


def _accept(named: str) -> Advice:
    return Advice.of(
        "to accept the current state as normal and install updates again, run ", Action.ACCEPT_FAILURE(named)
    )


def _of_working(own: FailureHistory, held: list[Version], named: str) -> Story | None:
    """Return the failure details of a target that works, for as long as its failure keeps an update from it."""
    harm = own.harm
    if not (held or (harm and harm.order_id == own.order_id) or own.is_hopeless or own.is_half_installed):
        return None
    story = _of_undone(own) if harm is None else _of_harm(own, harm)
    if own.is_hopeless:
        action = Advice.of(
            "find the cause, then run ", Action.PATCH(named), "; scheduled runs resume once an update is installed"
        )
        return story.replacing(WORDS["given_up"], status=next_steps.suspension(own), action=action)
    if own.is_half_installed:
        return story.adding(action=next_steps.repair_action(named))
    if own.versions.needs_admin:
        return story.adding(action=held_versions.search_by_hand(named))
    return story.adding(planned=held_versions.OTHERS_CONTINUE if held else "the next patch retries the updates")


def _of_undone(own: FailureHistory) -> Story:
    """Return the details of a target whose held versions come from no failed patch, or from one that is not stored."""
    ended, was_rolled_back = downgrade_offer.ended(own), not set(own.undone) <= set(own.downgraded)
    record = result_record.of(
        "rolled back by an admin" if was_rolled_back else "downgraded" if own.undone else "updates held",
        status=ended,
        cause=_causes(own),
        data_loss=data_loss.UNTIMED if was_rolled_back else None,
    )
    return Story(is_brief=bool(ended)).with_record(record)


def _of_harm(own: FailureHistory, harm: Harm) -> Story:
    story = _of_earlier(harm.order_id, _as_held(harm.verdict, own))
    if story.is_restored:
        story = story.replacing(status=RESTORED)
    # The node's suspect has its reason, but a confirmed cause is better.
    breakage = harm.verdict.breakage or Breakage()
    is_still_blamed = {name for name, _ in own.versions.blamed} == {breakage.package, *breakage.alike}
    if not story.cause or not (harm.order_id == own.order_id or is_still_blamed) or own.versions.confirmed:
        story = story.replacing(cause=_causes(own, but=held_versions.unblamed(own)))
    if harm.rollbacks:
        return story.replacing(search_result.ROLLED_BACK, data_loss=harm.discarded())
    return story


def _as_held(verdict: TargetVerdict, own: FailureHistory) -> TargetVerdict:
    """Return a verdict without the downgraded updates that a bisection or a patch has installed since."""
    if verdict.repair is None or not verdict.repair.has_worked:
        return verdict
    numbers = {number for _, number in own.suspects}
    still = [one for one in verdict.repair.downgraded if one.version in numbers]
    return replace(verdict, repair=replace(verdict.repair, downgraded=still or verdict.repair.downgraded))


def _causes(own: FailureHistory, but: Collection[Version] = ()) -> list[str]:
    versions = (*own.versions.blamed, *own.versions.confirmed, *own.versions.undecided)
    proofs = {one: own.proof_of(one) for one in versions}
    proofs.update((one, "guest") for one in held_versions.confirmed_by_downgrade(own) if one in own.undone)
    unconfirmed = [one for one in own.undone if proofs.get(one) != "guest" and one not in own.versions.undecided]
    unconfirmed = [one for one in unconfirmed if one not in but]
    return [*held_text.causes(proofs), *held_versions.undone(unconfirmed, own.downgraded)]
