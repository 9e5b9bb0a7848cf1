"""The downgrade that the story of a target offers; ``downgrade_story`` has the words after one."""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import left_alone
from nanny_ops.control.fleet.store import patch_status_store, selection_store
from nanny_ops.control.fleet.store.patch_status_store import Upkeep
from nanny_ops.control.patching import downgrade as patch_downgrade
from nanny_ops.control.patching import hold, image
from nanny_ops.control.patching.estimate import Place
from nanny_ops.control.patching.failure import downgrade_search, recent_updates
from nanny_ops.control.patching.failure.failure_history import FailureHistory
from nanny_ops.control.patching.failure.known_regression import ERROR_LINE, KnownRegression
from nanny_ops.control.patching.store import hold_store
from nanny_ops.control.support.name_list import join_names
from nanny_ops.control.support.validators import is_package
from nanny_ops.diagnosis import foreign_words
from nanny_ops.diagnosis.blame import judge
from nanny_ops.protocol import downgrade, updater
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.exclusion import TAG
from nanny_ops.protocol.image_name import is_image, names_one_image
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.regression import FAILS, Regression
from nanny_ops.protocol.text.clock import EPOCH, parse_reported

#: The signal of a crash. Its node closes that when the suspect goes, since no success can show its end.
CRASH = "process"
VENDOR_RISK = "With --allow-vendor the older version may damage that data, so it needs a new snapshot or backup."
#: The suspects outside a search that get a command of their own.
MAX_BY_NAME = 2


@dataclass(frozen=True)
class Offer:
    """Sentences for the next step, and the command in them that changes the target; empty if there is none."""

    text: str = ""
    command: str = ""
    #: After a downgrade, the sentence with which the story begins; the text is then its only next step.
    state: str = ""


@dataclass(frozen=True, kw_only=True)
class _Target:
    """What the commands of an offer depend on."""

    named: str
    is_host: bool
    is_excluded: bool
    #: The time of its last check. A story has no clock, and each check drops the updates that have expired.
    seen_at: datetime

    def command(self, *words: str) -> str:
        return command(self.named, *words, *(["--ignore-exclusion"] if self.is_excluded else []))


def command(named: str, *words: str) -> str:
    """Return the command line; ``named`` stands for the target."""
    return shlex.join(["nanny-ops", "patch", "downgrade", named, *words])


def reinstall_command(named: str, updates: Sequence[RecentUpdate], *, is_excluded: bool) -> str:
    """Return the command that installs downgraded updates again; only with an image does it install others too."""
    packages = [one for update in updates for one in update.packages]
    names = ",".join(one.name for one in packages if one.is_upgrade and is_plain_name(one.name))
    removal = [] if all(one.is_upgrade for one in packages) else ["--dist-upgrade"]
    choice = ["--images"] if any(is_image(one.name) for one in packages) else ["--only", names]
    exclusion = ["--ignore-exclusion"] if is_excluded else []
    return shlex.join(["nanny-ops", "patch", named, *removal, *choice, "--include-held", names, *exclusion])


def is_plain_name(name: str) -> bool:
    """Return whether a name from a guest is that of a package or an image, and so can stand in a command."""
    return is_package(name) or names_one_image(name)


def for_regression(tx: Tx, place: Place, named: str, known: KnownRegression) -> Offer:
    """Return the offer for an open regression."""
    blame = judge(known.symptom)
    own = Offer() if blame.is_foreign else _for_own_updates(tx, place, named, known)
    if blame.first_foreign is None:
        return own
    # Its command is for the target's own shell, and so is not that of the offer.
    by_hand = foreign_words.way_back(blame.first_foreign)
    texts = [by_hand, own.text] if blame.suspects[0].foreign else [own.text, by_hand]
    return Offer(" ".join(texts).strip(), own.command)


def _for_own_updates(tx: Tx, place: Place, named: str, known: KnownRegression) -> Offer:
    likely = [one.name for one in judge(known.symptom).likely if one.is_installed]
    suspects = [one.name for one in judge(known.symptom).suspects if one.is_installed and not one.foreign]
    return of(tx, place, named, likely, known.since, suspects)


def for_damage(tx: Tx, place: Place, named: str, own: FailureHistory) -> Offer:
    """Return the offer for a target that a patch has left broken."""
    suspects = [name for name, _ in own.candidates or own.search.guessed]
    return of(tx, place, named, [name for name, _ in own.likely], own.damaged_at, suspects)


def ended(own: FailureHistory) -> str:
    """Return a sentence if a check has shown the end of a symptom after the downgrade of one of its suspects."""
    downgraded = set(own.downgraded).intersection(own.undone)
    over = [one for one in own.regressions if not (one.symptom.is_open or (not one.is_regression))]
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


def of(
    tx: Tx, place: Place, named: str, likely: Sequence[str], since: datetime = EPOCH, suspects: Sequence[str] = ()
) -> Offer:
    """Return the offer for a symptom since some time; without ``likely`` packages that is the search."""
    status = patch_status_store.find(tx, *place)
    record = recent_updates.record_of(status)
    # A guest has chosen these names, and a next step quotes nothing that could pass for a further command.
    recent = [one for one in recent_updates.of(tx, status) if is_plain_name(one.source)]
    if status is not None and any(is_image(one.source) for one in recent) and not _allows_images(tx, status):
        recent = [one for one in recent if not is_image(one.source)]
    updates = [one for one in recent if record.tried.get(one.source, EPOCH) <= since]
    if status is None or not updates or not _is_allowed(tx, status):
        return Offer()
    seen_at, key = status.tried_at or EPOCH, target_key.parse(status.target)
    target = _Target(named=named, is_host=key.is_host, is_excluded=has_exclusion(tx, status), seen_at=seen_at)
    names = [*likely, *suspects]
    suspected = list({one.source: one for name in names for one in updates if one.has(name)}.values())
    scope = downgrade_search.scope([*suspected, *updates], _holds(tx, status, updates, seen_at), seen_at)
    left_out = {one.source: scope.left_out[one.source] for one in suspected if one.source in scope.left_out}
    known = [*recent, *(one.update for one in record.downgraded)]
    plain = [name for name in names if is_plain_name(name.removeprefix(updater.PREFIX))]
    unlisted = [name for name in plain if not downgrade.named(known, [name])]
    left_out |= dict.fromkeys(unlisted, downgrade_search.NO_DOWNGRADE)
    if likely and is_image(likely[0]) and likely[0] in unlisted:  # the search would only try innocent packages
        return Offer()
    if downgrade.named(suspected, likely):
        found = _with_likely(target, suspected[0], scope.tried, left_out)
    else:
        found = _without_likely(target, suspected, scope.tried, left_out)
    if target.is_excluded and found.command:
        return _joined(found, Offer("--ignore-exclusion changes the guest although an admin has excluded it."))
    return found


def _with_likely(target: _Target, update: RecentUpdate, tried: Sequence[str], left_out: dict[str, str]) -> Offer:
    own = _of_suspect(update, target)
    if set(tried) <= {update.source} or is_image(update.source):
        return own
    search = f"If that update is not the cause, '{target.command('--search')}' tries the others."
    others = {name: why for name, why in left_out.items() if name != update.source}
    return _joined(own, Offer(search), Offer(downgrade_search.omission(others)))


def _without_likely(
    target: _Target, suspected: Sequence[RecentUpdate], tried: Sequence[str], left_out: dict[str, str]
) -> Offer:
    apart = [_of_suspect(one, target) for one in suspected if one.source in left_out]
    by_name = [one for one in apart if one.command][:MAX_BY_NAME]
    if left_out and not any(one.source in tried for one in suspected):  # a search would only try innocent updates
        listing = f"No search can try {join_names(left_out)}; '{command(target.named)}' lists the recent updates."
        return _joined(Offer(listing), *by_name)
    if not tried:
        return Offer()
    line = target.command("--search")
    search = Offer(f"To look for a faulty update and take it back with all data kept, run '{line}'.", line)
    return _joined(search, Offer(downgrade_search.omission(left_out)), *by_name)


def _joined(*parts: Offer) -> Offer:
    text = " ".join(one.text for one in parts if one.text)
    return Offer(text, next((one.command for one in parts if one.command), ""))


def _of_suspect(update: RecentUpdate, target: _Target) -> Offer:
    refusal = downgrade.refusal(update.source, [update], target.seen_at)
    fix = " That removes a security fix." if any(one.security for one in update.packages) else ""
    if refusal is None:
        line = target.command(update.source)
        return Offer(f"To take the update of {update.source} back and keep all data, run '{line}'.{fix}", line)
    if refusal.code == "vendor":
        risk = f"The update of {update.source} counts as a vendor's release, and may have migrated its data."
        if target.is_host:
            return Offer(f"{risk} A host has no snapshot, so it is not downgraded; install the older version by hand.")
        line = target.command(update.source, "--allow-vendor")
        return Offer(f"{risk} If its maker supports going back, run '{line}'.{fix} {VENDOR_RISK}", line)
    if refusal.code in {"kernel", "certificates"}:
        return Offer(refusal.text)
    return Offer(f"The previous version of {update.source} is not saved, so it cannot be downgraded.")


def has_exclusion(tx: Tx, status: Upkeep | None) -> bool:
    """Return whether a command that changes a target needs ``--ignore-exclusion``, as of its last check."""
    if status is None:
        return False
    now = status.tried_at or EPOCH
    team_id, place = status.team_id, (status.scope, target_key.parse(status.target).vmid)
    guests = tx.found(("maybe excluded", team_id), lambda: selection_store.maybe_excluded(tx, [team_id], TAG))
    return any((one.scope, str(one.vmid)) == place and left_alone.exclusion_of(one, now) for one in guests)


def _holds(tx: Tx, status: Upkeep, updates: Sequence[RecentUpdate], now: datetime) -> list[str]:
    """Return the patterns that users hold on a target. Lists ask for many, so one query rules most of them out."""
    anywhere = [one.package for one in hold_store.active(tx, status.team_id, EPOCH)]
    if not any(downgrade_search.is_held(one, anywhere) for one in updates):
        return []
    key = (status.agent_id or "", "host" if target_key.parse(status.target).is_host else status.target)
    return hold.patterns_by_target(tx, status.team_id, [key], now)[key]


def _is_allowed(tx: Tx, status: Upkeep) -> bool:
    agent = _agent(tx, status)
    return agent is None or patch_downgrade.is_allowed(tx, agent, target_key.parse(status.target).vmid or "host")


def _allows_images(tx: Tx, status: Upkeep) -> bool:
    agent = _agent(tx, status)
    return agent is None or not image.obstacle(tx, agent)


def _agent(tx: Tx, status: Upkeep) -> agent_store.Agent | None:
    return tx.found(("downgrading agent", status.agent_id), lambda: agent_store.find(tx, status.agent_id or ""))
