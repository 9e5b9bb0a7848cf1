"""The downgrade that the story of a target offers, and what that story says after one."""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.store.patch_status_store import Upkeep
from nanny_ops.control.patching import downgrade as patch_downgrade
from nanny_ops.control.patching.estimate import Place
from nanny_ops.control.patching.failure import recent_updates
from nanny_ops.control.patching.failure.failure_history import FailureHistory
from nanny_ops.control.patching.failure.known_regression import ERROR_LINE, KnownRegression
from nanny_ops.control.patching.failure.recent_updates import Downgraded
from nanny_ops.control.support.name_list import join_names
from nanny_ops.control.support.validators import is_package
from nanny_ops.diagnosis import foreign_words
from nanny_ops.protocol import downgrade
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.image_name import is_image
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.regression import FAILS, Regression
from nanny_ops.protocol.text.clock import EPOCH, parse_reported

#: The signal of a crash. Its node closes that when the suspect goes, since no success can show its end.
CRASH = "process"


@dataclass(frozen=True)
class Offer:
    """Sentences for the next step, and the command in them that changes the target; empty if there is none."""

    text: str = ""
    command: str = ""


def command(named: str, *words: str) -> str:
    """Return the command line; ``named`` stands for the target."""
    return shlex.join(["nanny-ops", "patch", "downgrade", named, *words])


def reinstall_command(named: str, updates: Sequence[RecentUpdate]) -> str:
    """Return the command that installs downgraded updates again, and nothing else."""
    packages = [one for update in updates for one in update.packages]
    names = ",".join(one.name for one in packages if one.is_upgrade and is_package(one.name))
    removal = [] if all(one.is_upgrade for one in packages) else ["--dist-upgrade"]
    return shlex.join(["nanny-ops", "patch", named, *removal, "--only", names, "--include-held", names])


def for_regression(tx: Tx, place: Place, named: str, known: KnownRegression) -> Offer:
    """Return the offer for an open regression; after a downgrade, none until the symptom has shown again."""
    blame = known.blame
    if known.symptom.state == FAILS and any(one.still_runs for one in blame.likely or blame.suspects):
        return Offer("Restart the service: a suspect has been replaced, but its process is older than that.")
    own = Offer() if blame.is_foreign else _for_own_updates(tx, place, named, known)
    if blame.first_foreign is None:
        return own
    # Its command is for the target's own shell, and so is not that of the offer.
    by_hand = foreign_words.way_back(blame.first_foreign)
    texts = [by_hand, own.text] if blame.suspects[0].foreign else [own.text, by_hand]
    return Offer(" ".join(texts).strip(), own.command)


def _for_own_updates(tx: Tx, place: Place, named: str, known: KnownRegression) -> Offer:
    symptom = known.symptom
    if known.suspects and is_image(known.suspects[0][0]):  # the search would only try innocent packages
        return Offer()
    likely = [one.name for one in known.blame.likely if one.is_installed]
    done = _downgraded_since(tx, place, known.since)
    if not done:
        return of(tx, place, named, likely, known.since)
    if known.last_seen_at < done[-1].at or not has_failed_since(symptom, done[-1].at):
        return Offer(
            f"Whether the downgrade of {_sources(done)} has ended this is not known yet; a later check will tell."
        )
    again = reinstall_command(named, [one.update for one in done])
    further = of(tx, place, named, likely, known.since)
    text = f"The downgrade of {_sources(done)} has not ended this; '{again}' undoes it. {further.text}"
    return Offer(text.strip(), further.command)


def for_damage(tx: Tx, place: Place, named: str, own: FailureHistory) -> Offer:
    """Return the offer for a target that a patch has left broken."""
    further = of(tx, place, named, [name for name, _ in own.likely], own.damaged_at)
    if not (done := _downgraded_since(tx, place, own.damaged_at)):
        return further
    again = reinstall_command(named, [one.update for one in done])
    text = f"No check has shown it working since the downgrade of {_sources(done)}; '{again}' undoes that."
    return Offer(f"{text} {further.text}".strip(), further.command)


def ended(own: FailureHistory) -> str:
    """Return a sentence if a check has shown the end of a symptom after the downgrade of one of its suspects."""
    downgraded = set(own.downgraded).intersection(own.undone)
    over = [one for one in own.regressions if not (one.symptom.is_open or one.is_note)]
    over = [one for one in over if one.symptom.signal != ERROR_LINE]  # its node closes that like a crash
    if signals := {one.symptom.signal for one in over if downgraded.intersection(one.suspects)}:
        return (
            "No crash was seen since a downgrade." if CRASH in signals else "The symptom has ended after a downgrade."
        )
    return "It needs no repair since a downgrade." if downgraded and own.restored_at >= own.undone_at else ""


def has_failed_since(symptom: Regression, changed_at: datetime) -> bool:
    """Return whether a check after a change has seen a symptom. It also stays open while it cannot be read."""
    last_at = parse_reported(symptom.last_at) or EPOCH
    return symptom.state == FAILS and last_at >= changed_at.replace(microsecond=0)


def of(tx: Tx, place: Place, named: str, likely: Sequence[str], since: datetime = EPOCH) -> Offer:
    """Return the offer for a symptom since some time; without ``likely`` packages that is the search."""
    status = patch_status_store.find(tx, *place)
    # A guest has chosen these names, and a next step quotes nothing that could pass for a further command.
    updates = [one for one in recent_updates.of(tx, status) if is_package(one.source)]
    tried = recent_updates.record_of(status).tried
    updates = [one for one in updates if tried.get(one.source, EPOCH) <= since]
    if status is None or not updates or not _is_allowed(tx, status):
        return Offer()
    seen_at = status.tried_at or EPOCH  # a story has no clock, and each check drops the updates that have expired
    possible = [one for one in updates if not downgrade.refusal(one.source, [one], seen_at)]
    search = command(named, "--search")
    likeliest = next((one for name in likely for one in updates if one.has(name)), None)
    if likeliest is None:
        text = f"To find the update and take it back with all data kept, run '{search}'."
        return Offer(text, search) if possible else Offer()
    own = _of_suspect(likeliest, named, seen_at)
    if any(one != likeliest for one in possible):
        return Offer(f"{own.text} If that update is not the cause, '{search}' tries the others.", own.command)
    return own


def _of_suspect(update: RecentUpdate, named: str, now: datetime) -> Offer:
    refusal = downgrade.refusal(update.source, [update], now)
    line = command(named, update.source)
    if refusal is None:
        fix = " That removes a security fix." if any(one.security for one in update.packages) else ""
        return Offer(f"To take the update back and keep all data, run '{line}'.{fix}", line)
    if refusal.code == "vendor":
        line = command(named, update.source, "--allow-vendor")
        risk = f"The update of {update.source} counts as a vendor's release, and may have migrated its data."
        return Offer(f"{risk} If its maker supports going back, run '{line}'.", line)
    if refusal.code in {"kernel", "certificates"}:
        return Offer(refusal.text)
    return Offer(f"The previous version of {update.source} is not saved, so it cannot be downgraded.")


def _downgraded_since(tx: Tx, place: Place, since: datetime) -> list[Downgraded]:
    found = recent_updates.record_of(patch_status_store.find(tx, *place)).downgraded
    return [one for one in found if one.at >= since and is_package(one.update.source)]


def _sources(done: Sequence[Downgraded]) -> str:
    return join_names(one.update.source for one in done)


def _is_allowed(tx: Tx, status: Upkeep) -> bool:
    agent = tx.found(("downgrading agent", status.agent_id), lambda: agent_store.find(tx, status.agent_id or ""))
    return agent is None or patch_downgrade.is_allowed(tx, agent, target_key.parse(status.target).vmid or "host")
