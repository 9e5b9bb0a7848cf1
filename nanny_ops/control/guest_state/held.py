"""The updates that are held back now, after a failure or by the admin's choice."""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import NamedTuple, Self

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import held_versions
from nanny_ops.control.fleet.guest_search import Entry
from nanny_ops.control.guest_state.attempt import Machines
from nanny_ops.control.guest_state.present import State
from nanny_ops.control.holds import skips
from nanny_ops.control.holds.interface import ChosenHolds, held_suspects_of_teams
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.settings import Settings
from nanny_ops.control.update_status.store import package_store
from nanny_ops.protocol.logic.waiting_updates import KEPT_BACK, waiting_for


@dataclass(frozen=True, kw_only=True)
class HeldUpdates:
    """Those of some teams."""

    #: The ids of the machines that go without each update.
    updates: dict[str, set[str]]
    #: The part of these that waits for a pin or hold in the package manager.
    pinned: dict[str, set[str]]
    #: By the id of a machine, the number of its security fixes that are held, or of which its own item tells.
    fixes: dict[str, int]
    #: The ids of the machines with a security fix among these that is not held, and is missing because a patch failed.
    after_failure: set[str]


def find(
    tx: Tx, machines: Machines, holds: ChosenHolds, states: Mapping[str, State], unpatched: Collection[str]
) -> HeldUpdates:
    """Return them; of the guests that are ``unpatched`` by choice, only the updates that a hold names."""
    teams = {machine.team_id for machine in machines.by_id.values()}
    updates = defaultdict[str, set[str]](set)
    names = defaultdict[str, set[str]](set, {key: set(state.fixes) for key, state in states.items() if state.fixes})
    unheld = defaultdict[str, set[str]](set, {key: set(some) for key, some in names.items()})
    listed = set[tuple[str, str]]()  # an update that has both kinds of hold counts once
    for suspect in held_suspects_of_teams(tx, teams):
        for machine in filter(None, map(machines.by_place.get, suspect.targets)):
            updates[held_versions.describe([(suspect.package, suspect.version)])].add(machine.id)
            names[machine.id].add(suspect.package)
            listed.add((machine.id, suspect.package))
            unheld[machine.id].discard(suspect.package)
    fixes = defaultdict[str, set[str]](set)
    pinned = defaultdict[str, set[str]](set)
    for key, chosen in holds.by_id.items():
        fixes[key].update(chosen.security)
        unheld[key].difference_update(chosen.security, chosen.overdue)
        if key in machines.by_id:
            some = sorted(chosen.named) if key in unpatched else (*chosen.security, *chosen.overdue, *chosen.others)
            own = [name for name in some if (key, name) not in listed]
            for name in own:
                updates[name].add(key)
            for name in chosen.pinned.intersection(own):
                pinned[name].add(key)
    targets = {one.target if one.vmid else "host" for one in machines.by_id.values() if one.id in names}
    wanted = package_store.PackageFilter(pending=True, security=True, targets=targets)
    for row in package_store.list_targets(tx, teams, wanted) if names else ():
        key = row.agent_id if row.target == "host" else row.guest_id or ""
        held = names.get(key, set())
        if held and row.left_because == KEPT_BACK:
            held = held | waiting_for(held, patch_store.read_report(tx, row.operation_id).left)
        if row.name in held:
            fixes[key].add(row.name)
    return HeldUpdates(
        updates=dict(updates),
        pinned=dict(pinned),
        fixes={key: len(some) for key, some in fixes.items()},
        after_failure={key for key, some in fixes.items() if some & unheld[key]},
    )


class OnHold(NamedTuple):
    """The numbers of a target's held updates that are security fixes, and that are known to be none."""

    security: int
    others: int

    @classmethod
    def of(cls, ratings: Iterable[bool | None]) -> Self:
        """Count updates by whether they are security fixes."""
        counts = Counter(ratings)
        return cls(counts[True], counts[False])


def count(tx: Tx, entries: Collection[Entry], settings: Settings, now: datetime) -> dict[str, OnHold]:
    """Return the numbers of held updates, by the ids of a few guests."""
    guests = [entry.guest for entry in entries]
    holds = ChosenHolds(tx, {guest.team_id for guest in guests}, settings, now, only=guests)
    counts = {}
    for team_id in {entry.guest.team_id for entry in entries}:
        team = skips.Team(tx, team_id)
        places = {entry.guest.id: entry.place for entry in entries if entry.guest.team_id == team_id}
        names = {
            key: {*holds.of(key).others, *holds.of(key).named, *dict(team.of(place).pending)}
            for key, place in places.items()
        }
        wanted = {name for some in names.values() for name in some}
        pending = package_store.pending_named(tx, team_id, wanted, {target for _, target in places.values()})
        for key, place in places.items():
            counts[key] = OnHold.of(row.security for row in pending.get(place, ()) if row.name in names[key])
    return counts
