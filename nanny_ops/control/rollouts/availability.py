"""Whether a host or guest may go down now: its services keep their other members, and its cluster keeps quorum.

A target counts as down while it is patched or rebooted, since packages restart services. The guests of a rebooting node
count as down. Unknown counts as down. A guest that serves DNS goes down alone, since the others need it to patch.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from fnmatch import translate
from functools import cached_property
from typing import Literal

from nanny_ops.control.agents.agent_service import is_silent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import guest_status
from nanny_ops.control.fleet.name_server import NameServers
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.store.patch_status_store import host_key
from nanny_ops.control.fleet.store.selection_store import DownGuest, cached_summaries, down_guests
from nanny_ops.control.maintenance import store as maintenance_store
from nanny_ops.control.patching import verdict as patch_verdict
from nanny_ops.control.patching.estimate import Place
from nanny_ops.control.patching.failure.failure_history import FailureHistory
from nanny_ops.control.rollouts.store import availability_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.support import validators
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.text.clock import EPOCH
from nanny_ops.protocol.text.plural import counted
from nanny_ops.protocol.verdict import DOWN

#: HA states of guests that are meant to be off; they do not count as members of their groups.
HA_OFF = frozenset({"stopped", "disabled", "ignored"})
#: The vote of a node with an agent counts only if it was reported within three reporting intervals.
REPORTED_WITHIN = timedelta(seconds=90)
#: The prefix of HA groups and rules. They say where guests run, not that one replaces another, so their members only
#: take turns: one that is down, or on the same node, blocks nothing.
HA = "ha:"
#: Services that are looked up one by one; each lookup scans all guests, so for more all tags are read at once.
FEW_SERVICES = 10


@dataclass(frozen=True)
class Obstacle:
    """Why a step cannot start: ``busy`` ends by itself, a ``fault`` may end, a ``permanent`` one does not."""

    kind: Literal["busy", "fault", "permanent"]
    reason: str


@dataclass
class Scope:
    """A cluster or a standalone host: its machines by target, HA groups by VMID, and last inventories by agent."""

    cluster: availability_store.ClusterState | None
    machines: dict[str, Candidate] = field(default_factory=dict)
    groups: dict[str, list[str]] = field(default_factory=dict)
    heard_at: dict[str, datetime | None] = field(default_factory=dict)


class Availability:
    """A team's fleet within one transaction; each scope is read when it is first needed."""

    def __init__(
        self,
        tx: Tx,
        team_id: str,
        patterns: Sequence[str],
        now: datetime,
        *,
        placed: bool = True,
        maintenances: bool = True,
    ) -> None:
        """Initialize with the patterns of service tags.

        Without ``placed``, orders that have not begun do not count; without ``maintenances``, clusters in one do not.
        """
        self._maintenances = maintenances
        self._tx, self._team_id, self._now, self._placed = tx, team_id, now, placed
        self._patterns = [re.compile(translate(pattern.lower())) for pattern in patterns]
        self._scopes: dict[str, Scope] = {}
        self._members: dict[Place, list[Candidate]] = {}
        self._by_service: dict[str, dict[str, list[Candidate]]] = {}
        self._services: dict[Place, list[str]] = {}
        self._name_servers = NameServers(tx, team_id)

    def scope(self, key: str) -> Scope:
        """Return a cluster or a standalone host."""
        if key not in self._scopes:
            self._scopes[key] = _read_scope(self._tx, self._team_id, key)
        return self._scopes[key]

    def find(self, place: Place) -> Candidate | None:
        """Return a target where it is now; None if it is gone or has left the team."""
        return self.scope(place[0]).machines.get(place[1])

    def services(self, machine: Candidate) -> list[str]:
        """Return the services of which a target is a member."""
        if machine.place not in self._services:
            tags = {tag for pattern in self._patterns for tag in machine.tags if pattern.match(tag)}
            groups = self.scope(machine.place[0]).groups.get(target_key.parse(machine.target).vmid, [])
            self._services[machine.place] = sorted(tags.union(HA + group for group in groups))
        return self._services[machine.place]

    def partner_to_repair(self, machine: Candidate, histories: Mapping[Place, FailureHistory]) -> str:
        """Return why a target is not patched while another member of its service needs repair; empty if none does."""
        services = {name for name in self.services(machine) if not name.startswith(HA)}
        if not services:
            return ""
        for place, history in histories.items():
            if history.damage is None or place == machine.place:
                continue
            other = self.find(place)
            if other is not None and (shared := services.intersection(self.services(other))):
                return f"It is left out, since {other.name}, another member of {min(shared)}, needs attention."
        return ""

    def reserve(self, place: Place, step: str) -> None:
        """Count a target as down, since an order was placed for it."""
        self._busy[place] = step

    def down_reason(self, machine: Candidate) -> str:
        """Return the state of a target that is not known to run; empty if it runs."""
        if machine.guest is None:
            return "not responding" if is_silent(machine.agent, self._now) else ""
        if machine.guest.unknown_since is not None:
            return "in an unknown state"
        if machine.guest.status == guest_status.UNKNOWN:
            return f"in an unknown state (check pvestatd on {machine.node})"
        return "" if machine.guest.status == "running" else machine.guest.status

    def interruption(self, machine: Candidate) -> str:
        """Return why a guest is down only until a backup, a migration or HA starts it again; empty if it is not."""
        if machine.guest is None or machine.guest.status == "running" or machine.guest.unknown_since is not None:
            return ""
        down = self._down_guests.get(machine.place)
        return guest_status.interruption(down) if down else ""

    def serves_dns(self, machine: Candidate) -> bool:
        """Return whether a guest is a name server of other machines."""
        return self._name_servers.includes(machine)

    def is_off(self, machine: Candidate) -> bool:
        """Return whether a guest is stopped, and nothing is at work that may start it again."""
        return self.down_reason(machine) == "stopped" and not self._is_busy(machine) and not self.interruption(machine)

    def obstacle(self, machine: Candidate, step: str) -> Obstacle | None:
        """Return why a target may not be patched or rebooted now."""
        if machine.place[0] in self._in_maintenance:
            return Obstacle("busy", "A node of its cluster is in maintenance.")
        affected = self._affected(machine, step)
        # Packages of a node restart corosync, so even patches go through a cluster one node at a time.
        for other in (*affected, *(() if machine.guest else self._hosts(machine))):
            if self._awaits_repair(other):
                return Obstacle("permanent", f"The release upgrade of {other.name} waits for a repair.")
            if self._is_busy(other):
                return Obstacle("busy", f"{other.name} is being patched or rebooted.")
        if reason := self.interruption(machine):
            return Obstacle("fault", reason)
        if step == "reboot" and (found := self.reboot_obstacle(machine)):
            return found
        found = next(filter(None, map(self.service_obstacle, affected)), None)
        return found or self._dns_obstacle(machine, affected)

    def reboot_obstacle(self, machine: Candidate) -> Obstacle | None:
        """Return why a host cannot be rebooted without the loss of a service or of quorum; None for a guest."""
        if machine.guest is not None:
            return None
        if both := self.find_service_pair(self._affected(machine, "reboot")):
            return Obstacle("permanent", f"A reboot would stop both {both}; use 'nanny-ops node patch'.")
        return self._quorum_obstacle(machine)

    def find_service_pair(self, machines: Sequence[Candidate]) -> str:
        """Name two of these that are members of one service, as "a and b of service-web"; empty if none are."""
        first: dict[str, Candidate] = {}
        for member in machines:
            for service in (name for name in self.services(member) if not name.startswith(HA)):
                if (other := first.setdefault(service, member)) is not member:
                    return f"{other.name} and {member.name} of {service}"
        return ""

    def service_obstacle(self, machine: Candidate, excused: Sequence[Place] = ()) -> Obstacle | None:
        """Return which other member of a running target's services is down, apart from the ``excused`` ones."""
        for service in () if self.down_reason(machine) == "stopped" else self.services(machine):
            for other in self._members_of(machine.place[0], service):
                if other.place == machine.place or other.place in excused:
                    continue
                if self._is_busy(other) and not self._awaits_repair(other):
                    return Obstacle("busy", f"Another member of {service} is being patched or rebooted.")
                if service.startswith(HA):
                    continue
                is_broken = other.place in self._broken or self._awaits_repair(other)
                if state := self.down_reason(other) or ("broken" if is_broken else ""):
                    return Obstacle("fault", f"{other.name}, another member of {service}, is {state}.")
        return None

    def _dns_obstacle(self, machine: Candidate, affected: Sequence[Candidate]) -> Obstacle | None:
        """Return why a step must wait so that a name server is down alone; ``affected`` is what the step takes down.

        Only steps that are under way are waited for, and those wait for no other, so nothing can deadlock. The name
        server gets its turn at the latest when the rest of its ring has ended.
        """
        own = {machine.place, *(one.place for one in affected)}
        # An upgrade that waits for a repair may do so for hours, and holds up only the members of its services.
        others = {place: step for place, step in self._busy.items() if step != availability_store.REPAIR}
        busy = [other for place in others if place not in own and (other := self.find(place))]
        if not busy:
            return None
        for other in busy:
            for down in self._affected(other, others[other.place]):
                if self.serves_dns(down):
                    return Obstacle("busy", f"{down.name} serves DNS, and is being patched or rebooted.")
        for down in affected:
            if self.serves_dns(down):
                return Obstacle("busy", f"{down.name} serves DNS, and goes down only while no other target is patched.")
        return None

    def _quorum_obstacle(self, host: Candidate) -> Obstacle | None:
        cluster = self.scope(host.place[0]).cluster
        if cluster is None or cluster.size <= 1:
            return None
        votes = availability_store.votes(self._tx, host.place[0])
        if host.node not in votes or len(votes) < cluster.size:
            return Obstacle("fault", "Not all nodes of its cluster are known, so a reboot might cost quorum.")
        total = sum(own for own, _ in votes.values())
        needed, since = total // 2 + 1, self._now - REPORTED_WITHIN
        away = {host.node} | {
            other.node
            for other in self._hosts(host)
            if other.place in self._broken or (other.agent and (other.agent.last_seen or EPOCH) < since)
        }
        left = sum(own for node, (own, online) in votes.items() if online and node not in away)
        if not cluster.quorate:
            return Obstacle("fault", "Its cluster has no quorum.")
        if left >= needed:
            return None
        reason = f"A reboot would leave {left} of {counted(total, 'vote')}, and quorum needs {needed}."
        return Obstacle("permanent" if total - votes[host.node][0] < needed else "fault", reason)

    def _hosts(self, machine: Candidate) -> list[Candidate]:
        return [other for other in self.scope(machine.place[0]).machines.values() if other.guest is None]

    def _affected(self, machine: Candidate, step: str) -> list[Candidate]:
        if machine.guest is not None or step != "reboot":
            return [machine]
        in_scope = (other for other in self.scope(machine.place[0]).machines.values() if other.node == machine.node)
        return [other for other in in_scope if self.down_reason(other) != "stopped" or other.place in self._busy]

    def _awaits_repair(self, machine: Candidate) -> bool:
        return self._busy.get(machine.place) == availability_store.REPAIR

    def _is_busy(self, machine: Candidate) -> bool:
        host = (machine.place[0], host_key(machine.agent.id) if machine.agent else "")
        if machine.place in self._busy or self._busy.get(host) in {"reboot", "probe"}:
            return True
        return machine.place[0] in self._in_maintenance

    def _members_of(self, scope: str, service: str) -> list[Candidate]:
        """Return the members of a service: an HA group ends at its cluster, a tag does not."""
        key = (scope if service.startswith(HA) else "", service)
        if key not in self._members:
            scopes = [scope] if key[0] else self._scopes_with(service)
            self._members[key] = [machine for name in scopes for machine in self._members_in(name).get(service, ())]
        return self._members[key]

    def _members_in(self, scope: str) -> dict[str, list[Candidate]]:
        if scope not in self._by_service:
            self._by_service[scope] = {}
            for machine in self.scope(scope).machines.values():
                for service in self.services(machine):
                    self._by_service[scope].setdefault(service, []).append(machine)
        return self._by_service[scope]

    def _scopes_with(self, tag: str) -> list[str]:
        if len(self._members) < FEW_SERVICES and cached_summaries(self._tx, self._team_id) is None:
            return availability_store.scopes_with_tag(self._tx, self._team_id, tag)
        return sorted(self._scopes_by_tag.get(tag, ()))

    @cached_property
    def _scopes_by_tag(self) -> dict[str, set[str]]:
        guests, hosts = availability_store.tags_in_use(self._tx, self._team_id)
        found: dict[str, set[str]] = {}
        for scope, tags in hosts + [(key, validators.tags(text)) for key, text in guests]:
            for tag in tags:
                found.setdefault(tag.lower(), set()).add(scope)
        return found

    @cached_property
    def _down_guests(self) -> dict[Place, DownGuest]:
        return down_guests(self._tx, self._team_id)

    @cached_property
    def _busy_in_rollouts(self) -> list[Target]:
        return availability_store.busy_in_rollouts(self._tx, self._team_id)

    @cached_property
    def _busy(self) -> dict[Place, str]:
        placed = {
            target.place: target.step for target in self._busy_in_rollouts if self._placed and target.state != "failed"
        }
        return {**placed, **availability_store.targets_in_change(self._tx, self._team_id, self._now)}

    @cached_property
    def _broken(self) -> set[Place]:
        failed = (target for target in self._busy_in_rollouts if target.state == "failed")
        return {target.place for target in failed if _may_not_serve(target)}

    @cached_property
    def _in_maintenance(self) -> set[str]:
        return maintenance_store.busy_scopes(self._tx, self._team_id) if self._maintenances else set()


def _read_scope(tx: Tx, team_id: str, key: str) -> Scope:
    scope, hosts = Scope(availability_store.cluster(tx, key)), availability_store.hosts(tx, team_id, key)
    on_node = {node: agent for agent, node, _ in hosts if node}
    # An agent without an inventory reports guest by guest, and only those of its own node.
    others = {agent.id: agent for agent, node, _ in hosts if not node}
    for agent, node, heard_at in hosts:
        host = Candidate("host", "host", agent.hostname, node or agent.hostname.partition(".")[0], (), agent, None)
        scope.machines[host.place[1]], scope.heard_at[agent.id] = host, heard_at
    for guest in availability_store.guests_of(tx, team_id, key):
        target, runner = f"{guest.kind}:{guest.vmid}", on_node.get(guest.node) or others.get(guest.reported_by)
        scope.machines[target] = Candidate(guest.kind, target, guest.name, guest.node, (), runner, None, guest)
    for entry in (scope.cluster and scope.cluster.ha) or ():
        if entry.get("groups") and entry.get("state") not in HA_OFF:
            scope.groups[entry["id"].rpartition(":")[2]] = entry["groups"]
    return scope


def _may_not_serve(target: Target) -> bool:
    """Return whether a verdict leaves a target down; a node that has started an older kernel still serves and votes."""
    reasons = patch_verdict.read(target.verdict).reasons if target.verdict else []
    return any(reason.entry.level in DOWN and reason.code != "wrong_kernel" for reason in reasons)
