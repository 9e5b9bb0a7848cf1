"""Which holds of users are to be pinned in the package manager of which targets, and where they are pinned.

The pin of a hold also keeps future security updates from unattended-upgrades. So only an admin's hold gets one, and
only where the node's policy allows new pins.
"""

from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import datetime

import msgspec

from nanny_ops.control.agents import policies
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import left_alone, selection
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.fleet.store.selection_store import GuestSummary
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.holds import hold, pinning, skips
from nanny_ops.control.holds.store import pin_store
from nanny_ops.control.holds.store.hold_store import HeldPackage, TaggedGuest
from nanny_ops.patch_scripts.distribution import WITH_DOWNGRADES, script_for
from nanny_ops.protocol.package_name import is_for_package_manager

ONLY_BY_ADMINS = "The hold is not pinned, so updates outside nanny-ops ignore it. To pin it, have an admin add it."


@dataclass(frozen=True)
class Subject:
    """A host or guest with its pins."""

    target: Candidate
    pins: pinning.Pins
    #: The distribution that a check has found; empty before the first check.
    system: str
    #: For each scope, the objects whose holds apply to it.
    objects: dict[str, set[str]]


def subjects(tx: Tx, team_id: str) -> list[Subject]:
    """Return the hosts and existing guests of a team, with the pins that are stored now."""
    stored, found = pin_store.with_systems(tx, team_id), []
    for target in selection.all_candidates(tx, team_id):
        if target.guest and (target.guest.gone_at or target.guest.template):
            continue
        pins, system = stored.get(target.place, ({}, ""))
        found.append(Subject(target, msgspec.convert(pins, pinning.Pins), system, _objects(target.agent, target.guest)))
    return found


def wanted(
    tx: Tx, agent: Agent, guest: Guest | GuestSummary | None, written: Collection[str], system: str, now: datetime
) -> list[str]:
    """Return the names and patterns that the pin file of a guest, or else of the agent's host, is to have.

    ``written`` are those that the file has. An excluded guest keeps them until their holds end, and gets a new pin
    only for a hold that names this guest.
    """
    rows = skips.of_machine(tx, guest or agent).rows(now)
    if not (rows := [row for row in rows if row.by_admin and is_for_package_manager(row.package)]):
        return []
    may_add = _takes_pins(tx, agent, guest, system)
    is_excluded = left_alone.exclusion_of(guest, now) is not None
    new = {row.package for row in rows if may_add and (row.scope == "guest" or not is_excluded)}
    return sorted(new | {row.package for row in rows if row.package in written})


def wanted_at(tx: Tx, agent: Agent, guest: Guest | GuestSummary | None, place: TargetId, now: datetime) -> list[str]:
    """Return the same by the patch status at a place."""
    status = patch_status_store.find(tx, *place)
    system = (status.body.get("system") if status else None) or {}
    return wanted(tx, agent, guest, pinning.at(tx, place).holds, system.get("id", ""), now)


def pin_coverage(tx: Tx, row: HeldPackage) -> tuple[list[str], list[str]]:
    """Return the names of the targets of a hold that were last seen to obey it, and those of the others."""
    if not is_for_package_manager(row.package):
        return [], []
    under = _under(tx, row)
    pinned = [one for one in under if one.pins.holds.get(row.package)]
    others = [one for one in under if not one.pins.holds.get(row.package)]
    if pinned:  # such as a Windows VM, to which no hold means anything
        alone = left_alone.of_guests(tx, [one.target.guest.id for one in others if one.target.guest])
        others = [one for one in others if not (one.target.guest and one.target.guest.id in alone)]
    return _names(pinned), _names(others)


def is_pin_pending(tx: Tx, row: HeldPackage, now: datetime) -> bool:
    """Return whether a target is to get the pin of a hold, and its pin file does not name that hold yet."""
    if not (row.by_admin and is_for_package_manager(row.package)):
        return False
    return any(
        row.package not in one.pins.holds
        and (row.scope == "guest" or left_alone.exclusion_of(one.target.guest, now) is None)
        and one.target.agent is not None
        and _takes_pins(tx, one.target.agent, one.target.guest, one.system)
        for one in _under(tx, row)
    )


def _under(tx: Tx, row: HeldPackage) -> list[Subject]:
    def by_object() -> dict[tuple[str, str], list[Subject]]:
        found = defaultdict[tuple[str, str], list[Subject]](list)
        for one in subjects(tx, row.team_id):
            for scope, objects in one.objects.items():
                for named in objects:
                    found[scope, named].append(one)
        return found

    return tx.found(("hold subjects", row.team_id), by_object).get((row.scope, row.object), [])


def _takes_pins(tx: Tx, agent: Agent, guest: Guest | GuestSummary | None, system: str) -> bool:
    return script_for([system])[0] in WITH_DOWNGRADES and policies.allows_downgrades(
        tx, agent, guest.vmid if guest else None
    )


def _objects(agent: Agent | None, guest: Guest | GuestSummary | None) -> dict[str, set[str]]:
    if guest is None:
        return hold.objects_of(agent, None, "host")
    return hold.objects_of(agent, TaggedGuest(guest.id, guest.tags), f"{guest.kind}:{guest.vmid}")


def _names(found: Sequence[Subject]) -> list[str]:
    return sorted(one.target.name for one in found)
