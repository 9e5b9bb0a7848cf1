"""The readiness of the fleet and of one target, with the buttons that check and upgrade."""

from typing import Annotated

from fastapi import Form, Response

from nanny_ops.control.console import directory
from nanny_ops.control.console.page import AsVisit, Visit, make_router, parse
from nanny_ops.control.http.page import Paging
from nanny_ops.control.orders.api import order as order_api
from nanny_ops.control.release_upgrades import api as release_upgrade_api
from nanny_ops.control.release_upgrades import table
from nanny_ops.errors import Conflict
from nanny_ops.protocol.readiness import ReadinessRequest, ReadinessRow
from nanny_ops.protocol.release_upgrade import SNAPSHOT_HOURS, ReleaseUpgradeRequest
from nanny_ops.protocol.text.plural import counted

router = make_router("/console/release-upgrades")
FormKey = Annotated[str, Form(max_length=64)]


@router.get("")
@directory.page("Release upgrades", "release-upgrades", also="readiness debian trixie end of life pve8to9")
async def list_readiness(visit: AsVisit, paging: Paging) -> Response:
    """Show every host and guest with its last check."""
    listed = await release_upgrade_api.list_readiness(visit.person, visit.control, paging)
    return visit.render("readiness_list.html", listed=listed)


@router.post("/check")
@directory.action("Check the readiness of the fleet", "/console/release-upgrades", also="next release")
async def check_fleet(visit: AsVisit) -> Response:
    """Order a check of all that may have a next release."""
    placed = await release_upgrade_api.create_readiness_checks(visit.person, visit.control)
    skipped = f" {len(placed.skipped):,} cannot be checked. {placed.skipped[0][:200]}" if placed.skipped else ""
    ordered = counted(len(placed.orders), "check was", "checks were")
    return visit.redirect("/console/release-upgrades", f"{ordered} requested.{skipped}")


@router.get("/{target_id}")
@directory.page("Readiness", "release-upgrades")
async def show_readiness(visit: AsVisit, target_id: str) -> Response:
    """Show what stands between a guest or host and its next release."""
    row = await _find(visit, target_id)
    overridable = row.readiness.names("blocker", "unknown") if row.readiness else []
    return visit.render("readiness.html", row=row, overridable=overridable, snapshot_days=SNAPSHOT_HOURS // 24)


@router.post("/{target_id}/check")
@directory.action("Check the readiness of a guest", "/console/release-upgrades", also="next release")
async def check_target(visit: AsVisit, target_id: str, key: FormKey = "") -> Response:
    """Order a check of one guest or host."""
    row = await _find_with_agent(visit, target_id)
    request = ReadinessRequest(agent_id=row.agent_id, vmid=row.vmid or "")
    await order_api.place_order(visit.control, visit.person, "readiness", request, key)
    return visit.redirect(f"/console/release-upgrades/{target_id}", "The readiness check was requested.")


@router.post("/{target_id}/upgrade")
@directory.action("Upgrade a guest to Debian 13", "/console/release-upgrades", also="release trixie dist-upgrade")
async def upgrade_guest(visit: AsVisit, target_id: str, key: FormKey = "") -> Response:
    """Order the upgrade, once however often its form is sent."""
    row, sent = await _find_with_agent(visit, target_id), await visit.request.form()
    values: dict[str, object] = {
        "agent_id": row.agent_id,
        "vmid": row.vmid or "",
        "overrides": sent.getlist("overrides"),
    }
    values["wait_for_repair_seconds"] = sent.get("wait_for_repair_seconds", 0)
    request = parse(ReleaseUpgradeRequest, values | {"rehearse": "rehearse" in sent})
    order = await release_upgrade_api.create_release_upgrade(request, visit.person, visit.control, Response(), key)
    return visit.redirect(f"/console/orders/{order.id}")


async def _find(visit: Visit, target_id: str) -> ReadinessRow:
    return await visit.control.database.read(lambda tx: table.row(tx, visit.person, target_id, visit.now))


async def _find_with_agent(visit: Visit, target_id: str) -> ReadinessRow:
    row = await _find(visit, target_id)
    if not row.agent_id:
        raise Conflict(f"No agent reports for the node of {row.name}. Check the page Agents.")
    return row
