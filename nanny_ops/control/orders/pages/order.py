"""Tasks of every kind: list, watch, cancel."""

from dataclasses import dataclass
from datetime import date, datetime, time, timedelta
from typing import Annotated, Any

from fastapi import Depends, Request, Response

from nanny_ops.control.activity import order_history
from nanny_ops.control.activity.store import Filter, State
from nanny_ops.control.console import directory, terms
from nanny_ops.control.console.download import csv_file
from nanny_ops.control.console.page import AsVisit, Visit, make_router, parse
from nanny_ops.control.console.view import zone_of
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.http.page import Paging
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.api import order as order_api
from nanny_ops.control.orders.pages import patch_result
from nanny_ops.control.orders.pages.output import read_progress
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.package_history import api as package_history_api
from nanny_ops.control.package_history.interface import HistoryFilter
from nanny_ops.control.release_upgrades import api as release_upgrade_api
from nanny_ops.control.rollouts import review as patch_review
from nanny_ops.control.rollouts import target_record
from nanny_ops.control.rollouts.state import has_report, request_of
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.reboot import RebootRequest
from nanny_ops.protocol.text.clock import EPOCH

router = make_router()
#: Kinds that have a page of their own.
PAGES = {
    "investigation": "investigations",
    "rollout": "rollouts",
    "downgrade": "downgrades",
    "playbook": "playbook-runs",
    "maintenance": "maintenances",
}
PACKAGE_COLUMNS = ("name", "old_version", "version", "action", "security", "repository")
COLUMNS = (
    "id", "kind", "target", "name", "node", "status", "outcome", "packages", "reason", "ordered_by",
    "created_at", "started_at", "finished_at", "parent_id",
)  # fmt: skip
#: Orders in one download.
MAX_ROWS = 20_000
#: Dates are moved into this range, since a browser sends the year 2 while 2026 is being typed.
FIRST_DAY, LAST_DAY = date(1971, 1, 1), date(9000, 1, 1)


@dataclass(frozen=True)
class OrderQuery:
    """The filter of the list; ``since`` and ``until`` are days of the browser's time zone, and both count."""

    kind: str = ""
    state: State = ""
    scans: bool = False
    since: date | None = None
    until: date | None = None

    def for_visit(self, visit: Visit) -> Filter:
        """Return the filter for the store."""

        def midnight(day: date | None, days: int = 0) -> datetime | None:
            if day is None:
                return None
            day = min(max(day, FIRST_DAY), LAST_DAY) + timedelta(days)
            return datetime.combine(day, time(), zone_of(visit.request))

        span = {"since": midnight(self.since), "before": midnight(self.until, 1)}
        return order_history.visible(visit.person, self.kind, state=self.state, scans=self.scans, **span)


async def _read_query(request: Request) -> OrderQuery:
    return parse(OrderQuery, {name: value for name, value in request.query_params.items() if value})


Wanted = Annotated[OrderQuery, Depends(_read_query)]


@router.get("/orders")
@directory.page("Tasks", "concepts#glossary", also="history orders")
async def list_orders(visit: AsVisit, paging: Paging, query: Wanted) -> Response:
    """Show orders, newest first."""
    wanted = query.for_visit(visit)
    found = await visit.control.database.read(lambda tx: order_history.page(tx, wanted, paging.limit, paging.offset))
    return visit.render("order_list.html", listed=paging.of(*found), kinds=list(order_history.KINDS), query=query)


@router.get("/orders/list.csv")
@directory.action("Export tasks", "/console/orders", role="viewer", also="download csv history")
async def download_orders(visit: AsVisit, query: Wanted) -> Response:
    """Download all orders that match, newest first."""
    wanted = query.for_visit(visit)

    def read(tx: Tx) -> list[order_history.NamedOrder]:
        if (total := order_history.page(tx, wanted, 1)[1]) > MAX_ROWS:
            raise ValidationFailed(
                f"{total:,} tasks match, but a file can hold at most {MAX_ROWS:,}; choose fewer days."
            )
        return order_history.page(tx, wanted, MAX_ROWS)[0]

    return csv_file("orders", COLUMNS, map(_row, await visit.control.database.read(read)))


@router.get("/orders/package-history.csv")
@directory.action("Export the package history", "/console/orders", role="viewer", also="download csv audit installed")
async def download_package_history(visit: AsVisit, query: Wanted) -> Response:
    """Download each change of a package on the chosen days, oldest first."""
    days = query.for_visit(visit)
    until = days.before or visit.now + timedelta.resolution
    wanted = HistoryFilter(teams=days.teams, since=days.since or EPOCH, until=until)
    return await package_history_api.export_package_history(visit.control, wanted)


def _row(row: order_history.NamedOrder) -> tuple[object, ...]:
    order = row.order
    what = (order.id, terms.order_label(order), order.target, row.name, row.node)
    result = (order.status, order.outcome, terms.patch_summary(order).package_count, order.reason)
    return *what, *result, row.author, order.created_at, order.started_at, order.finished_at, order.parent_id


@router.get("/orders/{order_id}")
@directory.page("Task", "reference/outcomes")
async def show_order(visit: AsVisit, order_id: str) -> Response:
    """Show an order while it runs, and its result."""
    order = await visit.control.database.read(lambda tx: order_service.get(tx, visit.person, order_id))
    if order.kind in PAGES:
        return visit.redirect(f"/console/{PAGES[order.kind]}/{order.id}")

    def read(tx: Tx) -> dict[str, Any]:
        (row,) = order_history.with_names(tx, [order])
        detail = target_record.patch_in_detail(tx, order, visit.now) if order.kind == "patch" else None
        common: dict[str, Any] = {"row": row, "patch": detail, **_of_parent(tx, order)}
        if detail is None:
            return common | {"left": [], "head": None}
        head = patch_result.read(tx, visit.person, order, detail, visit.now)
        return common | {"left": patch_review.count_skipped(tx, [order]), "head": head}

    values = await visit.control.database.read(read)
    progress = await read_progress(visit, order) if order.kind == "patch" else None
    failure = Outcome(order.outcome) if order.outcome and order.outcome in set(Outcome) - GOOD else None
    return visit.render("order.html", **values, progress=progress, failure=failure)


def _of_parent(tx: Tx, order: StoredOrder) -> dict[str, object]:
    """Return whether an order belongs to a patch by hand or to a dry run with a review page, and its run's report."""
    parent = order_store.find(tx, order.parent_id) if order.parent_id else None
    request = request_of(parent) if parent is not None and parent.kind == "rollout" else None
    run = parent or _run_undone_by(tx, order)
    return {
        "is_by_hand": bool(request and request.by_hand),
        "is_reviewed": bool(request and request.is_reviewed),
        "report_id": run.id if run and has_report(run) else "",
    }


def _run_undone_by(tx: Tx, order: StoredOrder) -> StoredOrder | None:
    """Return the run that made the snapshot to which an admin's rollback returns."""
    if order.kind != "rollback":
        return None
    wanted = snapshot_store.Filter(vmid=order.vmid, name=order.request["snapshot"], kind="snapshot")
    rows, _ = snapshot_store.page(tx, [order.team_id], wanted, 1, 0)
    patch = order_store.find(tx, rows[0].operation_id) if rows and rows[0].operation_id else None
    return order_store.find(tx, patch.parent_id) if patch and patch.parent_id else None


@router.get("/orders/{order_id}/packages.csv")
@directory.action("Export the packages of a patch", "/console/orders?kind=patch", role="viewer", also="download csv")
async def download_packages(visit: AsVisit, order_id: str) -> Response:
    """Download the packages that a patch has changed, or would change."""
    found = await order_api.get_order_as(visit.control, visit.person, order_id, "patch")
    rows = [[getattr(change, name) for name in PACKAGE_COLUMNS] for change in found.package_list or ()]
    return csv_file(found.id, PACKAGE_COLUMNS, rows)


@router.post("/orders/{order_id}/cancel")
@directory.action("Cancel a task", "/console/orders?state=open")
async def cancel_order(visit: AsVisit, order_id: str) -> Response:
    """Cancel an order."""
    await order_api.cancel_order_as(visit.control, visit.person, order_id)
    return visit.back()


@router.post("/orders/{order_id}/continue")
@directory.action("Continue an upgrade after a repair", "/console/orders?state=open")
async def continue_upgrade(visit: AsVisit, order_id: str) -> Response:
    """Continue a release upgrade that waits for a repair."""
    await release_upgrade_api.continue_release_upgrade(order_id, visit.person, visit.control)
    return visit.redirect(f"/console/orders/{order_id}", "The upgrade continues.")


@router.post("/orders/{order_id}/rollback")
@directory.action("Roll back an upgrade that is waiting for a repair", "/console/orders?state=open")
async def roll_back_upgrade(visit: AsVisit, order_id: str) -> Response:
    """Roll back a release upgrade that waits for a repair."""
    await release_upgrade_api.roll_back_release_upgrade(order_id, visit.person, visit.control)
    return visit.redirect(f"/console/orders/{order_id}", "The guest will be rolled back.")


@router.post("/reboots")
@directory.action("Reboot a guest", "/console/guests")
async def create_reboot(visit: AsVisit) -> Response:
    """Order a reboot, once however often its form is sent."""
    sent = await visit.request.form()
    request = parse(RebootRequest, dict(sent))
    order, _ = await order_api.place_order(visit.control, visit.person, "reboot", request, str(sent.get("key", "")))
    return visit.redirect(f"/console/orders/{order.id}")
