"""Orders of every kind: list, watch, cancel."""

from typing import Any

from fastapi import Response

from nanny_ops.control.activity import order_history
from nanny_ops.control.activity.store import State
from nanny_ops.control.console import directory
from nanny_ops.control.console.download import csv_file
from nanny_ops.control.console.page import AsVisit, make_router, parse
from nanny_ops.control.db.database import Tx
from nanny_ops.control.http.page import Paging
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.api import order as order_api
from nanny_ops.control.orders.pages.output import read_progress
from nanny_ops.control.patching import kind as patch_kind
from nanny_ops.control.patching import review as patch_review
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.reboot import RebootRequest

router = make_router()
#: Kinds that have a page of their own.
PAGES = {
    "investigation": "investigations",
    "rollout": "rollouts",
    "playbook": "playbook-runs",
    "maintenance": "maintenances",
}
PACKAGE_COLUMNS = ("name", "old_version", "version", "action", "security", "repository")


@router.get("/orders")
@directory.page("Orders", "concepts#order", also="history")
async def list_orders(
    visit: AsVisit, paging: Paging, kind: str = "", state: State = "", scans: bool = False
) -> Response:
    """Show orders, newest first."""
    wanted = order_history.visible(visit.person, kind, state=state, scans=scans)
    found = await visit.control.database.read(lambda tx: order_history.page(tx, wanted, paging.limit, paging.offset))
    chosen = {"kind": kind, "state": state, "scans": scans}
    return visit.render("order_list.html", listed=paging.of(*found), kinds=list(order_history.KINDS), **chosen)


@router.get("/orders/{order_id}")
@directory.page("Order", "outcomes")
async def show_order(visit: AsVisit, order_id: str) -> Response:
    """Show an order while it runs, and its result."""
    order = await visit.control.database.read(lambda tx: order_service.get(tx, visit.person, order_id))
    if order.kind in PAGES:
        return visit.redirect(f"/console/{PAGES[order.kind]}/{order.id}")

    def read(tx: Tx) -> dict[str, Any]:
        (row,) = order_history.with_names(tx, [order])
        detail = patch_kind.KIND.to_detail(tx, order, visit.now) if order.kind == "patch" else None
        return {"row": row, "patch": detail, "left": patch_review.count_skipped(tx, [order])}

    values = await visit.control.database.read(read)
    progress = await read_progress(visit, order) if order.kind == "patch" else None
    failure = Outcome(order.outcome) if order.outcome and order.outcome in set(Outcome) - GOOD else None
    return visit.render("order.html", **values, progress=progress, failure=failure)


@router.get("/orders/{order_id}/packages.csv")
@directory.action("Export the packages of a patch", "/console/orders?kind=patch", role="viewer", also="download csv")
async def download_packages(visit: AsVisit, order_id: str) -> Response:
    """Download the packages that a patch has changed, or would change."""
    found = await order_api.get_order_as(visit.control, visit.person, order_id, "patch")
    rows = [[getattr(change, name) for name in PACKAGE_COLUMNS] for change in found.package_list or ()]
    return csv_file(found.id, PACKAGE_COLUMNS, rows)


@router.post("/orders/{order_id}/cancel")
@directory.action("Cancel an order", "/console/orders?state=open")
async def cancel_order(visit: AsVisit, order_id: str) -> Response:
    """Cancel an order."""
    await order_api.cancel_order_as(visit.control, visit.person, order_id)
    return visit.back()


@router.post("/reboots")
@directory.action("Reboot a guest", "/console/guests")
async def create_reboot(visit: AsVisit) -> Response:
    """Order a reboot, once however often its form is sent."""
    sent = await visit.request.form()
    request = parse(RebootRequest, dict(sent))
    order, _ = await order_api.place_order(visit.control, visit.person, "reboot", request, str(sent.get("key", "")))
    return visit.redirect(f"/console/orders/{order.id}")
