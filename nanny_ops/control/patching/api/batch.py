"""Batches of patch orders: preview, place, list, show, cancel."""

from dataclasses import dataclass, replace
from functools import partial
from typing import Annotated, Any, ClassVar

from fastapi import Body, Header, Response

from nanny_ops.control.http import agent_query
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.page import IdPrefix, Listed, Paging
from nanny_ops.control.http.router import Router
from nanny_ops.control.orders import lifecycle
from nanny_ops.control.orders.api.order import KEY_LENGTH
from nanny_ops.control.patching import batches, options
from nanny_ops.control.state import Control
from nanny_ops.protocol.patch_batch import BatchRequest, PatchBatch

router = Router(prefix="/api/patch-batches", tags=["patches"])
EXAMPLES: dict[str, Any] = {
    "guests with a tag, except one": {
        "value": {"order": {"mode": "dry-run"}, "select": {"tags": ["web"]}, "exclude": {"vmids": [100]}, "dry": True}
    },
    "security updates of a range": {
        "value": {
            "order": {"mode": "apply", "security_only": True},
            "select": {"ranges": ["100-199"], "updates": "security"},
        }
    },
}
MISSING: dict[int | str, dict[str, Any]] = {
    403: {"description": "The role does not allow it"},
    404: {"description": "No such batch"},
}
CREATE_RESPONSES: dict[int | str, dict[str, Any]] = {
    200: {"description": "A preview, or the batch that the same Idempotency-Key created before", "model": PatchBatch},
    403: {"description": "The role does not allow it"},
    404: {"description": "No such team or script"},
    409: {"description": "The key was used for another request"},
}


@dataclass(frozen=True, kw_only=True)
class BatchOrder(BatchRequest):
    """A batch to place; unknown fields are refused, since a misspelt selector would select too many targets."""

    __pydantic_config__: ClassVar[dict[str, str]] = {"extra": "forbid"}


@router.post("", status_code=201, responses=CREATE_RESPONSES)
async def create_patch_batch(
    body: Annotated[BatchOrder, Body(openapi_examples=EXAMPLES)],
    person: AsPerson,
    control: Control,
    response: Response,
    idempotency_key: Annotated[str, Header(max_length=KEY_LENGTH)] = "",
) -> PatchBatch:
    """Patch all matching targets, with one task for each; needs the role operator.

    Matching targets that are skipped are listed with the reason. With ``dry`` nothing is placed.
    """
    defaults = control.settings
    terms = options.with_defaults(body.order, defaults)
    request = replace(body, order=terms)
    planned = await agent_query.plan(
        control, lambda tx: batches.plan(tx, person, request, idempotency_key, control.clock())
    )
    if planned.dry:
        response.status_code = 200
        return batches.preview(planned)
    if not planned.repeated:
        planned = await agent_query.place(control, lambda tx: batches.place(tx, planned, control.clock()))
    response.status_code = 200 if planned.repeated else 201
    response.headers["Location"] = f"/api/patch-batches/{planned.batch.id}"
    return await control.database.read(lambda tx: batches.detail(tx, planned.batch))


@router.get("")
async def list_patch_batches(
    person: AsPerson, control: Control, paging: Paging, id_prefix: IdPrefix = ""
) -> Listed[PatchBatch]:
    """List batches, newest first, without their targets."""
    found, total = await control.database.read(
        lambda tx: batches.page(tx, person, paging.limit, paging.offset, id_prefix)
    )
    return paging.of(found, total)


@router.get("/{batch_id}", responses=MISSING)
async def get_patch_batch(batch_id: str, person: AsPerson, control: Control) -> PatchBatch:
    """Show a batch: the status of each task, and the skipped targets with reasons."""
    return await control.database.read(lambda tx: batches.detail(tx, batches.visible(tx, person, batch_id)))


@router.post("/{batch_id}/cancel", responses=MISSING)
async def cancel_patch_batch(batch_id: str, person: AsPerson, control: Control) -> PatchBatch:
    """Cancel all open tasks of a batch; agents stop those that are running. Needs the role operator."""
    number, more = 0, True
    while more:
        ended, more = await control.database.write(
            partial(batches.withdraw, person=person, key=batch_id, now=control.clock(), before=number)
        )
        number += len(ended)
        for order in ended:
            lifecycle.count_end(control.counts, order)
    return await control.database.read(lambda tx: batches.detail(tx, batches.visible(tx, person, batch_id)))
