"""Pins without a hold: those that another pin needs, and those that await their removal."""

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from nanny_ops.control.agents import capability
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures.interface import source_names
from nanny_ops.control.fleet import selection
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.guests import naming
from nanny_ops.control.holds import held_suspects, pinning
from nanny_ops.control.holds.store import pin_store
from nanny_ops.control.support.name_list import join_names
from nanny_ops.control.update_status.package_pattern import bare_name
from nanny_ops.control.update_status.store import package_store
from nanny_ops.protocol.pins import BY_HAND, as_pin

ENDS_WITH_OTHER_HOLD = "These pins end with the hold of a related package."


@dataclass(frozen=True)
class UnheldPins:
    """The pending updates that the own apt of a target skips, although they are no held suspects."""

    target: Candidate
    packages: list[str]
    #: A sentence on how to remove these pins.
    remedy: str


def unheld_pins_of_teams(tx: Tx, teams: Collection[str]) -> list[UnheldPins]:
    """Return them by the pins that the nodes have last seen."""
    return [one for team_id in teams for one in _of_team(tx, team_id)]


def of_package(tx: Tx, teams: Collection[str], name: str) -> list[UnheldPins]:
    """Return the targets on which a package is pinned, for a caller that has found no hold of that package."""
    return [
        UnheldPins(target, [name], _remedy(tx, team_id, target))
        for team_id in teams
        for target in targets_with_pins(tx, team_id)
        if any(pin.partition("=")[0] == name for pin in pinning.at(tx, target.place).seen)
    ]


def describe_unheld_pins(found: Sequence[UnheldPins]) -> str:
    """Return the sentences on these pins and their end; empty without any."""
    if not found:
        return ""
    packages = join_names(sorted({name for one in found for name in one.packages}))
    names = join_names([one.target.name for one in found])
    return f"Still pinned on {names} by nanny-ops, and so skipped by its own updates: {packages}. {found[0].remedy}"


def targets_with_pins(tx: Tx, team_id: str) -> list[Candidate]:
    """Return the hosts and existing guests on which pins were last seen."""
    seen = pin_store.seen(tx, team_id)
    targets = [one for one in selection.all_candidates(tx, team_id) if one.place in seen] if seen else []
    patch_status_store.get_many(tx, [team_id], {one.place for one in targets})  # one query instead of one for each
    return [one for one in targets if not (one.guest and (one.guest.gone_at or one.guest.template))]


def _of_team(tx: Tx, team_id: str) -> Iterator[UnheldPins]:
    packages = _packages(tx, team_id)
    for target in targets_with_pins(tx, team_id) if packages else ():
        if target.place in packages:
            yield UnheldPins(target, packages[target.place], _remedy(tx, team_id, target))


def _remedy(tx: Tx, team_id: str, target: Candidate) -> str:
    pins = pinning.at(tx, target.place)
    if (pins.settled or pins.holds) and not pins.outlast(pinning.held(tx, team_id, target.place)):
        return ENDS_WITH_OTHER_HOLD
    named = naming.of_target(tx, team_id, target.place, target.name)
    if target.agent is None or not capability.is_current(target.agent):
        return f"To remove the pins from {target.name}, run 'nanny-ops patch {named}', or {BY_HAND}."
    where = f"--guest {named}" if target.guest else target.name
    step = f"run 'nanny-ops task run unpin {where} --watch'"
    return (
        f"The next patch installs them. Optional: to let the package manager of {target.name} install them sooner, "
        f"{step}, which removes these pins and installs nothing."
    )


def _packages(tx: Tx, team_id: str) -> dict[TargetId, list[str]]:
    if not (seen := pin_store.seen(tx, team_id)):
        return {}
    held: dict[TargetId, set[str]] = defaultdict(set)
    for suspect in held_suspects.held_suspects_of_teams(tx, [team_id]):
        for place in suspect.targets:
            held[place].add(suspect.package)
    pending = package_store.pending_named(tx, team_id, {pin.split("=")[0] for pins in seen.values() for pin in pins})
    found, sources = {}, dict[str, str]()
    for place, pins in seen.items():
        names = {row.name for row in pending.get(place, ()) if as_pin(row.name, row.candidate) in pins} - held[place]
        if names and held[place]:  # a hold pins its whole source
            # Most targets have the same pins, so the packages of few are read.
            if unknown := (names | held[place]) - sources.keys():
                known = source_names(tx, place)
                sources |= {name: known.get(bare_name(name)) or bare_name(name) for name in unknown}
            held_sources = {sources[name] for name in held[place]}
            names = {name for name in names if sources[name] not in held_sources}
        if names:
            found[place] = sorted(names)
    return found
