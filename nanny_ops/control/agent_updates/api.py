"""Updates of agents: create, list, get, cancel, and ingest results."""

from typing import Any

from nanny_ops.control.http.router import Router
from nanny_ops.control.orders.api.order import Route, add_routes
from nanny_ops.protocol.update import Update

router = Router(prefix="/api/updates", tags=["updates"])
EXAMPLES: dict[str, Any] = {"to the newest": {"value": {"agent_id": "agent-123"}}}
RESULTS: dict[str, Any] = {"done": {"value": {"outcome": "ok", "version": "1.2.3"}}}
MISSING: dict[int | str, dict[str, Any]] = {
    403: {"description": "The role does not allow it, or another agent's update"},
    404: {"description": "No such update, agent or release"},
}
CREATE_RESPONSES: dict[int | str, dict[str, Any]] = {
    **MISSING,
    200: {"description": "The update that the same Idempotency-Key created before", "model": Update},
    409: {"description": "An update is open, the agent cannot update itself, or the key was used for another request"},
}

add_routes(
    router,
    "update",
    create=Route(
        "Request that an agent installs and runs a release; needs the role operator.", CREATE_RESPONSES, EXAMPLES
    ),
    list=Route("List updates, newest first; all filters must match."),
    get=Route("Show an update.", MISSING),
    cancel=Route(
        "Cancel an update that its agent has not started. Needs the role operator.",
        {**MISSING, 409: {"description": "It has started, or has ended"}},
    ),
    result=Route(
        "Store the result of an update; idempotent, the first result is kept.",
        {**MISSING, 409: {"description": "Another claim holds the lease"}},
        RESULTS,
    ),
)
