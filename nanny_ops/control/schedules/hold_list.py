"""What is held back: the holds of users and the team's suspects, as one list."""

import shlex
from collections import defaultdict
from collections.abc import Callable, Collection, Sequence
from dataclasses import replace
from datetime import datetime

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import user_store
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import held_versions
from nanny_ops.control.fleet import selection
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.holds import release as suspect_release
from nanny_ops.control.holds import skips
from nanny_ops.control.holds.interface import (
    HeldSuspect,
    HoldReach,
    describe_unheld_pins,
    find_proposed_holds,
    held_suspects_of_teams,
    hold_response,
    is_pin_pending,
    pin_coverage,
    remove_ended_pins,
    remove_hold,
    unheld_pins_of_teams,
    visible_hold,
)
from nanny_ops.control.holds.store import hold_store
from nanny_ops.control.holds.store.hold_store import HeldPackage
from nanny_ops.control.support.name_list import join_names
from nanny_ops.control.update_status.package_pattern import first_match, matches_of, matching
from nanny_ops.control.update_status.store import package_store
from nanny_ops.control.update_status.store.package_store import UNCOUNTED, Package, PackageFilter
from nanny_ops.errors import NotFound
from nanny_ops.protocol import held_text
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.hold import PackageException, ProposedHold
from nanny_ops.protocol.patch_order import HoldScope
from nanny_ops.protocol.text.clock import stamp


def page(
    tx: Tx, teams: Collection[str], limit: int, offset: int, now: datetime, *, ended: bool, suspects: bool, prefix: str
) -> tuple[list[PackageException], int]:
    """Return a page and the total: first the ``suspects``, then the holds of users, newest first."""
    first = [_of_suspect(item) for item in held_suspects_of_teams(tx, teams)] if suspects else []
    first = [item for item in first if item.id.startswith((prefix.lower(), f"exception-{prefix.lower()}"))]
    shown = first[offset : offset + limit]
    if shown and offset == 0:
        shown[0] = replace(shown[0], hint=describe_unheld_pins(unheld_pins_of_teams(tx, teams)))
    rows, total = hold_store.page(
        tx, teams, limit - len(shown), max(0, offset - len(first)), None if ended else now, prefix
    )
    return [*shown, *(of_user(tx, row, now) for row in rows)], len(first) + total


def get(tx: Tx, person: Person, key: str, now: datetime, target_id: str = "") -> PackageException:
    """Return a hold of either kind. Raises NotFound."""
    suspect = _suspect_on(tx, person, key, target_id) if target_id else _suspect(tx, person, key)
    if suspect:
        siblings = _siblings(tx, suspect, for_all=not target_id)
        return replace(_of_suspect(suspect), siblings=[one.package for one in siblings])
    return of_user(tx, visible_hold(tx, person, key), now)


def release(
    tx: Tx, person: Person, key: str, now: datetime, *, with_siblings: bool = False
) -> HeldPackage | PackageException:
    """End a hold of either kind; return the row of a user's, or the suspect. Raises NotFound, Forbidden.

    Only the console ends a suspect ``with_siblings``: a program that releases each listed hold must find them all.
    """
    suspect = _suspect(tx, person, key)
    if suspect is None:
        return remove_hold(tx, person, key, now)
    person.require(suspect.team_id, "operator", "patch")
    return _release(tx, suspect, now, "", with_siblings=with_siblings)


def release_for(tx: Tx, person: Person, key: str, target_id: str, now: datetime) -> PackageException:
    """Release a suspect for one guest or agent; it stays held for the others. Raises NotFound, Forbidden."""
    suspect = _suspect_on(tx, person, key, target_id)
    person.require(suspect.team_id, "operator", "patch")
    return _release(tx, suspect, now, target_id, with_siblings=False)


def plan_release(
    tx: Tx, person: Person, key: str, target_id: str, *, with_siblings: bool
) -> list[suspect_release.Change]:
    """Return what the release of a suspect would change, for one target or without an id for all. Raises NotFound."""
    suspect = _suspect_on(tx, person, key, target_id) if target_id else _suspect(tx, person, key)
    if suspect is None:
        return []
    siblings = _siblings(tx, suspect, for_all=not target_id) if with_siblings else []
    return _plan(tx, suspect, siblings, for_all=not target_id)


def _siblings(tx: Tx, suspect: HeldSuspect, *, for_all: bool) -> list[HeldSuspect]:
    """Return the other holds of its source package; a package seldom installs without those."""
    if not suspect.siblings:
        return []
    held = held_suspects_of_teams(tx, [suspect.team_id])
    siblings = [one for one in held if (one.package, one.version) in suspect.siblings]
    if for_all:
        return [one for one in siblings if one.undone_on == suspect.undone_on]
    return [one for one in siblings if one.targets.keys() & suspect.targets.keys()]


def _plan(tx: Tx, suspect: HeldSuspect, siblings: list[HeldSuspect], *, for_all: bool) -> list[suspect_release.Change]:
    versions = [(one.package, one.version) for one in (suspect, *siblings)]
    if for_all:
        return suspect_release.for_all(tx, suspect.team_id, versions, suspect.undone_on)
    return [suspect_release.for_one(tx, place, versions) for place in suspect.targets]


def _suspect_on(tx: Tx, person: Person, key: str, target_id: str) -> HeldSuspect:
    if suspect := _suspect(tx, person, key):
        for place, target in suspect.targets.items():
            if _key(target) == target_id:
                return replace(suspect, targets={place: target})
    raise NotFound(
        Advice.of("No such suspected update is held for this target; ", Action.LIST_HOLDS(), " shows all holds."),
        field="target_id",
    )


def _release(tx: Tx, suspect: HeldSuspect, now: datetime, target_id: str, *, with_siblings: bool) -> PackageException:
    siblings = _siblings(tx, suspect, for_all=not target_id)
    also_ended = siblings if with_siblings else []
    suspect_release.make(tx, suspect.team_id, _plan(tx, suspect, also_ended, for_all=not target_id))
    where = {"target": target_id} if target_id else {}
    for held in map(_of_suspect, (suspect, *also_ended)):
        detail = {"package": held.package, "version": held.version, "reason": held.reason, "held_by": held.held_by}
        audit.note(tx, "exception.remove", held.id, now, suspect.team_id, **detail, **where)
    names = [one.package for one in siblings]
    pinned = {place for one in (suspect, *also_ended) for place in one.pinned.intersection(suspect.targets)}
    hint = _end_pins(tx, suspect.team_id, pinned, [] if with_siblings else names, now) if pinned else ""
    ended = replace(_of_suspect(suspect), active=False, removed_at=stamp(now), release_command="")
    return replace(ended, siblings=names, hint=hint)


def _end_pins(tx: Tx, team_id: str, places: set[TargetId], held_siblings: list[str], now: datetime) -> str:
    """Order the removal of a released version's pins, and return sentences on what happens to them."""
    if held_siblings:  # the node pins the packages of one source together
        return f"Its pin stays until the rest of its source package is released: {join_names(held_siblings)}."
    stays = "Its pin stays, since another hold or an unfinished search needs it."
    return remove_ended_pins(tx, team_id, places, now) or stays


def by_target(tx: Tx, teams: Collection[str], now: datetime) -> dict[str, list[PackageException]]:
    """Return the holds in force by the id of each guest, and of each host's agent, to which they apply."""
    return {key: held for team_id in teams for key, (_, held) in _by_target(tx, team_id, now, of_user).items()}


def holding(tx: Tx, teams: Collection[str], names: Collection[str], now: datetime) -> dict[str, set[str]]:
    """Return for some packages the ids of the guests, and of the hosts' agents, on which their update is held."""
    holds = {key: held for team in teams for key, (_, held) in _by_target(tx, team, now, _with_holder).items()}
    found = defaultdict[str, set[str]](set)
    wanted = matching(names, {one.package for some in holds.values() for one in some})
    for row in package_store.list_targets(tx, teams, PackageFilter(pending=True, names=wanted)) if wanted else ():
        key = row.guest_id or row.agent_id
        if first_match(
            row.name, [one.package for one in holds.get(key, ()) if one.version in {"", None, row.candidate}]
        ):
            found[row.name].add(key)
    return dict(found)


def in_force(tx: Tx, team_id: str, now: datetime) -> list[PackageException]:
    """Return all holds of a team, of either kind."""
    of_users = (of_user(tx, row, now) for row in hold_store.active(tx, team_id, now))
    return [*map(_of_suspect, held_suspects_of_teams(tx, [team_id])), *of_users]


def of_target(tx: Tx, team_id: str, key: str, rows: Sequence[HeldPackage], now: datetime) -> list[PackageException]:
    """Return the suspects that are held back on a guest or host, followed by these holds of users."""
    suspects = [item for item in held_suspects_of_teams(tx, [team_id]) if key in map(_key, item.targets.values())]
    return [*map(_of_suspect, suspects), *(of_user(tx, row, now) for row in rows)]


def sentences(tx: Tx, teams: Collection[str], now: datetime) -> dict[str, str]:
    """Return which pending updates are held back and by whom, or still pinned, by the id of a guest or an agent."""
    found: dict[str, str] = {}
    for team_id in teams:
        targets = _with_pending(tx, team_id, now)
        names = {row.name for _, pending in targets.values() for row in pending}
        patterns = {one.package for held, _ in targets.values() for one in held}
        named = {name: set(matches_of(name, patterns)) for name in names}
        for key, (held, pending) in targets.items():
            waiting = {pattern for row in pending for pattern in named[row.name]}
            felt = [one for one in held if one.version or one.package in waiting]
            if felt:
                holders = [f"{one.label} by {'the running search' if one.search_id else one.held_by}" for one in felt]
                found[key] = f"Held: {join_names(holders)}."
    for pins in unheld_pins_of_teams(tx, teams):
        key = _key(pins.target)
        found[key] = f"{found.get(key, '')} {describe_unheld_pins([pins])}".strip()
    return found


def skipped(tx: Tx, teams: Collection[str], now: datetime) -> dict[str, list[Package]]:
    """Return the updates that only a hold keeps from each guest or agent's host, by its id."""
    return {
        key: [
            row
            for row in pending
            if row.left_because in UNCOUNTED
            and first_match(row.name, [one.package for one in held if one.version in {"", None, row.candidate}])
        ]
        for team_id in teams
        for key, (held, pending) in _with_pending(tx, team_id, now).items()
    }


def _with_pending(tx: Tx, team_id: str, now: datetime) -> dict[str, tuple[list[PackageException], list[Package]]]:
    """Return the holds of each target, and its pending updates of the packages that are held anywhere."""

    def read() -> dict[str, tuple[list[PackageException], list[Package]]]:
        if not (targets := _by_target(tx, team_id, now, _with_holder, only_pending_suspects=True)):
            return {}
        patterns = {item.package for _, held in targets.values() for item in held}
        pending = package_store.pending_named(tx, team_id, matching(package_store.names(tx, team_id), patterns))
        return {key: (held, pending.get(target.place, [])) for key, (target, held) in targets.items()}

    return tx.found(("holds with pending", team_id), read)


def proposals(tx: Tx, teams: Collection[str], now: datetime) -> list[ProposedHold]:
    """Return the proposed holds, without those that are held already on every target that they are for."""
    found = find_proposed_holds(tx, teams, now)
    held = {(one.team_id, one.package, one.version): one for one in held_suspects_of_teams(tx, teams if found else ())}

    def is_held(proposal: ProposedHold) -> bool:
        suspect = held.get((proposal.team_id, proposal.package, proposal.version))
        if suspect is None:
            return False
        if proposal.guest_id:
            return proposal.guest_id in map(_key, suspect.targets.values())
        return len(suspect.targets) > proposal.waiting

    return [proposal for proposal in found if not is_held(proposal)]


def of_user(tx: Tx, row: HeldPackage, now: datetime, reached: HoldReach | None = None) -> PackageException:
    """Return the hold of a user with the names of that user and of what it is for."""
    shown = _with_holder(tx, row, now, reached)
    pinned, unpinned = pin_coverage(tx, row) if shown.active else ([], [])
    return replace(
        shown,
        applies_to=_applies_to(tx, row),
        release_command=_command(row.id) if shown.active else "",
        pinned=bool(pinned) and not unpinned,
        unpinned_on=join_names(unpinned) if pinned else "",
        pin_pending=shown.active and is_pin_pending(tx, row, now),
    )


def _with_holder(tx: Tx, row: HeldPackage, now: datetime, reached: HoldReach | None = None) -> PackageException:
    """Return the hold of a user without its targets and pins, which take queries to find."""
    user = tx.found(("holder", row.created_by), lambda: user_store.get(tx, row.created_by))
    held_by = user.email if user else "a deleted user"
    return replace(hold_response(row, now, reached), team_id=row.team_id, held_by=held_by)


def _applies_to(tx: Tx, row: HeldPackage) -> str:
    if row.scope == "guest":
        guest = proxmox_store.guest(tx, row.object, [row.team_id])
        return guest.name if guest else "a deleted guest"
    if row.scope == "host":
        agent = agent_store.get(tx, row.object, [row.team_id])
        return agent.hostname if agent else "a deleted host"
    return f"the tag {row.object}" if row.scope == "group" else "the whole team"


def _of_suspect(suspect: HeldSuspect) -> PackageException:
    targets = list(suspect.targets.values())
    unpinned = sorted(target.name for target in targets if target.place not in suspect.pinned)
    scope: HoldScope = "fleet"
    if len(targets) == 1:
        scope = "guest" if targets[0].guest else "host"
    return PackageException(
        id=suspect.id,
        package=suspect.package,
        reason=f"{held_text.describe([(suspect.package, suspect.version)])} {suspect.charge}.",
        scope=scope,
        tag="",
        agent_id=_key(targets[0]) if scope == "host" else "",
        guest_id=_key(targets[0]) if scope == "guest" else "",
        created_by="",
        created_at=stamp(min(item.found_at((suspect.package, suspect.version)) for item in suspect.broken)),
        expires_at=None,
        removed_at=None,
        active=True,
        team_id=suspect.team_id,
        version=suspect.version,
        held_by="nanny-ops",
        applies_to=join_names(sorted(target.name for target in targets)) or "the other targets",
        on_trial=held_versions.is_on_trial((suspect.package, suspect.version), suspect.broken),
        retry_at=stamp(min(suspect.retries)) if suspect.retries else None,
        search_id=suspect.search_id,
        release_command=_command(suspect.id),
        pinned=bool(targets) and not unpinned,
        unpinned_on=join_names(unpinned) if 0 < len(unpinned) < len(targets) else "",
    )


def _by_target(
    tx: Tx,
    team_id: str,
    now: datetime,
    describe: Callable[[Tx, HeldPackage, datetime], PackageException],
    *,
    only_pending_suspects: bool = False,
) -> dict[str, tuple[Candidate, list[PackageException]]]:
    found: dict[str, tuple[Candidate, list[PackageException]]] = {}
    for suspect in held_suspects_of_teams(tx, [team_id]):
        shown = _of_suspect(suspect)
        for target in suspect.targets.values():
            if only_pending_suspects and target.place in suspect.not_pending:
                continue
            found.setdefault(_key(target), (target, []))[1].append(shown)
    team = skips.Team(tx, team_id)
    of_users = {row.id: describe(tx, row, now) for row in team.rows(now)}
    for target in selection.all_candidates(tx, team_id) if of_users else ():
        if target.agent is not None and (own := team.of(target.place, target.guest or target.agent).rows(now)):
            found.setdefault(_key(target), (target, []))[1].extend(of_users[row.id] for row in own)
    return found


def _suspect(tx: Tx, person: Person, key: str) -> HeldSuspect | None:
    if hold_store.get(tx, key, person.teams):
        return None
    return next((item for item in held_suspects_of_teams(tx, person.teams) if item.id == key), None)


def _key(target: Candidate) -> str:
    if target.guest is not None:
        return target.guest.id
    return target.agent.id if target.agent else ""


def _command(key: str) -> str:
    return shlex.join(["nanny-ops", "hold", "remove", key])
