"""Node maintenance: plan or start, list, show, pause, resume and abort."""

from typing import Annotated, Any

from fastapi import Body, Query, Response

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.http import agent_query
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.router import Router
from nanny_ops.control.maintenance import kind as maintenance_kind
from nanny_ops.control.orders.api.order import Key, Route, add_routes, strict
from nanny_ops.control.state import Control, State
from nanny_ops.protocol.maintenance import Maintenance, MaintenanceAction, MaintenanceRequest

router = Router(prefix="/api/maintenances", tags=["maintenance"])
EXAMPLES: dict[str, Any] = {
    "the plan": {"value": {"nodes": ["pve1", "pve2"], "policy": {"mode": "dry-run"}}},
    "patch two nodes": {"value": {"nodes": ["pve1", "pve2"], "policy": {"mode": "apply"}, "restart_containers": True}},
}
ACTION_RESPONSES: dict[int | str, dict[str, Any]] = {
    403: {"description": "The role does not allow it"},
    404: {"description": "No such maintenance"},
    409: {"description": "Its state does not allow it"},
}
CREATE_RESPONSES: dict[int | str, dict[str, Any]] = {
    200: {"description": "The maintenance that the same Idempotency-Key started earlier", "model": Maintenance},
    400: {"description": "No shipped script fits a node"},
    403: ACTION_RESPONSES[403],
    404: {"description": "No such node, team or script"},
    409: {"description": "A node is in another maintenance, or its agent or local policy does not allow it"},
}
NewMaintenance: Any = Annotated[strict(MaintenanceRequest, "NewMaintenance"), Body(openapi_examples=EXAMPLES)]
Force = Annotated[bool, Query(description="End it at once and undo nothing, for a node that does not come back")]


@router.post("", status_code=201, responses=CREATE_RESPONSES)
async def create_maintenance(
    body: NewMaintenance, person: AsPerson, control: Control, response: Response, idempotency_key: Key = ""
) -> Maintenance:
    """Drain, patch, reboot and refill nodes, one after the other; needs the role operator.

    With the mode ``dry-run`` nothing is changed, and ``nodes`` holds the plan once the maintenance has ended.
    """
    order, new = await agent_query.place(
        control, lambda tx: maintenance_kind.place(tx, person, body, idempotency_key, control.clock())
    )
    response.status_code = 201 if new else 200
    response.headers["Location"] = f"{router.prefix}/{order.id}"
    return maintenance_kind.KIND.to_response(order)


add_routes(
    router,
    "maintenance",
    list=Route("List maintenances and plans, newest first."),
    get=Route("Show a maintenance with the step, the gates and the guests of each node.", {404: ACTION_RESPONSES[404]}),
)


@router.post("/{order_id}/pause", responses=ACTION_RESPONSES)
async def pause_maintenance(order_id: str, person: AsPerson, control: Control) -> Maintenance:
    """Start no further step; a running migration, patch or reboot finishes. Needs the role operator."""
    return await act(control, person, order_id, "pause")


@router.post("/{order_id}/resume", responses=ACTION_RESPONSES)
async def resume_maintenance(order_id: str, person: AsPerson, control: Control) -> Maintenance:
    """Check the gates again and continue; a failed step is repeated. Needs the role operator."""
    return await act(control, person, order_id, "resume")


@router.post("/{order_id}/abort", responses=ACTION_RESPONSES)
async def abort_maintenance(order_id: str, person: AsPerson, control: Control, force: Force = False) -> Maintenance:
    """Let a running patch or reboot finish, migrate all guests back, and end. Needs the role operator."""
    return await act(control, person, order_id, "abort", force=force)


async def act(
    control: State, person: Person, key: str, action: MaintenanceAction, *, force: bool = False
) -> Maintenance:
    """Pause, resume or abort a maintenance. Raises NotFound, Forbidden, Conflict."""
    changed = await control.database.write(
        lambda tx: maintenance_kind.act(tx, person, key, action, control.clock(), force=force)
    )
    return maintenance_kind.KIND.to_response(changed)
