"""Removal of old snapshots that orders made: preview, create, list, get, cancel, and ingest results."""

from typing import TYPE_CHECKING, Annotated, Any

from fastapi import Body, Response

from nanny_ops.control.http import agent_query
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.router import Router
from nanny_ops.control.orders.api.order import Route, add_routes, strict
from nanny_ops.control.snapshots import prune
from nanny_ops.control.state import Control
from nanny_ops.protocol.prune import PruneRequest, Pruning

if TYPE_CHECKING:
    Request = PruneRequest
else:
    Request = strict(PruneRequest)

router = Router(prefix="/api/prunes", tags=["snapshots"])
EXAMPLES: dict[str, Any] = {
    "a preview with the configured limits": {"value": {"dry": True}},
    "all but the newest of a cluster": {"value": {"cluster": "lab", "keep": 1}},
    "those of a guest that are older than a week": {"value": {"guest_id": "guest-123", "older_than_hours": 168}},
}
RESULTS: dict[str, Any] = {
    "done": {
        "value": {
            "outcome": "ok",
            "reason": "1 snapshot was removed.",
            "removals": [{"name": "nanny-20261121093000-1f2e", "outcome": "removed"}],
            "claim": "c",
        }
    },
    "in part": {
        "value": {
            "outcome": "partial",
            "reason": "1 of 2 snapshots was removed.",
            "removals": [
                {"name": "nanny-20261121093000-1f2e", "outcome": "removed"},
                {"name": "nanny-20261120093000-77aa", "outcome": "failed", "reason": "dataset is busy"},
            ],
            "claim": "c",
        }
    },
}
MISSING: dict[int | str, dict[str, Any]] = {
    403: {"description": "The role does not allow it"},
    404: {"description": "No such task"},
}
CREATE_RESPONSES: dict[int | str, dict[str, Any]] = {
    200: {"description": "A preview, or there was nothing to remove", "model": Pruning},
    403: {"description": "The role does not allow it"},
    404: {"description": "No such guest, agent or cluster"},
    409: {"description": "All changes are paused"},
}


@router.post("", status_code=201, responses=CREATE_RESPONSES)
async def create_prune(
    body: Annotated[Request, Body(openapi_examples=EXAMPLES)], person: AsPerson, control: Control, response: Response
) -> Pruning:
    """Request the removal of snapshots that are too old or too many, one task for each guest; needs the role operator.

    The response lists the snapshots that are kept, with the reason. With ``dry`` nothing is requested.
    """
    defaults = prune.Retention(control.settings.snapshot_keep, control.settings.snapshot_max_age_hours)
    result, placed = await agent_query.place(
        control, lambda tx: prune.place(tx, person, body, defaults, control.clock())
    )
    response.status_code = 201 if placed else 200
    return result


add_routes(
    router,
    "prune",
    list=Route("List tasks, newest first; all filters must match."),
    get=Route("Show a task and the result for each of its snapshots.", MISSING),
    cancel=Route(
        "Cancel a task that its agent has not started. Needs the role operator.",
        {**MISSING, 409: {"description": "It has started, or has ended"}},
    ),
    result=Route(
        "Store the result of a task; idempotent, the first result is kept.",
        {**MISSING, 409: {"description": "Another claim holds the lease"}},
        RESULTS,
    ),
)
