"""Roll a guest back to a snapshot, from a page that says what will be lost; remove snapshots."""

from typing import Annotated

from fastapi import Form, Response

from nanny_ops.control.console import directory
from nanny_ops.control.console.form_values import read_record, texts
from nanny_ops.control.console.page import AsVisit, make_router
from nanny_ops.control.fleet.api import snapshot as snapshot_api
from nanny_ops.control.orders.api import order as order_api
from nanny_ops.control.snapshots import api as prune_api
from nanny_ops.errors import Conflict
from nanny_ops.protocol.prune import PruneRequest
from nanny_ops.protocol.rollback import RollbackRequest

router = make_router()


@router.get("/snapshots/{snapshot_id}/rollback")
@directory.page("Rollback", "patching#roll-back-later")
async def show_rollback(visit: AsVisit, snapshot_id: str) -> Response:
    """Show what a rollback would do. A page and no dialog, so that it is read without JavaScript too."""
    preview = await snapshot_api.preview_rollback(snapshot_id, visit.person, visit.control)
    return visit.render("rollback.html", preview=preview)


@router.post("/rollbacks")
@directory.action("Roll a guest back to a snapshot", "/console/guests", also="rollback undo revert restore")
async def create_rollback(visit: AsVisit) -> Response:
    """Order a rollback, once however often its form is sent."""
    request = await read_record(visit, RollbackRequest, "agent_id", "vmid", "snapshot", "emergency")
    key = (await texts(visit)).get("key", "")[: order_api.KEY_LENGTH]
    order, _ = await order_api.place_order(visit.control, visit.person, "rollback", request, key)
    return visit.redirect(f"/console/orders/{order.id}")


@router.post("/prunes")
@directory.action("Remove the snapshots of a guest", "/console/guests", also="prune delete")
async def create_prune(visit: AsVisit, guest_id: Annotated[str, Form(min_length=1, max_length=64)]) -> Response:
    """Order the removal of all snapshots and kept states that orders made of one guest."""
    request = PruneRequest(guest_id=guest_id, keep=0)
    pruning = await prune_api.create_prune(request, visit.person, visit.control, Response())
    left = [f"{kept.name} stays. {kept.reason}" for kept in pruning.spared]
    if not pruning.orders:
        raise Conflict(" ".join(["Nothing was removed.", *left]))
    return visit.redirect(f"/console/orders/{pruning.orders[0].id}", " ".join(left))
