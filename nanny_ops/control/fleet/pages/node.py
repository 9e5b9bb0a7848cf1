"""Clusters with their nodes, and one node."""

from typing import Any

from fastapi import Response

from nanny_ops.control.activity import target_detail
from nanny_ops.control.advisories import query as advisory_query
from nanny_ops.control.console import directory
from nanny_ops.control.console.page import AsVisit, make_router
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import fleet, missing_agent
from nanny_ops.control.fleet.pages import chart as chart_pages
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.fleet.store.storage_store import StorageFilter
from nanny_ops.control.fleet.store.task_store import TaskFilter
from nanny_ops.control.http.page import Paging
from nanny_ops.errors import NotFound

router = make_router("/console/nodes")


@router.get("")
@directory.page("Nodes", "fleet", also="clusters hosts")
async def list_nodes(visit: AsVisit, paging: Paging, cluster: str = "", name: str = "") -> Response:
    """Show clusters and nodes; the whole ``name`` of one node leads to its page."""
    nodes, clusters = await visit.control.database.read(
        lambda tx: (
            fleet.nodes(tx, visit.person, paging.limit, paging.offset, cluster, name[:255], visit.now, gone=False),
            fleet.clusters(tx, visit.person, fleet.MAX_ROWS, 0, "", visit.now),
        )
    )
    if len(named := [node for node in nodes.items if node["name"] == name]) == 1:
        return visit.redirect(f"/console/nodes/{named[0]['id']}")
    update_status = await visit.control.database.read(
        lambda tx: target_detail.of_nodes(tx, visit.person, nodes.items, visit.now)
    )
    listed = paging.of(nodes.items, nodes.total)
    return visit.render("node_list.html", listed=listed, clusters=clusters.items, update_status=update_status)


@router.get("/{node_id}")
@directory.page("Node", "fleet")
async def show_node(visit: AsVisit, node_id: str, period: chart_pages.Period = "") -> Response:
    """Show all that is known of a node."""
    person, now = visit.person, visit.now

    def read(tx: Tx) -> dict[str, Any]:
        if (row := proxmox_store.node(tx, node_id, person.teams)) is None:
            raise NotFound(f"There is no node '{node_id[:64]}'.")
        agent, cluster = target_detail.agent_on(tx, row), row.cluster_pk or ""
        storages = fleet.storages(tx, person, fleet.MAX_ROWS, 0, StorageFilter(cluster=cluster, node=row.name), now)
        tasks = fleet.tasks(tx, person, 20, 0, TaskFilter(cluster=cluster, node=row.name), now)
        return {
            "node": fleet.node(tx, person, node_id, now),
            "target": target_detail.of_host(tx, person, agent.id, now) if agent else None,
            "awaited_agent": "" if agent else missing_agent.awaited(tx, row.scope, row.name),
            "findings": advisory_query.of_target(tx, person, agent.id, now) if agent else None,
            "usage": chart_pages.read(tx, row, period, now),
            "storages": _on(row, storages),
            "tasks": _on(row, tasks),
        }

    return visit.render("node.html", **await visit.control.database.read(read))


def _on(node: proxmox_store.Node, page: fleet.Page) -> list[dict[str, Any]]:
    """Return what belongs to a node: outside clusters, many are called ``pve``."""
    return [row for row in page.items if (row["cluster"] or row["agent_id"]) == node.scope]
