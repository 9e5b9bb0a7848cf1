"""Merge nodes and guests of a report: which agent is authoritative, and what is new, gone or unknown."""

import uuid
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Any

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events import fleet_events
from nanny_ops.control.events.fleet_events import Change, Place
from nanny_ops.control.fleet import guest_record, guest_system, left_alone, series
from nanny_ops.control.fleet import installed as fleet_installed
from nanny_ops.control.fleet.store import inventory_store
from nanny_ops.control.fleet.store.inventory_store import Reporter, Scope
from nanny_ops.control.fleet.store.proxmox_store import Guest, Node
from nanny_ops.control.guests import succession
from nanny_ops.control.guests.recognition import Source
from nanny_ops.control.guests.store.record_store import Record
from nanny_ops.protocol.pve.inventory import InventoryReport
from nanny_ops.protocol.pve.proxmox import LxcReport, NodeReport, QemuReport
from nanny_ops.protocol.text.clock import EPOCH

Body = dict[str, Any]
GuestReport = LxcReport | QemuReport
#: Sections that an agent needs to see all guests, and the states in which it cannot read them.
GUEST_SECTIONS = frozenset({"rights", "resources", "guests"})
UNSEEN = frozenset({"forbidden", "failed", "stale"})
#: Sections that an agent needs to see all nodes.
NODE_SECTIONS = frozenset({"rights", "resources", "cluster", "nodes"})


@dataclass(frozen=True)
class MergeContext:
    """A report with stored data about its agent."""

    agent: HostAgent
    report: InventoryReport
    #: The decoded bodies of the cluster, the whole report, nodes, and guests of both kinds.
    cluster: Body
    cluster_data: Body
    nodes: Sequence[Body]
    guests: Sequence[Body]
    #: Time of the reading by the agent's clock, and time of receipt.
    at: datetime
    now: datetime
    place: Place
    scope: Scope
    last: Reporter | None
    is_reporter: bool
    active_nodes: frozenset[str]

    @property
    def members(self) -> list[str] | None:
        """Return the names of all nodes, if the report has them and its agent is authoritative."""
        return self.report.members if self.is_reporter and self.report.cluster is not None else None

    @property
    def cluster_wide_data(self) -> Body:
        """Return cluster-wide data beside the cluster's own body, without unknown values."""
        reported = {"jobs": self.report.jobs, "ha": self.report.ha, "ceph": self.report.ceph}
        return {name: self.cluster_data.get(name) for name, value in reported.items() if value is not None}

    @property
    def is_first_part(self) -> bool:
        """Check whether this is the first part of a reading; later ones have only bodies and usage of guests."""
        return self.last is None or self.last.scope != self.place.scope or self.last.at != self.at

    def is_unreadable(self, sections: Collection[str]) -> bool:
        """Check whether the agent could not read one of some sections."""
        return any(fact.section in sections and not fact.object and fact.state in UNSEEN for fact in self.report.facts)

    def is_authoritative_for(self, node: str) -> bool:
        """Check whether the agent is authoritative for a node and its guests."""
        return node == self.report.node or (self.is_reporter and node not in self.active_nodes)


def began_after(report: InventoryReport, arrived_at: datetime, moment: datetime) -> bool:
    """Return whether a reading is known to have begun after a moment; both times are by the control plane's clock."""
    return report.age_ms is not None and arrived_at - timedelta(milliseconds=report.age_ms) > moment


def merge_nodes(tx: Tx, context: MergeContext) -> tuple[dict[str, Node], list[Change]]:
    """Store nodes; return all nodes of the scope by name, and the changes."""
    known = inventory_store.nodes_of(tx, context.place.scope)
    reported = {
        report.name: _node(context, report, body, known.get(report.name))
        for report, body in zip(context.report.nodes, context.nodes, strict=True)
        if context.is_reporter or report.name == context.report.node
    }
    if context.is_reporter:
        members = set(context.members or ()) | known.keys()
        reported |= {name: _seen(context, name, known.get(name)) for name in sorted(members - reported.keys())}
    reported |= _quiet(context, {**known, **reported})
    changes: list[Change] = []
    for name, new in reported.items():
        changes += _of_node(context, known.get(name), new)
    fresh = [new for name, new in reported.items() if name not in known]
    inventory_store.put_nodes(
        tx, fresh, [new for name, new in reported.items() if name in known and new != known[name]]
    )
    return {**known, **reported}, changes


def _quiet(context: MergeContext, nodes: Mapping[str, Node]) -> dict[str, Node]:
    """Return the nodes that change although the report does not mention them.

    The agent's own node is known again. Nodes that it reported before and cannot see any more are unknown.
    """
    found: dict[str, Node] = {}
    if not context.is_first_part:
        return found
    named = {usage.node for usage in context.report.node_usage if usage.status != "unknown"}
    named |= {node.name for node in context.report.nodes} | set(context.report.members or ())
    is_blind = context.last is not None and context.is_unreadable(NODE_SECTIONS)
    for name, node in nodes.items():
        if node.gone_at is not None:
            continue
        if name == context.report.node and name in named:
            found[name] = replace(node, reported_by=context.agent.id, unknown_since=None)
        elif is_blind and context.last and name not in named and node.reported_by == context.agent.id:
            found[name] = replace(node, unknown_since=node.unknown_since or context.last.heard_at)
    return found


def _node(context: MergeContext, report: NodeReport, body: Body, old: Node | None) -> Node:
    """Return a node's row: ``online`` from the cluster's reporter, everything else from the node's own agent."""
    own = report.name == context.report.node
    reported = {key: value for key, value in body.items() if key != "guests"}
    if own and context.place.cluster_pk is None:
        reported |= context.cluster_wide_data  # outside a cluster, cluster-wide data belongs to the node
    if old is not None and not own:
        if report.name in context.active_nodes:
            return _online(context, replace(old, gone_at=None, unknown_since=None), report.online, old)
        reported = {**old.body, **{key: value for key, value in reported.items() if value not in (None, "")}}
    online = report.online if context.is_reporter or old is None else old.online
    new = Node(
        id=old.id if old else f"node-{uuid.uuid4()}",
        team_id=context.place.team_id,
        scope=context.place.scope,
        cluster_pk=context.place.cluster_pk,
        name=report.name,
        ip=report.ip or (old.ip if old else ""),
        online=old.online if old else online,
        pve_version=report.pve_version or (old.pve_version if old else ""),
        body=reported,
        reported_by=context.agent.id,
        created_at=old.created_at if old else context.now,
        updated_at=context.now,
        state_since=old.state_since if old else None,
    )
    return _online(context, new, online, old)


def _online(context: MergeContext, node: Node, online: int, old: Node | None) -> Node:
    if old is None:
        return replace(node, online=online)
    if bool(old.online) == bool(online):
        return node
    return replace(node, online=online, state_since=context.now, updated_at=context.now)


def _seen(context: MergeContext, name: str, old: Node | None) -> Node:
    """Return the row of a node without a body in the report: only its presence and ``online`` are updated."""
    reported = {usage.node: usage.status for usage in context.report.node_usage}.get(name)
    member = context.members is not None and name in context.members
    if old is None:
        return _name_only_row(context, name, reported)
    if context.members is not None and not member:
        return old if old.gone_at is not None else replace(old, gone_at=context.now)
    status = reported or ("online" if member else "unknown")
    if status == "unknown":
        return old
    seen = replace(old, gone_at=None, unknown_since=None)
    if context.is_authoritative_for(name):
        seen = replace(seen, reported_by=context.agent.id)
    return _online(context, seen, int(status == "online"), old)


def _name_only_row(context: MergeContext, name: str, status: str | None) -> Node:
    """Return the row of a node of which only the name is known."""
    return Node(
        id=f"node-{uuid.uuid4()}",
        team_id=context.place.team_id,
        scope=context.place.scope,
        cluster_pk=context.place.cluster_pk,
        name=name,
        ip="",
        online=int(status != "offline"),
        pve_version="",
        body={},
        reported_by=context.agent.id,
        created_at=context.now,
        updated_at=context.now,
    )


def _of_node(context: MergeContext, old: Node | None, new: Node) -> Iterator[Change]:
    if old is None or old.gone_at is not None:
        if new.gone_at is None and context.place.cluster_pk is not None and context.scope.listed_at is not None:
            yield fleet_events.of_node("node.joined", new)
    elif new.gone_at is not None:
        yield fleet_events.of_node("node.left", new)
    elif bool(old.online) != bool(new.online):
        yield fleet_events.of_node("node.online" if new.online else "node.offline", new)


def merge_guests(tx: Tx, context: MergeContext, nodes: Mapping[str, Node]) -> tuple[list[Change], bool]:
    """Store guests; return the changes, and whether some are listed whose bodies no agent has reported."""
    reports: list[GuestReport] = [*context.report.lxc, *context.report.qemu]
    reported = {
        report.vmid: (report, body)
        for report, body in zip(reports, context.guests, strict=True)
        if context.is_authoritative_for(report.node)
    }
    node = None if context.is_reporter else context.report.node
    known = inventory_store.guests_of(tx, context.place.scope, node=node, vmids=reported.keys())
    outdated = {vmid for vmid in reported.keys() & known.keys() if _has_newer_report(context, known[vmid])}
    accepted = {vmid: guest for vmid, guest in reported.items() if vmid not in outdated}
    source = _source(context)
    found, changes = guest_record.recognise(tx, source, accepted, context.now)
    if any(guest.has_arrived for guest in found.guests.values()):
        known = inventory_store.guests_of(tx, context.place.scope, node=node, vmids=reported.keys())
    bodies = inventory_store.bodies_of(tx, context.place.scope, reported.keys() & known.keys())
    fresh: list[Guest] = []
    changed: list[Guest] = []
    from_images: dict[str, str] = {}
    for vmid, (report, body) in accepted.items():
        old = known.get(vmid)
        new = guest_row(context.place, context.agent, report, body, context.now, context.at, old)
        new = guest_record.with_identity(new, found.guests[vmid])
        if report.status == "unknown" and report.node == context.report.node and new.status != "running":
            # Its node is up, but pvestatd is not. The guest may have been started since it was last seen stopped. One
            # that was running keeps that status, so that it gets its order; the job asks the node itself.
            new = replace(new, status="unknown")
        (fresh if old is None else changed).append(new)
        if old is not None and body.get("has_entrypoint") and not bodies.get(vmid, {}).get("has_entrypoint"):
            from_images[new.id] = f"lxc:{vmid}"
        if old is not None and guest_system.has_become_known(bodies.get(vmid, {}), body):
            guest_system.check_again(tx, new)
        changes += of_guest(context.scope, old, new, bodies.get(vmid, {}), body)
    inventory_store.add_guests(tx, fresh)
    inventory_store.change_guests(tx, changed)
    changes += succession.after_report(tx, source, found, context.now)
    left_alone.forget_updates(tx, context.place.scope, from_images)
    view: dict[int, Any] = {**known, **{row.vmid: row for row in (*fresh, *changed)}}
    changes += _statuses(tx, context, view, reported.keys())
    _mark_unknown(tx, context, view, nodes)
    changes += _listed(tx, context)
    return changes, _is_incomplete(context, view)


def _source(context: MergeContext) -> Source:
    everywhere, on_node = complete_list(context), context.report.guests

    def lacks(guest: Record) -> bool:
        if everywhere is not None and guest.vmid not in everywhere:
            return True
        # Its VMID may be in use again on a node that has not reported yet. With a twin here, that is no migration.
        return on_node is not None and guest.node == context.report.node and guest.vmid not in on_node

    place = context.place
    return Source(team_id=place.team_id, scope=place.scope, agent_id=context.agent.id, at=context.at, lacks=lacks)


def _has_newer_report(context: MergeContext, guest: Any) -> bool:
    """Return whether a guest has migrated since this reading, and the agent of its new node has reported it already."""
    if guest.reported_by == context.agent.id or (guest.told_at or EPOCH) <= context.at:
        return False
    return not began_after(context.report, context.now, guest.updated_at)  # else the two nodes' clocks only differ


def guest_row(
    place: Place, agent: HostAgent, report: GuestReport, body: Body, now: datetime, at: datetime, old: Any
) -> Guest:
    """Return a guest's row that replaces ``old`` if given; None in a body means unknown and keeps the old value."""
    kind = "lxc" if isinstance(report, LxcReport) else "qemu"
    status = old.status if old is not None and report.status == "unknown" else report.status
    moved = old is not None and old.node != report.node
    return Guest(
        id=old.id if old is not None else f"guest-{uuid.uuid4()}",
        team_id=place.team_id,
        scope=place.scope,
        cluster_pk=place.cluster_pk,
        vmid=report.vmid,
        kind=kind,
        name=report.name,
        node=report.node,
        status=status,
        ostype=report.ostype,
        tags=report.tags,
        body=body,
        reported_by=agent.id,
        created_at=old.created_at if old is not None else now,
        updated_at=now,
        moved_at=now if moved else old.moved_at if old is not None else None,
        told_at=at,
        # For a new guest it is unknown since when it has this status.
        state_since=None if old is None else old.state_since if old.status == status else now,
        unknown_since=old.unknown_since if old is not None and report.status == "unknown" else None,
        pool=report.pool if report.pool is not None else old.pool if old is not None else None,
        lock=report.lock if report.lock is not None else old.lock if old is not None else None,
        template=report.template if report.template is not None else old.template if old is not None else None,
        exclusion=old.exclusion if old is not None else None,
        set_back_at=old.set_back_at if old is not None else None,
    )


def of_guest(scope: Scope | None, old: Any, new: Guest, before: Body, after: Body) -> list[Change]:
    """Return the changes of a guest by its new body. The first report of a scope causes no ``guest.created``."""
    created = [fleet_events.for_guest("guest.created", new)]
    if old is None:
        known_before = scope is None or scope.listed_at is None or new.vmid in scope.undescribed
        return [] if known_before else created
    return fleet_events.of_guest(old, new, before, after) if old.gone_at is None else created


def merge_guest_list(
    tx: Tx, place: Place, scope: Scope, vmids: Collection[int], at: datetime, now: datetime
) -> list[Change]:
    """Apply a complete list of a scope's guests: others are gone, unless they were reported later."""
    if scope.listed_at is not None and at < scope.listed_at:
        return []
    rows = inventory_store.guests_of(tx, place.scope, node=None, vmids=())
    listed = set(vmids)
    lost = [row for row in rows.values() if not row.gone_at and row.vmid not in listed and (row.told_at or EPOCH) <= at]
    returned = [row for row in rows.values() if row.gone_at and row.vmid in listed]
    inventory_store.mark_guests(tx, [row.id for row in lost], gone_at=now)
    inventory_store.mark_guests(tx, [row.id for row in returned], gone_at=None)
    for guest in lost:
        fleet_installed.forget(tx, place.scope, f"{guest.kind}:{guest.vmid}")
    notices = succession.after_loss(tx, place.team_id, [guest.id for guest in lost], now)
    first = scope.listed_at is None
    undescribed = listed - rows.keys() if first else listed.intersection(scope.undescribed) - rows.keys()
    row = replace(scope, listed_at=at, undescribed=sorted(undescribed))
    inventory_store.put_scope(tx, row, known=True)
    destroyed = [fleet_events.for_guest("guest.destroyed", row) for row in lost]
    return [*destroyed, *notices, *(fleet_events.for_guest("guest.created", row) for row in returned)]


def _listed(tx: Tx, context: MergeContext) -> list[Change]:
    vmids = complete_list(context)
    return [] if vmids is None else merge_guest_list(tx, context.place, context.scope, vmids, context.at, context.now)


def complete_list(context: MergeContext) -> list[int] | None:
    """Return the VMIDs of all guests of the scope, if the report has them and its agent is authoritative."""
    if context.report.cluster is not None:
        return context.report.cluster.guests if context.is_reporter else None
    if context.place.cluster_pk is not None:
        return None
    lists = (context.report.guests, *(node.guests for node in context.report.nodes))
    return next((item for item in lists if item is not None), None)


def _statuses(tx: Tx, context: MergeContext, view: dict[int, Any], described: Collection[int]) -> list[Change]:
    """Update the status of guests without a body from their usage readings."""
    changes: list[Change] = []
    for usage in context.report.usage:
        row = view.get(usage.vmid)
        if row is None or usage.vmid in described or row.gone_at or not context.is_authoritative_for(usage.node):
            continue
        if usage.status in {"unknown", row.status} or (row.kind, row.node) != (usage.kind, usage.node):
            continue
        inventory_store.mark_guests(tx, [row.id], status=usage.status, state_since=context.now, told_at=context.at)
        if (kind := fleet_events.of_status(row.status, usage.status)) is not None:
            changes.append(fleet_events.for_guest(kind, row))
    return changes


def _mark_unknown(tx: Tx, context: MergeContext, view: Mapping[int, Any], nodes: Mapping[str, Node]) -> None:
    """Mark guests as unknown if their node is offline for the cluster and its agent is silent.

    Also those that disappeared from the reports of an agent whose token does not see all guests.
    """
    lost: dict[datetime, list[str]] = {}
    found, adopted = [], []
    seen, hidden = _named(context), _hidden(context, view)
    for row in view.values():
        if row.gone_at is not None or not context.is_authoritative_for(row.node):
            continue
        own = row.node == context.report.node
        node = nodes.get(row.node)
        if not own and node is not None and not node.online:
            if row.unknown_since is None:
                lost.setdefault(node.state_since or context.now, []).append(row.id)
        elif row.vmid in hidden:
            if row.unknown_since is None and context.last is not None:
                lost.setdefault(context.last.heard_at, []).append(row.id)
        elif row.unknown_since is not None and row.vmid in seen:
            found.append(row.id)
        if row.reported_by != context.agent.id:
            adopted.append(row.id)
    for since, ids in lost.items():
        inventory_store.mark_guests(tx, ids, unknown_since=since)
    inventory_store.mark_guests(tx, found, unknown_since=None)
    inventory_store.mark_guests(tx, adopted, reported_by=context.agent.id)


def _named(context: MergeContext) -> set[int]:
    """Return the guests that a report mentions anywhere."""
    report = context.report
    listed = {*(report.guests or ()), *(complete_list(context) or ())}
    described = {guest.vmid for guest in report.lxc} | {guest.vmid for guest in report.qemu}
    return listed | described | {usage.vmid for usage in report.usage}


def _hidden(context: MergeContext, view: Mapping[int, Any]) -> set[int]:
    """Return the guests that a report should contain, but cannot because of missing permissions.

    The previous reading must lack them too: a large reading comes in parts, and its first part has few guests.
    """
    if not context.is_unreadable(GUEST_SECTIONS) or context.last is None or context.last.at >= context.at:
        return set()
    before = set(series.unpack(context.last.usage).keys) if context.last.usage is not None else set()
    named = _named(context)
    return {row.vmid for row in view.values() if row.vmid not in named and f"{row.kind}/{row.vmid}" not in before}


def _is_incomplete(context: MergeContext, view: Mapping[int, Any]) -> bool:
    own = {usage.vmid for usage in context.report.usage if context.is_authoritative_for(usage.node)}
    return not own.union(context.report.guests or ()) <= view.keys()
