"""Reports of single Proxmox VE objects: accepted in any order, any number of times, one row for each object.

A cluster is identified by its id and name within the team, nodes and guests within their cluster. Outside a cluster
they belong to the agent that reports them; when that agent later reports a cluster, or its machine is enrolled again,
its rows move (:mod:`nanny_ops.control.fleet.data_handover`).

With ``too_soon``, the error of an exceeded limit, a report is refused if it would change nothing.
"""

import uuid
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from typing import Any

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents.agent_service import require_current_team
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events import fleet_events
from nanny_ops.control.events.fleet_events import Change, Place
from nanny_ops.control.fleet import admission, data_handover, guest_claim, guest_record, inventory_merge, node_claim
from nanny_ops.control.fleet.cluster import identify
from nanny_ops.control.fleet.data_handover import Machine
from nanny_ops.control.fleet.store import inventory_store, proxmox_store
from nanny_ops.control.fleet.store.inventory_store import Scope
from nanny_ops.control.guests import succession
from nanny_ops.control.guests.recognition import Source
from nanny_ops.errors import Conflict, RateLimited
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.pve.inventory import GuestUsage, NodeUsage
from nanny_ops.protocol.pve.proxmox import ClusterReport, LxcReport, NodeReport, QemuReport

Body = dict[str, Any]
#: Keys of a cluster that are reported only sometimes, and kept in between.
WIDE = ("jobs", "ha", "ceph")


@dataclass(frozen=True)
class Uptimes:
    """The containers and nodes of a report, with their uptimes."""

    scope: str
    containers: Sequence[GuestUsage | LxcReport]
    nodes: Sequence[NodeUsage]
    read_at: datetime
    received_at: datetime


#: Called in the transaction that stores the report.
UptimeObserver = Callable[[Tx, Uptimes], None]


def ingest_cluster(
    tx: Tx, agent: HostAgent, report: ClusterReport, body: Body, now: datetime, too_soon: RateLimited | None = None
) -> None:
    """Store an agent's report of its cluster, and move its earlier data there. Raises ``too_soon``."""
    _begin(tx, agent, now)
    if not _may_join(tx, agent, report, now):
        return  # an error would undo the claim
    known = identify(tx, agent, report, now)
    body = body | {"cluster_id": known.cluster_id} if known else body
    if (
        too_soon is not None
        and known is not None
        and not _has_list_changed(tx, known.body, body, known.id, report.guests)
    ):
        raise too_soon
    changes = write_cluster(tx, agent, report, body, now)
    joined = proxmox_store.known_cluster(tx, agent.team_id, report.cluster_id, report.cluster_name)
    if joined is None:
        return
    join(tx, agent.id, joined.id, now)
    place = Place(agent.team_id, joined.id, joined.id, report.cluster_name)
    if report.guests is not None:
        changes += inventory_merge.merge_guest_list(tx, place, _scope(tx, place, now), report.guests, now, now)
    fleet_events.emit(tx, place, changes, now)


def write_cluster(tx: Tx, agent: HostAgent, report: ClusterReport, body: Body, at: datetime) -> list[Change]:
    """Store a cluster; return its changes."""
    known = proxmox_store.known_cluster(tx, agent.team_id, report.cluster_id, report.cluster_name)
    before = known.body if known is not None else {}
    row = cluster_row(agent, report, {**{name: before[name] for name in WIDE if name in before}, **body}, at, known)
    proxmox_store.put(tx, row, known=known is not None)
    return fleet_events.of_quorum(row, known.quorate) if known is not None else []


def cluster_row(
    agent: HostAgent, report: ClusterReport, body: Body, at: datetime, known: proxmox_store.Cluster | None
) -> proxmox_store.Cluster:
    """Return a cluster's row, which keeps the id of the known one."""
    identity = known.cluster_id if known else report.cluster_id
    return proxmox_store.Cluster(
        id=known.id if known else f"cluster-{uuid.uuid4()}",
        team_id=agent.team_id,
        cluster_id=identity,
        cluster_name=report.cluster_name,
        nodes=report.nodes,
        quorate=report.quorate,
        version=report.version,
        body=_without_guests(body) | ({"cluster_id": identity} if "cluster_id" in body else {}),
        reported_by=agent.id,
        created_at=known.created_at if known else at,
        updated_at=at,
        other_ids=known.other_ids if known else [],
    )


def join(tx: Tx, agent_id: str, cluster_pk: str, now: datetime) -> None:
    """Assign an agent to a cluster, and move its earlier data there."""
    data_handover.move(tx, agent_id, cluster_pk)
    data_handover.merge_scope(tx, agent_id, cluster_pk, cluster_pk, now)


def ingest_node(
    tx: Tx, agent: HostAgent, report: NodeReport, body: Body, now: datetime, too_soon: RateLimited | None = None
) -> None:
    """Store a report of a node; values that the agent cannot read of another node are kept.

    Raises ``too_soon``.
    """
    _begin(tx, agent, now)
    cluster_pk = proxmox_store.cluster_of(tx, agent.id)
    if cluster_pk is None:
        own = Machine(report.name, report.ip, data_handover.authority(body))
        holders = partial(node_claim.holders_alone, tx, agent.id, agent.team_id, own, now)
        if not own.authority:  # without a root CA it cannot take over from an agent that still reports
            _require_admitted(tx, agent)
        elif not node_claim.admit(tx, agent.id, report.name, holders, lambda _agent_id: False, now):
            return  # an error would undo the claim
        data_handover.take_over(tx, agent.id, agent.team_id, own, now)
    else:
        _require_admitted(tx, agent)
    scope = cluster_pk or agent.id
    known = proxmox_store.known_node(tx, scope, report.name)
    listed = report.guests if cluster_pk is None else None
    if too_soon is not None and known is not None and not _has_list_changed(tx, known.body, body, scope, listed):
        raise too_soon
    same = known is not None and bool(known.online) == bool(report.online)
    node = proxmox_store.Node(
        id=known.id if known else f"node-{uuid.uuid4()}",
        team_id=agent.team_id,
        scope=scope,
        cluster_pk=cluster_pk,
        name=report.name,
        ip=report.ip or (known.ip if known else ""),
        online=report.online,
        pve_version=report.pve_version or (known.pve_version if known else ""),
        body=_without_guests(body),
        reported_by=agent.id,
        created_at=known.created_at if known else now,
        updated_at=now,
        state_since=None if known is None else known.state_since if same else now,
    )
    proxmox_store.put(tx, node, known=known is not None)
    place = _place(tx, agent, cluster_pk)
    changes = (
        [] if known is None or same else [fleet_events.of_node("node.online" if node.online else "node.offline", node)]
    )
    if listed is not None:
        changes += inventory_merge.merge_guest_list(tx, place, _scope(tx, place, now), listed, now, now)
    fleet_events.emit(tx, place, changes, now)


def ingest_guest(
    tx: Tx,
    agent: HostAgent,
    report: LxcReport | QemuReport,
    body: Body,
    now: datetime,
    too_soon: RateLimited | None = None,
    observe: UptimeObserver | None = None,
) -> None:
    """Store a report of a guest; it may show a migration, or bring back a guest that was marked as gone.

    Raises ``too_soon``.
    """
    _begin(tx, agent, now)
    _require_admitted(tx, agent)
    place = _place(tx, agent, proxmox_store.cluster_of(tx, agent.id))
    known = proxmox_store.known_guest(tx, place.scope, report.vmid)
    if known is not None and known.node != report.node and guest_claim.witness(tx, place.scope, known, agent.id, now):
        return
    if too_soon is not None and known is not None and (known.body, known.gone_at) == (body, None):
        raise too_soon
    source = Source(team_id=place.team_id, scope=place.scope, agent_id=agent.id, at=now)
    found, changes = guest_record.recognise(tx, source, {report.vmid: (report, body)}, now)
    if found.guests[report.vmid].has_arrived:
        known = proxmox_store.known_guest(tx, place.scope, report.vmid)
    fresh = inventory_merge.guest_row(place, agent, report, body, now, now, known)
    proxmox_store.put(tx, guest_record.with_identity(fresh, found.guests[report.vmid]), known=known is not None)
    if observe is not None and isinstance(report, LxcReport):
        observe(tx, Uptimes(place.scope, [report], [], now, now))
    before = known.body if known is not None else {}
    scope = inventory_store.scope(tx, place.scope)
    changes += inventory_merge.of_guest(scope, known, fresh, before, body)
    changes += succession.after_report(tx, source, found, now)
    fleet_events.emit(tx, place, changes, now)


def _begin(tx: Tx, agent: HostAgent, now: datetime) -> None:
    proxmox_store.lock(tx)
    require_current_team(tx, agent)
    tx.execute(agent_store.SEEN, {"agent": agent.id, "seen": now})


def _may_join(tx: Tx, agent: HostAgent, report: ClusterReport, now: datetime) -> bool:
    """Return whether a report of a cluster may be stored; it names no node, so the agent's host name counts."""
    known = proxmox_store.known_cluster(tx, agent.team_id, report.cluster_id, report.cluster_name)
    enrolled = agent_store.find(tx, agent.id)
    if known is None or enrolled is None or enrolled.cluster_pk == known.id:
        _require_admitted(tx, agent)
        return True
    return node_claim.admit_to_cluster(tx, agent.id, known.id, admission.host_name(enrolled), lambda _id: False, now)


def _require_admitted(tx: Tx, agent: HostAgent) -> None:
    if node_claim.is_held_back(tx, agent.id):
        raise Conflict(
            Advice.of(
                "Another agent reports this node, or a user has yet to accept this one; see ", Action.LIST_AGENTS(), "."
            )
        )


def _place(tx: Tx, agent: HostAgent, cluster_pk: str | None) -> Place:
    name = inventory_store.cluster_name(tx, cluster_pk) if cluster_pk else ""
    return Place(agent.team_id, cluster_pk or agent.id, cluster_pk, name)


def _scope(tx: Tx, place: Place, at: datetime) -> Scope:
    """Return the row of a scope, created if missing."""
    known = inventory_store.scope(tx, place.scope)
    if known is None:
        known = Scope(place.scope, place.team_id, created_at=at)
        inventory_store.put_scope(tx, known, known=False)
    return known


def _has_list_changed(tx: Tx, stored: Body, body: Body, scope: str, listed: list[int] | None) -> bool:
    if stored != _without_guests(body):
        return True
    return listed is not None and any(proxmox_store.diff_guest_list(tx, scope, listed))


def _without_guests(body: Body) -> Body:
    return {key: value for key, value in body.items() if key != "guests"}
