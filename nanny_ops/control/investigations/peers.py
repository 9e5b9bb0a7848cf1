"""Examine the guests and nodes to which the target of an investigation cannot connect, one after the other.

Each gets an investigation by the rules alone, whose ID follows from the first investigation and the machine. A repeated
turn or another control plane thus finds it again, and nothing else is stored.

A guest can log any address. So only the machines of its own team and cluster count, and their number is limited.
"""

import uuid
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from functools import cached_property

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.sessions import as_person
from nanny_ops.control.accounts.store import user_store
from nanny_ops.control.agents.agent_service import health
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.dependencies import addresses, store
from nanny_ops.control.fleet import missing_agent
from nanny_ops.control.fleet.store import inventory_store, proxmox_store
from nanny_ops.control.investigations import kind as investigation_kind
from nanny_ops.control.investigations import peer_findings, transcripts, trigger
from nanny_ops.control.investigations.transcripts import Transcript
from nanny_ops.control.orders import lifecycle, order_service
from nanny_ops.control.orders import target as order_target
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.update_status import status_update
from nanny_ops.errors import Conflict, Forbidden, NannyError
from nanny_ops.protocol.diagnosis import Diagnosis, Endpoint, Peer
from nanny_ops.protocol.operation import ENDED
from nanny_ops.protocol.text.clock import SECOND

#: Connections that are followed in a row, and further machines that are named in all.
MAX_HOPS, MAX_MACHINES = 3, 5
#: How long another agent has to begin; the answer must not wait for a node that has just gone down.
PATIENCE = timedelta(seconds=60)
#: With less of the time limit left, no further machine is examined.
MIN_TIME = timedelta(seconds=10)
_TOO_LATE = "The time limit of the investigation was reached."


@dataclass(frozen=True, kw_only=True)
class _Machine:
    """A guest or node; ``hosts`` are its addresses and its name."""

    label: str
    node: str
    target: str
    hosts: set[str]
    is_stopped: bool = False

    @property
    def key(self) -> str:
        """Return what identifies it in its cluster, also after a migration."""
        return f"node/{self.node}" if self.target == order_target.HOST else self.target


class _Open(Exception):
    """The investigation of another machine has not ended."""


def follow(tx: Tx, transcript: Transcript, diagnosis: Diagnosis, now: datetime, *, may_wait: bool) -> Diagnosis | None:
    """Return a diagnosis with what was found on the machines that it cannot reach; None while one is being examined."""
    spec = investigation_kind.spec_of(transcript.order)
    if spec.approval or spec.peer_of:
        return diagnosis
    search = _Search(tx, transcript, now, transcript.deadline - now if may_wait else timedelta())
    try:
        return peer_findings.with_peers(search.extended(diagnosis, hop=1), search.peers)
    except _Open:
        return None


@dataclass
class _Search:
    """One pass along the failed connections; it repeats the earlier ones, and goes on where they had to wait."""

    tx: Tx
    transcript: Transcript
    now: datetime
    time_left: timedelta
    peers: list[Peer] = field(default_factory=list)
    seen: set[str] = field(default_factory=set)

    def extended(self, diagnosis: Diagnosis, hop: int) -> Diagnosis:
        """Return a diagnosis with the findings of the machines that it names. Raises _Open."""
        for finding in (*diagnosis.causes, *diagnosis.leads):
            endpoint = finding.unreachable
            if endpoint is None or len(self.peers) >= MAX_MACHINES:
                continue
            holders = [machine for machine in self._machines if endpoint.host.lower() in machine.hosts]
            holders = [machine for machine in holders if not machine.is_stopped] or holders
            if not holders or any(machine.key in {self._own_key, *self.seen} for machine in holders):
                continue
            self.seen.update(machine.key for machine in holders)
            peer, found = self._examine(holders, endpoint, hop)
            self.peers.append(peer)
            if found is not None:
                found = self.extended(peer_findings.located(found, peer), hop + 1)
                diagnosis = peer_findings.merged(diagnosis, finding, found)
        return diagnosis

    def _examine(self, holders: list[_Machine], endpoint: Endpoint, hop: int) -> tuple[Peer, Diagnosis | None]:
        machine = holders[0]
        peer = Peer(name=" or ".join(one.label for one in holders[:MAX_MACHINES]), endpoint=endpoint)
        if holders[1:]:
            return replace(peer, reason="Several machines have this address."), None
        name = f"{self._first.id}/{machine.key}"
        order_id = f"{investigation_kind.KIND.id_prefix}-{uuid.uuid5(uuid.NAMESPACE_URL, name)}"
        order = order_store.find(self.tx, order_id)
        if order is None and machine.is_stopped:
            return replace(peer, reason="It is stopped."), peer_findings.stopped(peer)
        try:
            order = order or self._place(order_id, machine, endpoint, hop)
        except NannyError as error:
            return replace(peer, reason=error.message), None
        if order.status not in ENDED and self.time_left > timedelta():
            raise _Open
        found = investigation_kind.diagnosis_of(order)
        if found is None:
            return replace(peer, reason=order.reason if order.status in ENDED else _TOO_LATE), None
        return replace(peer, investigation_id=order.id, has_cause=bool(found.causes), reason=found.partial), found

    def _place(self, order_id: str, machine: _Machine, endpoint: Endpoint, hop: int) -> StoredOrder:
        """Order the investigation of a machine. Raises NannyError with the reason why it is not examined."""
        tx, first, person = self.tx, self._first, self._author()
        if hop > MAX_HOPS:
            raise Conflict(f"An investigation follows at most {MAX_HOPS} connections in a row.")
        if self.time_left < MIN_TIME:
            raise Conflict(_TOO_LATE)
        agent = order_target.agent_on(tx, first.team_id, self._scope, machine.node)
        if agent is None:
            raise Conflict(missing_agent.explain(tx, self._scope, machine.node))
        if health(agent.last_seen, self.now) == "offline":
            raise Conflict(f"The agent on {machine.node} is offline.")
        issue = f"Connections to port {endpoint.port} fail" if endpoint.port else "Connections to it fail"
        request = trigger.request_for(agent.id, machine.target, issue)
        request = replace(request, timeout_seconds=self.time_left // SECOND)
        order = order_service.draft(tx, person, "investigation", agent, request, self.now)
        spec = {**order.request, "peer_of": first.id, "rules_only": True}
        transcripts.add_peer(tx, self.transcript, len(self.peers), f"Examining {machine.label}.", self.now)
        return lifecycle.create(tx, replace(order, id=order_id, request=spec, expires_at=self.now + PATIENCE))

    def _author(self) -> Person:
        """Return who has started the investigation, with their present role. Raises Forbidden.

        The scopes of a token never change, and hold for its whole team.
        """
        first = self._first
        if lifecycle.is_own(first):
            raise Forbidden("An agent may only ask for an investigation of its own machine.")
        if first.created_by in {trigger.SCHEDULE, trigger.FAILED_PATCH}:
            return trigger.author(first.created_by, first.team_id)
        user = user_store.get(self.tx, first.created_by)
        if user is None or user.disabled:
            raise Forbidden("The account that started this investigation is disabled or deleted.")
        person = as_person(self.tx, user)
        person.require(first.team_id, "operator")
        return person

    @property
    def _first(self) -> StoredOrder:
        return self.transcript.order

    @cached_property
    def _scope(self) -> str:
        return status_update.place(self.tx, self._first).scope

    @cached_property
    def _own_key(self) -> str:
        reporter = inventory_store.reporter(self.tx, self._first.agent_id)
        return f"node/{reporter.node}" if reporter and self._first.vmid is None else self._first.target

    @cached_property
    def _machines(self) -> list[_Machine]:
        return [*_guests(self.tx, self._first.team_id, self._scope), *_nodes(self.tx, self._first.team_id, self._scope)]


def _guests(tx: Tx, team_id: str, scope: str) -> list[_Machine]:
    return [
        _Machine(
            label=f"guest {guest.name} ({guest.vmid})",
            node=guest.node,
            target=f"{guest.kind}:{guest.vmid}",
            hosts={guest.name.lower(), *addresses.of_guest(guest.body)},
            is_stopped=guest.status == "stopped",
        )
        for guest in store.guests_of(tx, team_id, scope)
        if not guest.template
    ]


def _nodes(tx: Tx, team_id: str, scope: str) -> list[_Machine]:
    """Return the nodes; the cluster knows one address of each, and its agent the others."""
    known = {node.name: [node.ip] for node in proxmox_store.nodes_in(tx, scope) if node.gone_at is None}
    agents = {agent.id: agent for agent in agent_store.in_scopes(tx, [team_id], [scope]) if agent.status != "revoked"}
    for agent_id, reporter in inventory_store.reporters_by_agent(tx, list(agents)).items():
        known.setdefault(reporter.node, []).extend([agents[agent_id].primary_ip, *agents[agent_id].all_ips])
    return [
        _Machine(
            label=f"node {name}", node=name, target=order_target.HOST, hosts={name.lower(), *addresses.parsed(ips)}
        )
        for name, ips in known.items()
    ]
