"""The recent updates of a guest, the question before a downgrade, and its result."""

from typing import Annotated

from fastapi import Form, Query, Response
from pydantic import BaseModel, Field

from nanny_ops.control.activity import order_history
from nanny_ops.control.console import directory
from nanny_ops.control.console.page import AsVisit, Visit, make_router, parse
from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades import api as downgrade_api
from nanny_ops.control.downgrades import kind as downgrade_kind
from nanny_ops.control.downgrades import plan as downgrade_plan
from nanny_ops.control.fleet.store import proxmox_store, selection_store
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.support import unknown_id
from nanny_ops.errors import Conflict
from nanny_ops.protocol.downgrade_run import DowngradeRequest

router = make_router()


class Choice(BaseModel):
    """What a link of the list chooses, and its form then sends."""

    packages: list[str] = []
    search: bool = False
    allow_vendor: bool = False
    key: str = Field(default="", max_length=64)


@router.get("/guests/{guest_id}/downgrade")
@directory.page("Recent updates of a guest", "reference/downgrades")
async def show_recent_updates(visit: AsVisit, guest_id: str, choice: Annotated[Choice, Query()]) -> Response:
    """List the updates, or say what the downgrade of the chosen one would do."""
    try:
        guest, request = await _request(visit, guest_id, choice)
        plan = await visit.control.database.read(
            lambda tx: downgrade_plan.show(tx, visit.person, request, visit.control.settings, visit.now)
        )
    except Conflict as error:
        return visit.redirect(f"/console/guests/{guest_id}", error.message)
    return visit.render("guest_downgrade.html", guest=guest, plan=plan, choice=choice)


@router.post("/guests/{guest_id}/downgrade")
@directory.action("Downgrade an update of a guest", "/console/guests", also="take back regression package")
async def downgrade_guest(visit: AsVisit, guest_id: str, choice: Annotated[Choice, Form()]) -> Response:
    """Order the downgrade, once however often its form is sent."""
    _, request = await _request(visit, guest_id, choice)
    run = await downgrade_api.create_downgrade(request, visit.person, visit.control, Response(), choice.key)
    return visit.redirect(f"/console/downgrades/{run.id}")


@router.get("/downgrades/{order_id}")
@directory.page("Downgrade", "reference/downgrades")
async def show_downgrade(visit: AsVisit, order_id: str) -> Response:
    """Show a downgrade with its steps."""

    def read(tx: Tx) -> dict[str, object]:
        order = order_service.get(tx, visit.person, order_id, "downgrade")
        run = downgrade_kind.KIND.to_response(order)
        found = order_store.get_many(tx, run.orders)
        own = [found[key] for key in run.orders if key in found and found[key].team_id == order.team_id]
        return {"run": run, "team_id": order.team_id, "steps": order_history.with_names(tx, own)}

    return visit.render("downgrade.html", **await visit.control.database.read(read))


async def _request(visit: Visit, guest_id: str, choice: Choice) -> tuple[Guest, DowngradeRequest]:
    def read(tx: Tx) -> tuple[Guest, str]:
        if (guest := proxmox_store.guest(tx, guest_id, visit.person.teams)) is None:
            raise unknown_id.not_found("guest", guest_id)
        if guest.gone_at is not None:  # its VMID may be that of another guest by now
            raise Conflict(f"Guest {guest.vmid} is gone.")
        if not (agent_id := selection_store.reporting(tx, [guest.team_id]).get((guest.scope, guest.node))):
            raise Conflict(f"No agent runs on the node of guest {guest.vmid}.")
        return guest, agent_id

    guest, agent_id = await visit.control.database.read(read)
    return guest, parse(
        DowngradeRequest, {"agent_id": agent_id, "vmid": guest.vmid, **choice.model_dump(exclude={"key"})}
    )
