"""Node maintenance: plan one, start it from its plan, follow it, and pause, resume or abort it."""

from dataclasses import dataclass, replace
from datetime import datetime
from typing import Annotated, Any

from fastapi import Form, Query, Response

from nanny_ops.control.activity import order_history, target_detail
from nanny_ops.control.console import directory, terms
from nanny_ops.control.console.form_values import read_record, texts
from nanny_ops.control.console.page import AsVisit, Visit, make_router
from nanny_ops.control.console.view import zone_of
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import fleet
from nanny_ops.control.fleet.store import selection_store
from nanny_ops.control.http.page import Paging
from nanny_ops.control.maintenance import kind as maintenance_kind
from nanny_ops.control.maintenance.api import maintenance as maintenance_api
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.api import order as order_api
from nanny_ops.control.orders.store import order_store
from nanny_ops.errors import Conflict, ValidationFailed
from nanny_ops.protocol.logic import drain_changes
from nanny_ops.protocol.maintenance import MaintenanceAction, MaintenanceNode, MaintenanceRequest
from nanny_ops.protocol.patch import PatchTerms

router = make_router()
#: The newest of its orders that are listed.
ORDERS = 50
METHODS = {
    "live": "Migrates live",
    "restart": "Restarts on another node",
    "ha": "Migrated by HA",
    "stay": "Stays, and is down during a reboot",
    "blocked": "Cannot migrate",
}
#: The stages that a person follows, each with the steps that belong to it.
STAGES = {
    "Check": ("plan", "scan", "check"),
    "Migrate guests away": ("evacuate", "confirm"),
    "Patch": ("patch",),
    "Reboot": ("reboot",),
    "Migrate guests back": ("settle", "restore", "verify"),
}


@dataclass(frozen=True)
class Stage:
    """A stage of a node: ``done``, ``running``, ``halted``, ``paused``, ``left out`` or ``to come``."""

    label: str
    state: str


def stages(node: MaintenanceNode, state: str) -> list[Stage]:
    """Return how far a node has come in a maintenance of this state; empty unless it is or was worked on."""
    if node.state != "running" and "evacuate" not in node.orders:
        return []
    step = "reboot" if node.step == "confirm" and node.patched else node.step
    position = next(number for number, steps in enumerate(STAGES.values()) if step in steps)
    if node.state != "running" and not node.drained:
        position = len(STAGES)
    was_done = {"Patch": node.patched, "Reboot": node.rebooted}
    current = "running" if state in ("running", "aborting") else "paused" if state == "paused" else "halted"
    past = [Stage(label, "done" if was_done.get(label, True) else "skipped") for label in list(STAGES)[:position]]
    rest = list(STAGES)[position:]
    return past + [Stage(label, "not started" if number else current) for number, label in enumerate(rest)]


@router.get("/maintenances")
@directory.page("Maintenance", "maintenance", also="nodes drain migrate")
async def list_maintenances(visit: AsVisit, paging: Paging) -> Response:
    """List maintenance runs and plans, newest first."""
    listed = await order_api.list_orders(visit.control, visit.person, "maintenance", paging, {})
    return visit.render("maintenance_list.html", listed=listed)


@router.get("/new-maintenance")
@directory.page(
    "Plan a maintenance",
    "maintenance#start-or-schedule-a-maintenance",
    role="operator",
    also="patch reboot drain nodes",
)
async def show_maintenance_form(
    visit: AsVisit, node: Annotated[list[str] | None, Query()] = None, like: str = ""
) -> Response:
    """Show the form, with each ``node`` (a name or an agent) ticked, or filled in ``like`` an earlier plan."""

    def read(tx: Tx) -> dict[str, Any]:
        nodes = fleet.nodes(tx, visit.person, fleet.MAX_ROWS, 0, "", "", visit.now, gone=False).items
        reporting = selection_store.reporting(tx, visit.person.teams)
        request = MaintenanceRequest(nodes=[], policy=PatchTerms(mode="dry-run"))
        chosen = [agent_id for (_, name), agent_id in reporting.items() if {name, agent_id}.intersection(node or ())]
        if like:
            earlier = maintenance_kind.KIND.to_response(order_service.get(tx, visit.person, like, "maintenance"))
            request, chosen = earlier.request, [item.agent_id for item in earlier.nodes]
        return {
            "nodes": [(row, reporting.get((row["cluster"] or row["agent_id"], row["name"]), "")) for row in nodes],
            "updates": target_detail.of_nodes(tx, visit.person, nodes, visit.now),
            "request": request,
            "chosen": chosen,
        }

    return visit.render("maintenance_form.html", **await visit.control.database.read(read))


@router.post("/maintenances")
@directory.action("Create the plan of a node maintenance", "/console/new-maintenance")
async def plan_maintenance(visit: AsVisit) -> Response:
    """Make a plan, which changes nothing."""
    if not (nodes := (await visit.request.form()).getlist("nodes")):
        raise ValidationFailed("Select at least one node.")
    sent = await texts(visit)
    policy = {"mode": "dry-run", "security_only": "security_only" in sent, "emergency": sent.get("emergency", "")}
    request = await read_record(
        visit, MaintenanceRequest, *terms.MAINTENANCE_SWITCHES, "reboot", "parallel", nodes=nodes, policy=policy
    )
    return await _place(visit, request, "")


@router.get("/maintenances/{order_id}")
@directory.page("Maintenance", "maintenance")
async def show_maintenance(visit: AsVisit, order_id: str) -> Response:
    """Show each node with its step and its guests."""

    def read(tx: Tx) -> dict[str, Any]:
        found = order_service.get(tx, visit.person, order_id, "maintenance")
        children, _ = order_store.page(tx, None, visit.person.teams, ORDERS, 0, parent_id=found.id)
        row, *rows = order_history.with_names(tx, [found, *children])
        return {"row": row, "children": rows, "maintenance": maintenance_kind.KIND.to_detail(tx, found, visit.now)}

    values = await visit.control.database.read(read)
    return visit.render(
        "maintenance.html",
        **values,
        stages=stages,
        left=drain_changes.left,
        methods=METHODS,
        allowances=terms.MAINTENANCE_SWITCHES,
    )


@router.post("/maintenances/{order_id}/start")
@directory.action("Start a planned node maintenance", "/console/maintenances")
async def start_maintenance(
    visit: AsVisit, order_id: str, until: Annotated[str, Form(max_length=32)] = "", key: Annotated[str, Form()] = ""
) -> Response:
    """Start a maintenance with the nodes and options of a plan that has found them ready."""
    plan = await order_api.get_order_as(visit.control, visit.person, order_id, "maintenance")
    maintenance_kind.KIND.authorize(visit.person, plan.team_id)
    if plan.request.policy.mode != "dry-run" or plan.state != "completed":
        raise Conflict("Only a plan whose nodes are all ready can be started; create the plan again.")
    if not plan.request.policy.probes:
        raise Conflict("This plan has no health check, so the console does not start it; create the plan again.")
    request = replace(
        plan.request,
        nodes=[node.agent_id for node in plan.nodes],
        policy=replace(plan.request.policy, mode="apply"),
        until=_in_zone(visit, until),
    )
    return await _place(visit, request, key[: order_api.KEY_LENGTH])


@router.post("/maintenances/{order_id}/{action}")
@directory.action("Pause, resume or abort a node maintenance", "/console/maintenances")
async def control_maintenance(
    visit: AsVisit, order_id: str, action: MaintenanceAction, force: Annotated[bool, Form()] = False
) -> Response:
    """Pause, resume or abort a maintenance; with ``force`` an abort undoes nothing."""
    await maintenance_api.act(visit.control, visit.person, order_id, action, force=force)
    return visit.back()


async def _place(visit: Visit, request: MaintenanceRequest, key: str) -> Response:
    placed = await maintenance_api.create_maintenance(request, visit.person, visit.control, Response(), key)
    return visit.redirect(f"/console/maintenances/{placed.id}")


def _in_zone(visit: Visit, text: str) -> str:
    """Return a time of the browser's zone in ISO 8601; empty stays empty. Raises ValidationFailed."""
    try:
        return text and datetime.fromisoformat(text).replace(tzinfo=zone_of(visit.request)).isoformat()
    except ValueError:
        raise ValidationFailed("until: give a date and a time, or leave it empty.", field="until") from None
