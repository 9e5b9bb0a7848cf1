"""Patch orders: create, list, get, cancel, and release their targets."""

from typing import TYPE_CHECKING, Annotated, Any, cast

from fastapi import Body, Query, Response

from nanny_ops.control.http.admission import AnyTypeRoute
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.page import Listed, Paging
from nanny_ops.control.http.router import Router
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.api.order import (
    Filters,
    Key,
    Route,
    add_routes,
    list_orders,
    place_order,
    strict,
)
from nanny_ops.control.patching import kind as patch_kind
from nanny_ops.control.rollouts import target_record
from nanny_ops.control.state import Control
from nanny_ops.protocol.operation import parse_vmid
from nanny_ops.protocol.patch import Mode, PatchOperation, PatchRequest

router = Router(prefix="/api/patches", tags=["patches"], route_class=AnyTypeRoute)
EXAMPLES: dict[str, Any] = {
    "dry run in a container": {"value": {"agent_id": "agent-123", "mode": "dry-run", "lxc_id": "lxc-100"}},
    "apply on the host": {"value": {"agent_id": "agent-123", "mode": "apply", "exclude": ["postgresql-16"]}},
}
CREATE_RESPONSES: dict[int | str, dict[str, Any]] = {
    200: {"description": "The task that the same Idempotency-Key created before", "model": PatchOperation},
    400: {"description": "No shipped script fits the target"},
    403: {"description": "The role does not allow it"},
    404: {"description": "No such agent or script"},
    409: {
        "description": "The agent is revoked or outdated, NannyAgent lacks an option, the guest is gone or a "
        "template, or the key was used for another request"
    },
}
MISSING: dict[int | str, dict[str, Any]] = {
    403: {"description": "The role does not allow it"},
    404: {"description": "No such task"},
}


if TYPE_CHECKING:
    Request = PatchRequest
else:
    Request = strict(PatchRequest)


@router.post("", status_code=201, responses=CREATE_RESPONSES)
async def create_patch(
    body: Annotated[Request, Body(openapi_examples=EXAMPLES)],
    person: AsPerson,
    control: Control,
    response: Response,
    idempotency_key: Key = "",
) -> PatchOperation:
    """Request a dry run or an apply on a host or in a guest; needs the role operator."""
    order, new = await place_order(control, person, "patch", body, idempotency_key)
    response.status_code = 201 if new else 200
    response.headers["Location"] = f"/api/patches/{order.id}"
    return patch_kind.to_response(order)


@router.get("")
async def list_patches(
    person: AsPerson,
    control: Control,
    paging: Paging,
    filters: Filters,
    vmid: Annotated[str | None, Query(max_length=64)] = None,
    mode: Mode | None = None,
    guest_id: Annotated[str, Query(max_length=64, description="Only those of the guest with this id.")] = "",
) -> Listed[PatchOperation]:
    """List tasks, newest first; all filters must match."""
    more = {"vmid": parse_vmid(vmid), "mode": mode, "guest": guest_id or None}
    given = {**filters, **{name: value for name, value in more.items() if value is not None}}
    return cast("Listed[PatchOperation]", await list_orders(control, person, "patch", paging, given))


@router.get("/{order_id}", responses=MISSING)
async def get_patch(order_id: str, person: AsPerson, control: Control) -> PatchOperation:
    """Show a task with its package list and its result."""
    now = control.clock()
    return await control.database.read(
        lambda tx: target_record.patch_in_detail(tx, order_service.get(tx, person, order_id, "patch"), now)
    )


add_routes(
    router,
    "patch",
    cancel=Route(
        "Cancel a task; its agent stops a script that runs. Needs the role operator.",
        {**MISSING, 409: {"description": "It has already ended"}},
    ),
)


@router.post("/{operation_id}/release", responses={**MISSING, 409: {"description": "It has not ended"}})
async def release_patch(operation_id: str, person: AsPerson, control: Control) -> PatchOperation:
    """Release the target of an ended task whose agent can no longer report that its script is over.

    Nothing is stopped on the target: check there first. Needs the role operator.
    """
    order = await control.database.write(lambda tx: patch_kind.release(tx, person, operation_id, control.clock()))
    return patch_kind.to_response(order)
