"""The agents' stream: opened with GET, given its channels with POST."""

import re
from typing import Annotated, Any

from fastapi import Header, Request, Response
from pydantic import WithJsonSchema

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.http.admission import AnyTypeRoute
from nanny_ops.control.http.caller import AsAgent, Peer, session
from nanny_ops.control.http.limit import add_quota_headers
from nanny_ops.control.http.problem import FLAT
from nanny_ops.control.http.router import Router
from nanny_ops.control.http.streams import UNBOUND_LIFETIME, StreamResponse
from nanny_ops.control.orders.api import subscription
from nanny_ops.control.state import Control
from nanny_ops.control.support.limit import Quota
from nanny_ops.errors import RateLimited, UnknownChannel
from nanny_ops.protocol.agents.realtime import CHANNELS, Subscribe

router = Router(prefix="/api/realtime", tags=["realtime"], responses=FLAT, route_class=AnyTypeRoute)
#: The format of the event ids that the server sends.
SEQUENCE = re.compile(r"[0-9]{1,18}")
#: Maximum open streams without a subscription per address.
UNBOUND_PER_PEER = 100
#: A longer id is not refused, but ignored like any other that the server did not send.
EventId = Annotated[str, WithJsonSchema({"type": "string", "maxLength": 32})]
STREAM: dict[int | str, dict[str, Any]] = {
    200: {
        "content": {"text/event-stream": {"schema": {"type": "string"}}},
        "description": "Events until either side closes",
    }
}


@router.get("", status_code=200, response_class=StreamResponse, responses=STREAM)
async def open_realtime_stream(
    request: Request,
    control: Control,
    peer: Peer,
    last_event_id: Annotated[EventId | None, Header()] = None,
) -> StreamResponse:
    """Open a stream; its first event ``connect`` carries the clientId to subscribe with.

    A token may be sent, and then binds the stream to its holder.
    """
    caller = (await session(request))[0] if "authorization" in request.headers else None
    owner = caller.id if caller is not None else None
    if owner is None and control.streams.unbound(peer) >= UNBOUND_PER_PEER:
        add_quota_headers(request.scope, Quota(UNBOUND_PER_PEER, 0, control.clock().timestamp() + UNBOUND_LIFETIME))
        raise RateLimited(
            "Too many streams are open from this address without a subscription.", retry_after=UNBOUND_LIFETIME
        )
    stream = control.streams.open(peer, owner, position_of(last_event_id))
    if isinstance(caller, HostAgent):
        control.presence.attempted.add(caller.id)
    if control.legacy.is_older_agent(caller):
        stream.opening = control.legacy.greeting(stream.client_id)
    return StreamResponse(control.streams, stream)


def position_of(last_event_id: str | None) -> int | None:
    """Return the position that a Last-Event-ID names; None for an invalid id."""
    known = SEQUENCE.fullmatch(last_event_id or "")
    return int(known.group()) if known else None


@router.post(
    "",
    status_code=204,
    response_class=Response,
    responses={
        400: {"description": "Unknown channel"},
        403: {"description": "The stream belongs to somebody else"},
        404: {"description": "No stream is open under this clientId"},
    },
)
async def subscribe_realtime(body: Subscribe, agent: AsAgent, control: Control) -> Response:
    """Bind a stream to the agent and to channels; missed events are sent first."""
    unknown = [channel for channel in body.subscriptions if channel not in CHANNELS]
    if unknown:
        raise UnknownChannel(f"There is no channel '{unknown[0]}'; channels are {', '.join(CHANNELS)}.")
    await subscription.subscribe(control, agent.id, body, is_older=control.legacy.is_older_agent(agent))
    return Response(status_code=204)
