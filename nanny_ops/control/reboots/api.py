"""Reboots: create, list, get, cancel, and ingest results."""

from typing import Any

from nanny_ops.control.http.router import Router
from nanny_ops.control.orders.api.order import Route, add_routes
from nanny_ops.protocol.reboot import Reboot

router = Router(prefix="/api/reboots", tags=["reboots"])
EXAMPLES: dict[str, Any] = {
    "a container": {"value": {"agent_id": "agent-123", "lxc_id": "lxc-100", "reason": "new libc"}},
    "the host": {"value": {"agent_id": "agent-123", "timeout_seconds": 900}},
}
RESULTS: dict[str, Any] = {
    "done": {"value": {"outcome": "ok", "reason": "Restarted.", "before": "0c9b", "after": "77af", "claim": "c"}},
    "not done": {"value": {"outcome": "not_rebooted", "reason": "Its boot id is the same.", "claim": "c"}},
}
MISSING: dict[int | str, dict[str, Any]] = {
    403: {"description": "The role does not allow it"},
    404: {"description": "No such reboot or agent"},
}
CREATE_RESPONSES: dict[int | str, dict[str, Any]] = {
    **MISSING,
    200: {"description": "The reboot that the same Idempotency-Key created before", "model": Reboot},
    409: {
        "description": "The target has an open reboot, the agent is revoked or does not support reboots, or the key "
        "was used for another request"
    },
}

add_routes(
    router,
    "reboot",
    create=Route("Request the reboot of a host or a guest; needs the role operator.", CREATE_RESPONSES, EXAMPLES),
    list=Route("List reboots, newest first; all filters must match."),
    get=Route("Show a reboot.", MISSING),
    cancel=Route(
        "Cancel a reboot that its agent has not started. Needs the role operator.",
        {**MISSING, 409: {"description": "It has started, or has ended"}},
    ),
    result=Route(
        "Store the result of a reboot; idempotent, the first result is kept.",
        {**MISSING, 409: {"description": "Another claim holds the lease"}},
        RESULTS,
    ),
)
