"""The overview's list of what needs attention, for all hosts and guests or for some."""

from collections.abc import Sequence
from dataclasses import replace

from nanny_ops.control.activity import attention, overview
from nanny_ops.control.activity.attention import GuestCounts, Item
from nanny_ops.control.activity.overview import Overview
from nanny_ops.control.advisories.attention import CveAttention
from nanny_ops.control.assistant.fleet_view import FleetView, Target
from nanny_ops.control.maintenance import store as maintenance_store


def find(view: FleetView, selected: Sequence[Target] | None) -> list[Item]:
    """Return the items, with each guest whose condition needs attention, even if it was marked as seen."""
    fleet = overview.load(view.tx, view.person, view.settings, view.now)
    troubled = {target.patch_id for target in view.targets if view.details_of(target).condition.needs_attention}
    states = [*fleet.states, *(state for state in fleet.seen if state.machine.id in troubled)]
    fleet = replace(fleet, states=sorted(states, key=lambda state: state.rank))
    guests = fleet.guests
    if selected is not None:
        ids = {target.id for target in selected}
        fleet, guests = _narrowed(view, fleet, selected), [entry for entry in guests if entry.guest.id in ids]
    return attention.list_items(fleet, GuestCounts(guests), most=len(fleet.states))


def _narrowed(view: FleetView, fleet: Overview, selected: Sequence[Target]) -> Overview:
    """Keep what concerns some targets; the cluster, agent and maintenance of a node also concern its guests."""
    ids = {key for target in selected for key in (target.id, target.patch_id)}
    agent_ids = {target.agent.id for target in selected if target.agent}
    hosts = {(target.scope, target.node) for target in selected if not target.vmid}
    storages = [storage for storage in view.storages if (storage.scope, storage.node) in hosts]
    storage_ids, storage_names = {storage.id for storage in storages}, {storage.ref for storage in storages}
    scopes = {target.scope for target in selected}
    task_owners = {(target.scope, str(target.vmid or target.node)) for target in selected}
    maintenance_ids = _maintenances_of(view, agent_ids)
    return replace(
        fleet,
        clusters=[cluster for cluster in fleet.clusters if cluster["id"] in scopes],
        nodes=[node for node in fleet.nodes if node["id"] in ids],
        full_storages=[storage for storage in fleet.full_storages if storage["id"] in storage_ids],
        failed_tasks=[
            task
            for task in fleet.failed_tasks
            if any((task["cluster"] or task["agent_id"], task[key]) in task_owners for key in ("about", "node"))
        ],
        hosts={key: host for key, host in fleet.hosts.items() if key in ids},
        maintenances=[row for row in fleet.maintenances if row.order.id in maintenance_ids],
        left_by_maintenance={key: left for key, left in fleet.left_by_maintenance.items() if key in maintenance_ids},
        waits=[(row, wait) for row, wait in fleet.waits if row.guest_id in ids],
        states=[state for state in fleet.states if state.machine.id in ids],
        findings=[
            finding
            for finding in fleet.findings
            if finding.object_id in ids or (finding.kind == "storage_filling" and finding.name in storage_names)
        ],
        installation=[problem for problem in fleet.installation if problem.subject in ids | agent_ids],
        rollouts=[],
        schedules=[],
        failures=[],
        failure_count=0,
        cves=CveAttention(),
    )


def _maintenances_of(view: FleetView, agent_ids: set[str]) -> set[str]:
    teams = view.person.teams
    orders = [order for team_id in teams for order in maintenance_store.open_of_team(view.tx, team_id)]
    return {
        order.id
        for order in orders + maintenance_store.recent(view.tx, teams, view.now - overview.FAILURES_FOR)
        if any(node.agent_id in agent_ids for node in maintenance_store.progress_of(order).nodes)
    }
