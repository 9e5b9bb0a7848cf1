"""The downgrade that the story of a target offers; ``downgrade_story`` has the words after one."""

import shlex
from collections.abc import Mapping, Sequence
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
from nanny_ops.control.patching.failure.known_regression import CRASH, KnownRegression
from nanny_ops.control.patching.store import hold_store
from nanny_ops.control.support.name_list import join_names
from nanny_ops.control.support.validators import is_package
from nanny_ops.diagnosis import failure_cause, foreign_words
from nanny_ops.protocol import downgrade, updater
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.exclusion import TAG
from nanny_ops.protocol.image_name import is_image, names_one_image
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.regression import FAILS, Regression
from nanny_ops.protocol.text.clock import EPOCH, parse_reported

VENDOR_RISK = "With --allow-vendor the older version may damage that data, so it needs a new snapshot or backup."
FOREIGN = "installed outside nanny-ops"
TRIED = "The last search found no faulty update."


@dataclass(frozen=True)
class Offer:
    """Sentences for the next step, and the command in them that changes the target; empty if there is none."""

    text: str = ""
    command: str = ""
    #: After a downgrade, the sentence with which the story begins; the text is then its only next step.
    state: str = ""
    #: Why there is no offer, as a sentence.
    obstacle: str = ""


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
    """Return the downgrade of a failure's cause; without a cause the search, or else an investigation."""
    cause = [one for one in known.cause.updates if one.is_installed] if known.cause else []
    if cause and cause[0].foreign:
        return Offer(foreign_words.way_back(cause[0]))  # its command is for the target's own shell
    used = [one for one in known.symptom.suspects if one.is_installed]
    own = [one.name for one in failure_cause.own_updates(known.symptom) if one.is_installed]
    others = {one.source or one.name: FOREIGN for one in used if one.foreign}
    others |= {name: downgrade_search.NO_DOWNGRADE for name in own if updater.is_application(name)}
    found = of(tx, place, named, [one.name for one in cause], known.since, own, others)
    if not found.obstacle:
        return found
    if cause:
        return Offer(f"{found.obstacle} Install the older version by hand, or go back to a snapshot or backup.")
    return Offer(f"{found.obstacle} To look for the cause, run 'nanny-ops investigate {named}'.")


def for_damage(tx: Tx, place: Place, named: str, own: FailureHistory) -> Offer:
    """Return the offer for a target that a patch has left broken."""
    suspects = [name for name, _ in own.candidates or own.search.guessed]
    return of(tx, place, named, [name for name, _ in own.likely], own.damaged_at, suspects)


def ended(own: FailureHistory) -> str:
    """Return a sentence if a check has shown the end of a symptom after the downgrade of one of its suspects."""
    downgraded = set(own.downgraded).intersection(own.undone)
    over = [one for one in own.regressions if not one.symptom.is_open and downgraded.intersection(one.likely)]
    if any(one.confirmed for one in over):
        return "The symptom has ended after a downgrade."
    if any(one.symptom.signal == CRASH for one in over):
        return "No crash was seen since a downgrade."
    return "It needs no repair since a downgrade." if downgraded and own.restored_at >= own.undone_at else ""


def has_failed_since(symptom: Regression, changed_at: datetime) -> bool:
    """Return whether a check after a change has seen a symptom. It also stays open while it cannot be read."""
    last_at = parse_reported(symptom.last_at) or EPOCH
    return symptom.state == FAILS and last_at >= changed_at.replace(microsecond=0)


def of(
    tx: Tx,
    place: Place,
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
        return Offer(obstacle="The policy or the agent of its node allows no downgrade and no search.")
    left_out = {name: why for name, why in (others or {}).items() if is_plain_name(name.removeprefix(updater.PREFIX))}
    if any(is_image(one.source) for one in recent) and not _allows_images(tx, status):
        left_out |= {one.source: "the node's policy forbids that" for one in recent if is_image(one.source)}
        recent = [one for one in recent if not is_image(one.source)]
    record = recent_updates.record_of(status)
    updates = [one for one in recent if record.tried.get(one.source, EPOCH) <= since]
    seen_at, key = status.tried_at or EPOCH, target_key.parse(status.target)
    target = _Target(named=named, is_host=key.is_host, is_excluded=has_exclusion(tx, status), seen_at=seen_at)
    if causes := downgrade.named(updates, likely):
        found = _of_suspect(causes[0], target)
    elif likely and not downgrade.named([*recent, *(one.update for one in record.downgraded)], likely):
        found = Offer(obstacle="nanny-ops cannot downgrade that update.")
    else:
        found = _search(target, updates, _holds(tx, status, updates, seen_at) if updates else [], own, left_out)
        if len(updates) < len(recent):
            found = Offer(obstacle=TRIED) if found.obstacle else _joined(Offer(TRIED), found)
    if target.is_excluded and found.command:
        return _joined(found, Offer("--ignore-exclusion changes the guest although an admin has excluded it."))
    return found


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
    line = target.command("--search", *(["--allow-vendor"] if with_vendors else []))
    search = Offer(f"To test whether an update causes the failure, run '{line}'.", line)
    risk = f"The update of {join_names(vendors)} may have migrated data. {VENDOR_RISK}"
    return _joined(
        search, Offer(risk if with_vendors else "It keeps all data."), Offer(downgrade_search.omission(left_out))
    )


def _no_search(left_out: dict[str, str]) -> str:
    listed = join_names(f"{name} ({why})" for name, why in left_out.items())
    return f"No search is possible, because no recent update can be downgraded{f': {listed}' if listed else ''}."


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
