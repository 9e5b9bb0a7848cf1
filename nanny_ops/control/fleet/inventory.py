"""Inventory reports: a whole reading of Proxmox VE, stored in one transaction.

Each agent reports its own node and that node's guests. Cluster-wide data (quorum, nodes, the list of all guests) is
accepted from one agent only, the cluster's reporter; it also reports nodes whose own agents are silent. The same data
from other agents is ignored, so that two agents cannot contradict each other.
"""

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents.agent_service import require_current_team
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events import fleet_events
from nanny_ops.control.events.fleet_events import Change, Place
from nanny_ops.control.fleet import (
    data_handover,
    guest_claim,
    inventory_merge,
    node_claim,
    node_watch,
    proxmox,
    snapshot,
    storage,
    task,
    usage,
)
from nanny_ops.control.fleet.cluster import elect_reporter, identify, may_report, search_for_quorum, silent_after
from nanny_ops.control.fleet.data_handover import Machine
from nanny_ops.control.fleet.inventory_merge import MergeContext
from nanny_ops.control.fleet.presence import rename
from nanny_ops.control.fleet.store import fact_store, inventory_store, proxmox_store, reading_store
from nanny_ops.control.fleet.store.inventory_store import Reporter, Scope
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.pve.inventory import UNNAMED, Fact, InventoryAnswer, InventoryReport
from nanny_ops.protocol.text.clock import EPOCH, TICK, parse_stamp

Body = dict[str, Any]
#: Days that raw usage and failed tasks are kept; older ones are not stored.
RAW_DAYS, TASK_DAYS = 2, 30
#: How far the clocks of two control planes may differ; a report that arrived later than that was before a step back.
CLOCK_SLACK = timedelta(seconds=30)


def instant(text: str, now: datetime) -> datetime:
    """Parse the time of a report; a time in the future counts as now. Raises ValidationFailed."""
    try:
        return min(parse_stamp(text), now)
    except ValidationFailed as error:
        raise ValidationFailed(f"at: {error.message}", field="at") from None


def ingest(
    tx: Tx,
    agent: HostAgent,
    report: InventoryReport,
    decoded: Body,
    now: datetime,
    observe: proxmox.UptimeObserver | None = None,
    is_connected: node_claim.IsConnected = lambda _agent_id: False,
) -> InventoryAnswer:
    """Store a report; ``decoded`` is its decoded body. Raises ValidationFailed for an invalid time.

    A report that is older than the newest one of its agent only adds its usage to the history. One about the
    node of another agent, or a cluster that its agent is not accepted in, adds nothing.
    """
    at, seen = instant(report.at, now), now
    proxmox_store.lock(tx)
    require_current_team(tx, agent)
    agent_store.change(tx, agent.id, last_seen=seen)
    last = _last_report(tx, agent, report, at, now)
    if report.node == UNNAMED and last is not None:  # it has restarted and cannot read Proxmox VE yet
        report = replace(report, node=last.node)
    if not _is_admitted(tx, agent, report, decoded, is_connected, now):
        return InventoryAnswer(reports_cluster=True, resend=True)
    place = _place(tx, agent, report, decoded, seen)
    if place.cluster_pk is not None and report.node != UNNAMED:
        data_handover.succeed(tx, agent.id, place.scope, report.node)
    context, resend = guest_claim.screen(tx, _seen(tx, agent, report, decoded, at, seen, place, last))
    report = context.report
    if observe is not None:
        guests = [usage for usage in report.usage if usage.kind == "lxc" and context.is_authoritative_for(usage.node)]
        nodes = [usage for usage in report.node_usage if context.is_authoritative_for(usage.node)]
        observe(tx, proxmox.Uptimes(place.scope, guests, nodes, at, seen))
    body = usage.packed(report, context.is_authoritative_for)
    if body is not None and at >= now - timedelta(days=RAW_DAYS):
        usage.keep(tx, place.team_id, place.scope, agent.id, at, body)
    if last is not None and at < last.at and last.scope == place.scope:
        return _answer(tx, context, incomplete=None)
    incomplete = _write(tx, context)
    _remember(tx, context, body, incomplete)
    answer = _answer(tx, context, incomplete)
    return replace(answer, resend=True) if resend else answer


def _last_report(tx: Tx, agent: HostAgent, report: InventoryReport, at: datetime, now: datetime) -> Reporter | None:
    """Return an agent's last report, dated back if it only seems newer than this one because a clock was set back.

    Otherwise every report would count as late, and be ignored, until that clock had caught up.
    """
    last = inventory_store.reporter(tx, agent.id)
    if last is None or at >= last.at:
        return last
    is_own_step = last.heard_at > now + CLOCK_SLACK
    is_step_of_node = inventory_merge.began_after(report, now, last.heard_at)
    if not (is_own_step or is_step_of_node):
        return last
    reading_store.set_back(tx, agent.id, last.scope, at - TICK)
    return replace(last, at=at - TICK, heard_at=min(last.heard_at, now), lacking_at=None)


def _is_admitted(
    tx: Tx,
    agent: HostAgent,
    report: InventoryReport,
    decoded: Body,
    is_connected: node_claim.IsConnected,
    now: datetime,
) -> bool:
    own = proxmox_store.cluster_of(tx, agent.id)
    cluster_pk = None if report.cluster is None and _is_standalone(report) else own
    if (named := report.cluster) is not None:
        known = proxmox_store.known_cluster(tx, agent.team_id, named.cluster_id, named.cluster_name)
        cluster_pk = known.id if known else own
    if report.node == UNNAMED:  # without the name of a node, nothing can show that it belongs to another cluster
        return cluster_pk in (None, own) and not node_claim.is_held_back(tx, agent.id)
    if cluster_pk is not None:
        return node_claim.admit_to_cluster(tx, agent.id, cluster_pk, report.node, is_connected, now)

    def holders() -> list[agent_store.Agent]:
        if report.cluster is not None:
            return []
        return node_claim.holders_alone(tx, agent.id, agent.team_id, _machine(tx, agent, report, decoded), now)

    if report.cluster is not None or _is_standalone(report):
        node_claim.withdraw(tx, agent.id, now)
    is_admitted = node_claim.admit(tx, agent.id, report.node, holders, is_connected, now)
    return is_admitted and not node_claim.is_held_back(tx, agent.id)


def _place(tx: Tx, agent: HostAgent, report: InventoryReport, decoded: Body, seen: datetime) -> Place:
    """Return the scope of a report; data that the agent reported before it knew its cluster moves there."""
    if report.cluster is None:
        cluster_pk = proxmox_store.cluster_of(tx, agent.id)
        if cluster_pk is not None and _is_standalone(report):
            data_handover.move(tx, agent.id, None)
            cluster_pk = None
        if cluster_pk is None:
            data_handover.take_over(tx, agent.id, agent.team_id, _machine(tx, agent, report, decoded), seen)
        name = inventory_store.cluster_name(tx, cluster_pk) if cluster_pk else ""
        return Place(agent.team_id, cluster_pk or agent.id, cluster_pk, name)
    cluster = report.cluster
    known = identify(tx, agent, cluster, seen, report.members or ())
    if known is None:
        known = proxmox.cluster_row(agent, cluster, {}, seen, None)
        proxmox_store.put(tx, known, known=False)
    proxmox.join(tx, agent.id, known.id, seen)
    return Place(agent.team_id, known.id, known.id, cluster.cluster_name)


def _is_standalone(report: InventoryReport) -> bool:
    """Check whether a report without a cluster means that there is none, or that another agent reports it.

    A node outside a cluster has the id 0 and a list of guests. Neither counts if the cluster's status was unreadable.
    """
    own = next((node for node in report.nodes if node.name == report.node), None)
    states = {fact.state for fact in report.facts if fact.section == "cluster" and not fact.object}
    if own is None or states & inventory_merge.UNSEEN:
        return False
    return own.guests is not None or (own.node_id == 0 and "ok" in states)


def _machine(tx: Tx, agent: HostAgent, report: InventoryReport, decoded: Body) -> Machine:
    """Return the identity of the agent's node, from this report or, if omitted as unchanged, from an earlier one."""
    for node, body in zip(report.nodes, decoded.get("nodes") or [], strict=True):
        if node.name == report.node:
            return Machine(node.name, node.ip, data_handover.authority(body))
    known = proxmox_store.known_node(tx, agent.id, report.node)
    return Machine(report.node, "", "") if known is None else data_handover.machine(known)


def _seen(
    tx: Tx,
    agent: HostAgent,
    report: InventoryReport,
    decoded: Body,
    at: datetime,
    seen: datetime,
    place: Place,
    last: Reporter | None,
) -> MergeContext:
    """Choose the cluster's reporter, and return the report with the data that decides which parts are accepted."""
    scope = inventory_store.scope(tx, place.scope)
    known = scope is not None
    scope = before = scope or Scope(place.scope, place.team_id, created_at=seen)
    late = last is not None and at < last.at
    is_reporter = place.cluster_pk is None
    if report.cluster is not None and not late:
        had_quorum, has_quorum = _has_quorum(tx, place), bool(report.cluster.quorate)
        is_reporter = may_report(tx, scope, agent.id, seen) or (known and has_quorum and not had_quorum)
        is_doubtful = is_reporter and had_quorum and not has_quorum and _may_be_cut_off(tx, place, report, seen)
        if is_doubtful and (searching := search_for_quorum(scope, seen)):
            scope, is_reporter = searching, False
        elif is_reporter:
            scope = elect_reporter(scope, agent.id, silent_after(last, seen))
    elif place.cluster_pk is not None:
        is_reporter = scope.speaker == agent.id and (scope.speaker_until or EPOCH) >= seen
    if not known or is_reporter or scope != before:
        inventory_store.put_scope(tx, scope, known=known)
    active = inventory_store.active_nodes(tx, place.scope, seen, except_agent=agent.id) if place.cluster_pk else set()
    guests = [*(decoded.get("lxc") or []), *(decoded.get("qemu") or [])]
    bodies = (decoded.get("cluster") or {}, decoded, decoded.get("nodes") or [], guests)
    return MergeContext(agent, report, *bodies, at, seen, place, scope, last, is_reporter, frozenset(active))


def _has_quorum(tx: Tx, place: Place) -> bool:
    """Return whether the last accepted report of a cluster had quorum."""
    cluster = proxmox_store.cluster(tx, place.scope, (place.team_id,))
    return cluster is not None and bool(cluster.quorate)


def _may_be_cut_off(tx: Tx, place: Place, report: InventoryReport, now: datetime) -> bool:
    """Return whether the report has lost a node whose agent is alive, and may therefore still have quorum."""
    lost = {usage.node for usage in report.node_usage if usage.status != "online"} - {report.node}
    return node_watch.has_living_agent(tx, place.scope, lost, now)


def _write(tx: Tx, context: MergeContext) -> bool:
    """Store the accepted parts of a report; return whether it lists guests whose bodies are missing."""
    report, place = context.report, context.place
    changes: list[Change] = []
    if report.cluster is not None and context.is_reporter:
        changes += proxmox.write_cluster(
            tx, context.agent, report.cluster, {**context.cluster, **context.cluster_wide_data}, context.now
        )
    nodes, node_changes = inventory_merge.merge_nodes(tx, context)
    changes += node_changes
    rename.follow(tx, context, nodes, is_standalone=place.cluster_pk is None and _is_standalone(report))
    guest_changes, incomplete = inventory_merge.merge_guests(tx, context, nodes)
    changes += guest_changes
    storages = [
        storage
        for storage in report.storages
        if context.is_authoritative_for(storage.node) or (context.is_reporter and storage.shared)
    ]
    changes += storage.ingest(tx, place, storages, context.agent.id, context.now)
    if _lists_storages(context):
        online = {
            usage.node
            for usage in report.node_usage
            if usage.status == "online" and context.is_authoritative_for(usage.node)
        }
        storage.drop_removed(tx, place, report.storages, online)
    keep_since = context.now - timedelta(days=TASK_DAYS)
    changes += task.ingest(tx, place, report.tasks, context.agent.id, context.now, context.scope.created_at, keep_since)
    _ingest_facts(tx, place, report.facts, context.agent.id, context.at)
    _compare_snapshots(tx, context)
    fleet_events.emit(tx, place, changes, context.now)
    return incomplete


def _ingest_facts(tx: Tx, place: Place, facts: Sequence[Fact], agent_id: str, at: datetime) -> None:
    """Store the facts of a report; the last of several for one object counts. Raises ValidationFailed."""
    rows = {(line.section, line.object): _fact_row(place, line, agent_id, at) for line in facts}
    fact_store.put(tx, list(rows.values()))


def _fact_row(place: Place, line: Fact, agent_id: str, at: datetime) -> fact_store.Fact:
    return fact_store.Fact(
        agent_id=agent_id,
        section=line.section,
        object=line.object,
        team_id=place.team_id,
        scope=place.scope,
        state=line.state,
        source=line.source,
        privilege=line.privilege,
        reason=line.reason,
        at=_fact_time(line),
        told_at=at,
    )


def _fact_time(line: Fact) -> datetime | None:
    if not line.at:
        return None
    try:
        return parse_stamp(line.at)
    except ValidationFailed as error:
        raise ValidationFailed(f"facts: {line.section}: {error.message}", field="facts.at") from None


def _lists_storages(context: MergeContext) -> bool:
    """Check whether a report has every storage of its nodes: Proxmox VE omits those that a token may not see."""
    read = {fact.section for fact in context.report.facts if fact.state == "ok" and not fact.object}
    return context.is_first_part and read >= {"rights", "resources", "storages"}


def _compare_snapshots(tx: Tx, context: MergeContext) -> None:
    guests: list[inventory_merge.GuestReport] = [*context.report.lxc, *context.report.qemu]
    guests = [guest for guest in guests if context.is_authoritative_for(guest.node)]
    read = list(snapshot.readings(guests, context.report.facts, context.at, context.now))
    snapshot.reconcile(tx, context.place, context.agent.id, read, context.now)


def _remember(tx: Tx, context: MergeContext, body: bytes | None, incomplete: bool) -> None:
    last, same = context.last, False
    if last is not None:
        same = last.at == context.at and last.scope == context.place.scope
    since = (last.lacking_at if last else None) or context.at
    row = Reporter(
        agent_id=context.agent.id,
        team_id=context.place.team_id,
        scope=context.place.scope,
        node=context.report.node,
        at=context.at,
        heard_at=last.heard_at if last and same else context.now,
        until=last.until if last and same else silent_after(last, context.now),
        lacking_at=since if incomplete else None,
        usage=usage.latest(
            last.usage if last and same else None,
            body,
            usage.hours(context.report, context.is_authoritative_for),
            usage.age(context.report),
        ),
    )
    if last is not None and last.scope != row.scope:  # the merge of the two scopes may have deleted its row
        last = inventory_store.reporter(tx, row.agent_id)
    inventory_store.put_reporter(tx, row, known=last is not None)


def _answer(tx: Tx, context: MergeContext, incomplete: bool | None) -> InventoryAnswer:
    """Return whether the agent must report cluster-wide data next time, and all bodies again.

    A reading may come in several parts, so bodies count as missing only if the next reading lacks them too.
    """
    offered = context.is_reporter or may_report(tx, context.scope, context.agent.id, context.now)
    # Without quorum every agent reports the cluster, since only such a report can show that its node has quorum.
    offered = offered or (context.place.cluster_pk is not None and not _has_quorum(tx, context.place))
    since = context.last.lacking_at if context.last is not None else None
    silent: list[str] = []
    if context.is_reporter and context.place.cluster_pk is not None:
        silent = sorted(
            inventory_store.node_names(tx, context.place.scope) - context.active_nodes - {context.report.node}
        )
    resend = bool(incomplete) and since is not None and since < context.at
    return InventoryAnswer(reports_cluster=offered, speaks_for=silent, resend=resend)
