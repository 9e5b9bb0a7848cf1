"""Watch a maintenance of nodes; pause, resume or abort it."""

from typing import Any

from fastapi import Response

from nanny_ops.control.activity import order_history
from nanny_ops.control.console import directory
from nanny_ops.control.console.page import AsVisit, make_router
from nanny_ops.control.db.database import Tx
from nanny_ops.control.maintenance import kind as maintenance_kind
from nanny_ops.control.maintenance.api import maintenance as maintenance_api
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.protocol.maintenance import MaintenanceAction

router = make_router("/console/maintenances")
#: The newest of its orders that are listed.
ORDERS = 50


@router.get("/{order_id}")
@directory.page("Maintenance", "maintenance")
async def show_maintenance(visit: AsVisit, order_id: str) -> Response:
    """Show each node with its step and its guests."""

    def read(tx: Tx) -> dict[str, Any]:
        found = order_service.get(tx, visit.person, order_id, "maintenance")
        children, _ = order_store.page(tx, None, visit.person.teams, ORDERS, 0, parent_id=found.id)
        row, *rows = order_history.with_names(tx, [found, *children])
        return {"row": row, "children": rows, "maintenance": maintenance_kind.KIND.to_response(found)}

    return visit.render("maintenance.html", **await visit.control.database.read(read))


@router.post("/{order_id}/{action}")
@directory.action("Pause, resume or abort a node maintenance", "/console/maintenances")
async def control_maintenance(visit: AsVisit, order_id: str, action: MaintenanceAction) -> Response:
    """Pause, resume or abort a maintenance."""
    act = {
        "pause": maintenance_api.pause_maintenance,
        "resume": maintenance_api.resume_maintenance,
        "abort": maintenance_api.abort_maintenance,
    }[action]
    await act(order_id, visit.person, visit.control)
    return visit.back()
