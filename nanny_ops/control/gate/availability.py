"""Whether a host or guest may go down now: its services keep their other members, and its cluster keeps quorum.

A target counts as down while it is patched or rebooted, since packages restart services. The guests of a rebooting node
count as down. Unknown counts as down. A guest that serves DNS or a storage goes down alone, since the others need it.
Guests that depend on each other take turns.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from fnmatch import translate
from functools import cached_property
from typing import Literal

from nanny_ops.control.agents.agent_service import is_silent
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.dependencies import storage_server
from nanny_ops.control.dependencies.graph import Graph
from nanny_ops.control.dependencies.name_server import NameServers
from nanny_ops.control.dependencies.storage_server import Served
from nanny_ops.control.failures import searches
from nanny_ops.control.fleet import guest_status
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.store.patch_status_store import host_key
from nanny_ops.control.fleet.store.selection_store import DownGuest, cached_summaries, down_guests
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.gate import store as gate_store
from nanny_ops.control.gate.rules import Objection, Rule
from nanny_ops.control.gate.store import UnsettledTarget
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.support import validators
from nanny_ops.control.windows.guest_windows import GuestWindows
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.pve.volume import named_storages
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
#: The codes of a verdict with firm evidence that a server does not serve.
_OUTAGE = ("unhealthy", "rollback_failed", "down_after_patch")
#: Which targets of rollouts count as down. ``begun``: those whose order runs. ``unchecked``: also those that await
#: their health check. ``placed``: also those whose order has yet to begin.
Counting = Literal["begun", "unchecked", "placed"]


@dataclass
class Scope:
    """A cluster or a standalone host: its machines by target, HA groups by VMID, and last inventories by agent."""

    cluster: gate_store.ClusterState | None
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
        counting: Counting = "placed",
        maintenances: bool = True,
    ) -> None:
        """Initialize with the patterns of service tags; without ``maintenances``, no cluster counts as in one."""
        self.tx = tx
        self.team_id = team_id
        self._now = now
        self._counting = counting
        self._maintenances = maintenances
        self._patterns = [re.compile(translate(pattern.lower())) for pattern in patterns]
        self._scopes: dict[str, Scope] = {}
        self._members: dict[tuple[str, str], list[Candidate]] = {}
        self._by_service: dict[str, dict[str, list[Candidate]]] = {}
        self._services: dict[TargetId, list[str]] = {}
        self._name_servers = NameServers(tx, team_id)
        self._served: dict[TargetId, Served] = {}

    @cached_property
    def dependencies(self) -> Graph:
        """Return which guests use which others."""
        return Graph.of_team(self.tx, self.team_id, self._now)

    @cached_property
    def windows(self) -> GuestWindows:
        """Return when guests may be interrupted."""
        return GuestWindows.of_team(self.tx, self.team_id)

    def scope(self, key: str) -> Scope:
        """Return a cluster or a standalone host."""
        if key not in self._scopes:
            self._scopes[key] = _read_scope(self.tx, self.team_id, key)
        return self._scopes[key]

    def find(self, place: TargetId) -> Candidate | None:
        """Return a target where it is now; None if it is gone or has left the team."""
        return self.scope(place.scope).machines.get(place.key)

    def target_of(self, order: StoredOrder) -> Candidate | None:
        """Return the target of an order where it is now; None if it is not known."""
        agent = self.tx.found(("agent", order.agent_id), lambda: agent_store.find(self.tx, order.agent_id))
        if agent is None:
            return None
        return self.find(TargetId(agent.cluster_pk or agent.id, order.target if order.vmid else host_key(agent.id)))

    def services(self, machine: Candidate) -> list[str]:
        """Return the services of which a target is a member."""
        if machine.place not in self._services:
            tags = {tag for pattern in self._patterns for tag in machine.tags if pattern.match(tag)}
            groups = self.scope(machine.place.scope).groups.get(target_key.parse(machine.target).vmid, [])
            self._services[machine.place] = sorted(tags.union(HA + group for group in groups))
        return self._services[machine.place]

    def partners(self, machine: Candidate, *, in_ha_groups: bool = False) -> Iterator[tuple[str, Candidate]]:
        """Yield each service of a target, or else each HA group, with each of its other members."""
        for service in self.services(machine):
            if service.startswith(HA) != in_ha_groups:
                continue
            for other in self._members_of(machine.place.scope, service):
                if other.place != machine.place:
                    yield service, other

    def reserve(self, place: TargetId, step: str) -> None:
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

    def served_by(self, machine: Candidate) -> Served:
        """Return the storages that a guest serves, and the running guests with disks on them."""
        if machine.place not in self._served:
            vmid = machine.guest.vmid if machine.guest else None
            self._served[machine.place] = storage_server.served_by(self.tx, machine.place.scope, vmid)
        return self._served[machine.place]

    def shared_service(self, machine: Candidate) -> str:
        """Name what a guest serves to all others, for which it goes down alone; empty if there is nothing."""
        if storages := self.served_by(machine).storages:
            return named_storages(storages)
        return "DNS" if self.serves_dns(machine) else ""

    def is_off(self, machine: Candidate) -> bool:
        """Return whether a guest is stopped, and nothing is at work that may start it again."""
        if self.down_reason(machine) != "stopped" or machine.place.scope in self._in_maintenance:
            return False
        return not self._is_busy(machine) and not self.interruption(machine)

    def objections(self, machine: Candidate, step: str) -> Iterator[Objection]:
        """Yield all that speaks against a patch or a reboot of a target now."""
        yield from self.maintenance_objections(machine)
        affected = self.affected(machine, step)
        yield from self._busy_objections(machine, affected)
        for other in affected:
            if other.place in self._searched:
                yield Objection(Rule.SEARCH_RUNNING, f"A search for a faulty update is running on {other.name}.")
        if reason := self.interruption(machine):
            yield Objection(Rule.INTERRUPTED, reason)
        if step == "reboot":
            yield from self.reboot_objections(machine)
        for other in affected:
            yield from self.service_objections(other)
        if reason := self._alone_reason(machine, affected):
            yield Objection(Rule.SHARED_SERVER, reason)
        yield from self._dependency_objections(machine, affected)

    def maintenance_objections(self, machine: Candidate, cluster: str = "its cluster") -> Iterator[Objection]:
        """Yield the node maintenance in the cluster of a target, if there is one."""
        state = self._in_maintenance.get(machine.place.scope)
        if state in {"halted", "paused"}:
            yield Objection(Rule.MAINTENANCE_STOPPED, f"A node of {cluster} is in a maintenance that is {state}.")
        elif state is not None:
            yield Objection(Rule.MAINTENANCE, f"A node of {cluster} is in maintenance.")

    def reboot_objections(self, machine: Candidate) -> Iterator[Objection]:
        """Yield why a reboot would cost other guests their disks, or that of a host a service or quorum."""
        if machine.guest is not None:
            if why := self.served_by(machine).why_it_must_run:
                advice = (
                    "Reboot the guest manually: shut down those guests, and run 'nanny-ops reboot "
                    f"{machine.guest.vmid}'."
                )
                yield Objection(Rule.UNSAFE_REBOOT, f"{why} {advice}")
            return
        if both := self.find_service_pair(self.affected(machine, "reboot")):
            yield Objection(Rule.UNSAFE_REBOOT, f"A reboot would stop both {both}; use 'nanny-ops node patch'.")
        elif found := self._quorum_objection(machine):
            yield found

    def find_service_pair(self, machines: Sequence[Candidate]) -> str:
        """Name two of these that are members of one service, as "a and b of service-web"; empty if none are."""
        first: dict[str, Candidate] = {}
        for member in machines:
            for service in (name for name in self.services(member) if not name.startswith(HA)):
                if (other := first.setdefault(service, member)) is not member:
                    return f"{other.name} and {member.name} of {service}"
        return ""

    def service_objections(self, machine: Candidate, excused: Sequence[TargetId] = ()) -> Iterator[Objection]:
        """Yield the members of a running target's HA groups that are busy, and then the objections of its partners."""
        if self.down_reason(machine) == "stopped":
            return
        for group, other in self.partners(machine, in_ha_groups=True):
            if other.place not in excused and self._is_busy(other) and not self._awaits_repair(other):
                yield Objection(Rule.HA_GROUP_BUSY, f"Another member of {group} is being patched or rebooted.")
        yield from self.partner_objections(machine, excused)

    def partner_objections(self, machine: Candidate, excused: Sequence[TargetId] = ()) -> Iterator[Objection]:
        """Yield the other members of a running target's services that are busy or down, but for the ``excused``."""
        if self.down_reason(machine) == "stopped":
            return
        for service, other in self.partners(machine):
            if other.place in excused:
                continue
            if other.place.scope != machine.place.scope:
                yield from self.maintenance_objections(other, f"the cluster of {other.name} ({service})")
            if self._is_busy(other) and not self._awaits_repair(other):
                yield Objection(Rule.PARTNER_BUSY, f"Another member of {service} is being patched or rebooted.")
            elif state := self.down_reason(other):
                yield Objection(Rule.PARTNER_DOWN, f"{other.name}, another member of {service}, is {state}.")
            elif other.place in self._broken or self._awaits_repair(other):
                yield Objection(Rule.PARTNER_DOWN, f"{other.name}, another member of {service}, is broken.")

    def _busy_objections(self, machine: Candidate, affected: Sequence[Candidate]) -> Iterator[Objection]:
        for other in affected:
            if self._awaits_repair(other):
                yield Objection(
                    Rule.UPGRADE_AWAITS_REPAIR, f"The release upgrade of {other.name} is waiting for a repair."
                )
            elif other.place in self._busy:
                yield Objection(Rule.TARGET_BUSY, f"{other.name} is being patched or rebooted.")
            elif self._is_busy(other):
                yield Objection(Rule.NODE_BUSY, f"Its node {other.node} is being rebooted.")
        # Packages of a node restart corosync, so even patches go through a cluster one node at a time.
        for host in () if machine.guest else self._hosts(machine):
            if host.place != machine.place and self._is_busy(host):
                yield Objection(Rule.NODE_BUSY, f"{host.name} is being patched or rebooted.")

    def _dependency_objections(self, machine: Candidate, affected: Sequence[Candidate]) -> Iterator[Objection]:
        if not (self._busy or self._busy_in_rollouts):
            return
        own = {one.place for one in affected}
        for place in sorted({other for one in own for other in self.dependencies.related(one)} - own):
            if (other := self.find(place)) and self._is_busy(other) and not self._awaits_repair(other):
                reason = (
                    f"The target is never patched at the same time as {other.name}, which is being patched or rebooted."
                )
                yield Objection(Rule.DEPENDENCY_BUSY, reason)
        for target in self._busy_in_rollouts:
            if target.state == "failed" and target.verdict and self.dependencies.is_vital(machine.place, target.place):
                server = self.find(target.place)
                if server and patch_verdict.read(target.verdict).reason(*_OUTAGE):
                    yield Objection(
                        Rule.SERVER_BROKEN,
                        f"The target depends on {server.name}, which has been broken since its patch.",
                    )

    def _alone_reason(self, machine: Candidate, affected: Sequence[Candidate]) -> str:
        """Return why a step must wait so that a shared server is down alone; ``affected`` is what it takes down.

        Only steps that are under way are waited for, and those wait for no other, so nothing can deadlock. The
        server gets its turn at the latest when the rest of its ring has ended.
        """
        own = {machine.place, *(one.place for one in affected)}
        # An upgrade that waits for a repair may do so for hours, and holds up only the members of its services.
        others = {place: step for place, step in self._busy.items() if step != gate_store.REPAIR}
        busy = [other for place in others if place not in own and (other := self.find(place))]
        if not busy:
            return ""
        for other in busy:
            for down in self.affected(other, others[other.place]):
                if service := self.shared_service(down):
                    return f"{down.name} serves {service}, and is being patched or rebooted."
        for down in affected:
            if service := self.shared_service(down):
                return f"{down.name} serves {service}, and is only taken down while no other target is being patched."
        return ""

    def _quorum_objection(self, host: Candidate) -> Objection | None:
        cluster = self.scope(host.place.scope).cluster
        if cluster is None or cluster.size <= 1:
            return None
        votes = gate_store.votes(self.tx, host.place.scope)
        if host.node not in votes or len(votes) < cluster.size:
            return Objection(
                Rule.QUORUM, "Not all nodes of the cluster are known, so the cluster might lose quorum during a reboot."
            )
        total = sum(own for own, _ in votes.values())
        needed, since = total // 2 + 1, self._now - REPORTED_WITHIN
        away = {host.node} | {
            other.node
            for other in self._hosts(host)
            if other.place in self._broken or (other.agent and (other.agent.last_seen or EPOCH) < since)
        }
        left = sum(own for node, (own, online) in votes.items() if online and node not in away)
        if not cluster.quorate:
            return Objection(Rule.QUORUM, "The cluster has no quorum.")
        if left >= needed:
            return None
        reason = f"A reboot would leave {left} of {counted(total, 'vote')}, and quorum needs {needed}."
        return Objection(Rule.UNSAFE_REBOOT if total - votes[host.node][0] < needed else Rule.QUORUM, reason)

    def _hosts(self, machine: Candidate) -> list[Candidate]:
        return [other for other in self.scope(machine.place.scope).machines.values() if other.guest is None]

    def affected(self, machine: Candidate, step: str) -> list[Candidate]:
        """Return what a step takes down: its target, and with the reboot of a node also its guests."""
        if machine.guest is not None or step != "reboot":
            return [machine]
        in_scope = (other for other in self.scope(machine.place.scope).machines.values() if other.node == machine.node)
        return [other for other in in_scope if self.down_reason(other) != "stopped" or other.place in self._busy]

    def _awaits_repair(self, machine: Candidate) -> bool:
        return self._busy.get(machine.place) == gate_store.REPAIR

    def _is_busy(self, machine: Candidate) -> bool:
        host = TargetId(machine.place.scope, host_key(machine.agent.id) if machine.agent else "")
        return machine.place in self._busy or self._busy.get(host) in {"reboot", "probe"}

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
        if len(self._members) < FEW_SERVICES and cached_summaries(self.tx, self.team_id) is None:
            return gate_store.scopes_with_tag(self.tx, self.team_id, tag)
        return sorted(self._scopes_by_tag.get(tag, ()))

    @cached_property
    def _scopes_by_tag(self) -> dict[str, set[str]]:
        guests, hosts = gate_store.tags_in_use(self.tx, self.team_id)
        found: dict[str, set[str]] = {}
        for scope, tags in hosts + [(key, validators.tags(text)) for key, text in guests]:
            for tag in tags:
                found.setdefault(tag.lower(), set()).add(scope)
        return found

    @cached_property
    def _down_guests(self) -> dict[TargetId, DownGuest]:
        return down_guests(self.tx, self.team_id)

    @cached_property
    def _busy_in_rollouts(self) -> list[UnsettledTarget]:
        return gate_store.busy_in_rollouts(self.tx, self.team_id)

    @cached_property
    def _busy(self) -> dict[TargetId, str]:
        placed = {}
        for target in self._busy_in_rollouts:
            is_counted = self._counting == "placed" or (self._counting == "unchecked" and target.step == "probe")
            if is_counted and target.state != "failed":
                placed[target.place] = target.step
        return {**placed, **gate_store.targets_in_change(self.tx, self.team_id, self._now)}

    @cached_property
    def _searched(self) -> set[TargetId]:
        return searches.running(self.tx, self.team_id)

    @cached_property
    def _broken(self) -> set[TargetId]:
        failed = (target for target in self._busy_in_rollouts if target.state == "failed")
        return {target.place for target in failed if _may_not_serve(target)}

    @cached_property
    def _in_maintenance(self) -> dict[str, str]:
        return gate_store.maintenance_states(self.tx, self.team_id) if self._maintenances else {}


def _read_scope(tx: Tx, team_id: str, key: str) -> Scope:
    scope, hosts = Scope(gate_store.cluster(tx, key)), gate_store.hosts(tx, team_id, key)
    on_node = {node: agent for agent, node, _ in hosts if node}
    # An agent without an inventory reports guest by guest, and only those of its own node.
    others = {agent.id: agent for agent, node, _ in hosts if not node}
    for agent, node, heard_at in hosts:
        host = Candidate("host", "host", agent.hostname, node or agent.hostname.partition(".")[0], (), agent, None)
        scope.machines[host.place.key], scope.heard_at[agent.id] = host, heard_at
    for guest in gate_store.guests_of(tx, team_id, key):
        target, runner = f"{guest.kind}:{guest.vmid}", on_node.get(guest.node) or others.get(guest.reported_by)
        scope.machines[target] = Candidate(guest.kind, target, guest.name, guest.node, (), runner, None, guest)
    for entry in (scope.cluster and scope.cluster.ha) or ():
        if entry.get("groups") and entry.get("state") not in HA_OFF:
            scope.groups[entry["id"].rpartition(":")[2]] = entry["groups"]
    return scope


def _may_not_serve(target: UnsettledTarget) -> bool:
    """Return whether a verdict leaves a target down; a node that has started an older kernel still serves and votes."""
    reasons = patch_verdict.read(target.verdict).reasons if target.verdict else []
    return any(reason.entry.level in DOWN and reason.code != "wrong_kernel" for reason in reasons)
