"""Readiness for the next release: the table and its checks; and the order that upgrades a guest."""

from typing import TYPE_CHECKING, Annotated, Any

from fastapi import Body, Query, Response

from nanny_ops.control.http import agent_query
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.page import Listed, Paging
from nanny_ops.control.http.router import Router
from nanny_ops.control.orders.api.order import Key, Route, add_routes, strict
from nanny_ops.control.patch_records.interface import decide_repair_wait
from nanny_ops.control.patching import kind as patch_kind
from nanny_ops.control.release_upgrades import table, upgrade
from nanny_ops.control.state import Control
from nanny_ops.protocol.patch import PatchOperation
from nanny_ops.protocol.readiness import FleetCheck, ReadinessRow, State
from nanny_ops.protocol.release_upgrade import ReleaseUpgradeRequest

if TYPE_CHECKING:
    Request = ReleaseUpgradeRequest
else:
    Request = strict(ReleaseUpgradeRequest)

router = Router(prefix="/api", tags=["release upgrades"])
checks = Router(prefix="/api/readiness-checks", tags=["release upgrades"])
FORBIDDEN: dict[int | str, dict[str, Any]] = {403: {"description": "The role does not allow it"}}
EXAMPLES: dict[str, Any] = {
    "a container": {"value": {"agent_id": "agent-123", "vmid": 101}},
    "although it has no snapshot": {"value": {"agent_id": "agent-123", "vmid": 101, "overrides": ["no-snapshot"]}},
}
CREATE_RESPONSES: dict[int | str, dict[str, Any]] = {
    **FORBIDDEN,
    200: {"description": "The task that the same Idempotency-Key created before", "model": PatchOperation},
    404: {"description": "No such agent or script"},
    409: {
        "description": "The target is a host, the control plane's guest or no Debian 12, its agent or the policy does "
        "not allow it, it has an open upgrade, or the key was used for another request"
    },
}

DECISION_RESPONSES: dict[int | str, dict[str, Any]] = {
    **FORBIDDEN,
    404: {"description": "No such task"},
    409: {"description": "It does not wait for a repair"},
}


@router.get("/readiness")
async def list_readiness(
    person: AsPerson,
    control: Control,
    paging: Paging,
    state: Annotated[State | None, Query(description="Only those of this state.")] = None,
) -> Listed[ReadinessRow]:
    """List hosts and guests with their last check for the next release, the worst first."""
    rows = await control.database.read(lambda tx: table.rows(tx, person.teams, control.clock()))
    found = [row for row in rows if state in (None, row.state)]
    return paging.of(found[paging.offset : paging.offset + paging.limit], len(found))


@checks.post("", responses=FORBIDDEN)
async def create_readiness_checks(person: AsPerson, control: Control) -> FleetCheck:
    """Check every running host and guest that may have a next release; needs the role operator.

    Nothing is changed. For one target, place an order of the kind ``readiness``.
    """
    return await agent_query.place(control, lambda tx: table.check_all(tx, person, control.clock()))


add_routes(
    checks,
    "readiness",
    result=Route(
        "Store the result of a readiness check. Idempotent; the first result is kept.",
        {
            403: {"description": "The task belongs to another agent"},
            404: {"description": "No such task"},
            409: {"description": "Another claim holds the lease"},
        },
        {"ready": {"value": {"outcome": "ok", "lease": 1, "readiness": {"state": "ready"}}}},
    ),
)


@router.post("/release-upgrades", status_code=201, responses=CREATE_RESPONSES)
async def create_release_upgrade(
    body: Annotated[Request, Body(openapi_examples=EXAMPLES)],
    person: AsPerson,
    control: Control,
    response: Response,
    idempotency_key: Key = "",
) -> PatchOperation:
    """Request the upgrade of a guest from Debian 12 to 13; needs the role operator.

    It is a patch task, which is read, followed and cancelled below ``/api/patches``.
    """
    order, new = await agent_query.place(
        control, lambda tx: upgrade.place(tx, person, body, idempotency_key, control.clock())
    )
    response.status_code = 201 if new else 200
    response.headers["Location"] = f"/api/patches/{order.id}"
    return patch_kind.to_response(order)


@router.post("/patches/{operation_id}/continue", responses=DECISION_RESPONSES)
async def continue_release_upgrade(operation_id: str, person: AsPerson, control: Control) -> PatchOperation:
    """Continue an upgrade that waits for a repair; needs the role operator.

    Its installation is finished, and the guest is rebooted and checked. After another failure it waits again.
    """
    order = await control.database.write(
        lambda tx: decide_repair_wait(tx, person, operation_id, "continue", control.clock())
    )
    return patch_kind.to_response(order)


@router.post("/patches/{operation_id}/rollback", responses=DECISION_RESPONSES)
async def roll_back_release_upgrade(operation_id: str, person: AsPerson, control: Control) -> PatchOperation:
    """Roll back an upgrade that waits for a repair; needs the role operator."""
    order = await control.database.write(
        lambda tx: decide_repair_wait(tx, person, operation_id, "rollback", control.clock())
    )
    return patch_kind.to_response(order)
