"""Refuses requests that can wait before they are routed and their bodies are read, which is most of their cost.

Metrics are refused by their own route, since their age and kernel are in the body.
"""

from starlette.requests import Request

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents import overload
from nanny_ops.control.http.caller import bearer
from nanny_ops.control.http.services import Services
from nanny_ops.errors import NannyError, RateLimited

#: By method and path.
DEFERRABLE = {
    ("GET", "/api/realtime"): overload.STREAMS,
    ("POST", "/api/proxmox/inventory"): overload.INVENTORIES,
    ("POST", "/api/operations/lost"): overload.LOST_ORDERS,
}


async def refusal(request: Request, control: Services, kind: overload.Deferrable) -> RateLimited | None:
    """Return the error for a request that has to wait; None for one that its route answers."""
    try:
        caller, _ = await control.sessions.resolve(bearer(request.headers.get("authorization")), control.clock())
    except NannyError:
        return None
    if not isinstance(caller, HostAgent):
        return None
    try:
        control.overload.check(kind, caller, control.clock())
    except RateLimited as error:
        request.state.principal = caller
        if kind is overload.STREAMS:
            control.presence.turned_away.add(caller.id)
        return error
    return None
