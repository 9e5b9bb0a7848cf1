"""What a guest or host skips: the holds of users, and the versions that are held after failures.

Patches, plans, pins, pages and reports all ask here, so that they agree. A user's hold covers every version of the
packages that match its pattern. A hold after a failure covers one version; ``suspects.py`` has its rules.
"""

from collections.abc import Collection, Iterable
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store.patch_status_store import host_key
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.fleet.store.selection_store import GuestSummary
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.holds import hold
from nanny_ops.control.holds.store import hold_store
from nanny_ops.control.holds.store.hold_store import HeldPackage, TaggedGuest
from nanny_ops.control.holds.suspects import Suspects
from nanny_ops.control.update_status.store.offered_store import Version
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.patch_order import Hold

#: A guest, or else the host of an agent.
Machine = Agent | Guest | GuestSummary


class Team:
    """The holds of a team, read once for many targets. No failure holds the patterns ``included``."""

    def __init__(self, tx: Tx, team_id: str, included: Collection[str] = ()) -> None:
        """Read nothing yet."""
        self.tx, self._id, self._included = tx, team_id, included
        self._rows: dict[datetime, list[HeldPackage]] = {}

    def of(self, place: TargetId, machine: Machine | None = None) -> "Skips":
        """Return what a target skips; its ``machine`` saves a query."""
        return Skips(self, place, machine)

    def rows(self, now: datetime) -> list[HeldPackage]:
        """Return all holds of users that are in force, oldest first."""
        if now not in self._rows:
            self._rows[now] = hold_store.active(self.tx, self._id, now)
        return self._rows[now]

    @cached_property
    def suspects(self) -> Suspects:
        """Return the evidence of all its failures."""
        return Suspects.of_team(self.tx, self._id, self._included)


@dataclass(frozen=True)
class Skips:
    """The answer for one target. Each part is read only when it is asked for."""

    team: Team
    place: TargetId
    machine: Machine | None

    def rows(self, now: datetime) -> list[HeldPackage]:
        """Return the holds of users that apply to it, oldest first."""
        rows = self.team.rows(now)
        return hold.applying(rows, self._objects) if rows else []

    def holds(self, now: datetime) -> list[Hold]:
        """Return those for a patch: one for each pattern."""
        return hold.narrowest(self.rows(now))

    def among(self, versions: Iterable[Version]) -> list[Version]:
        """Return those of some versions that are held on it after a failure."""
        return self.suspects.on(self.place, versions)

    @property
    def pending(self) -> list[Version]:
        """Return those of its pending package updates."""
        return self.suspects.packages(self.place) if self.suspects.versions else []

    @property
    def lasting(self) -> set[Version]:
        """Return all those whose hold outlasts its next patch, and which may therefore be pinned."""
        suspects = self.suspects
        shared = [one for one in suspects.versions if one not in suspects.held_once]
        return set(self.among([*suspects.of(self.place).held, *shared]))

    @property
    def suspects(self) -> Suspects:
        """Return the evidence of the whole team."""
        return self.team.suspects

    @cached_property
    def _objects(self) -> dict[str, set[str]]:
        key = target_key.parse(self.place.key)
        if isinstance(self.machine, Agent):
            return hold.objects_of(self.machine, None, "host")
        if self.machine is not None:
            return hold.objects_of(None, TaggedGuest(self.machine.id, self.machine.tags), key.in_order)
        if not key.vmid:
            return hold.objects_of(agent_store.find(self.team.tx, key.agent_id), None, "host")
        guests = hold_store.tagged(self.team.tx, [self.place.scope], [int(key.vmid)])
        return hold.objects_of(None, guests.get((self.place.scope, int(key.vmid))), key.in_order)


def of(
    tx: Tx, team_id: str, place: TargetId, machine: Machine | None = None, *, included: Collection[str] = ()
) -> Skips:
    """Return what one target skips; for many, use :class:`Team`."""
    return Team(tx, team_id, included).of(place, machine)


def of_machine(tx: Tx, machine: Machine) -> Skips:
    """Return the same for a guest, or for the host of an agent."""
    if isinstance(machine, Agent):
        return of(tx, machine.team_id, TargetId(machine.cluster_pk or machine.id, host_key(machine.id)), machine)
    return of(tx, machine.team_id, TargetId(machine.scope, f"{machine.kind}:{machine.vmid}"), machine)
