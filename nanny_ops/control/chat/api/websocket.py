"""The WebSocket ``/ws``: a person's runs as they happen, and messages that start and stop them."""

import asyncio
import contextlib
from base64 import urlsafe_b64decode

from fastapi import Request, WebSocket
from pydantic import BaseModel
from starlette.requests import HTTPConnection
from starlette.types import Receive, Scope

from nanny_ops.control.accounts import audit, tickets
from nanny_ops.control.accounts.principal import TEAM_HEADER
from nanny_ops.control.chat import chat_run
from nanny_ops.control.chat.api import socket_frame as socket_frame_api
from nanny_ops.control.chat.api.socket_connection import GONE, Connection, identify
from nanny_ops.control.chat.api.socket_frame import Close
from nanny_ops.control.chat.api.socket_hub import Hub
from nanny_ops.control.chat.api.socket_message import Inbox
from nanny_ops.control.db.audit_actor import CALLER
from nanny_ops.control.events.store import event_store
from nanny_ops.control.http import browser
from nanny_ops.control.http.access import AsUser
from nanny_ops.control.http.address import API_VERSION
from nanny_ops.control.http.caller import bearer
from nanny_ops.control.http.router import Router
from nanny_ops.control.settings import is_loopback
from nanny_ops.control.state import State
from nanny_ops.errors import BadRequest, Forbidden, TokenInvalid, TokenMissing, Unavailable

router = Router(tags=["conversations"])
SUBPROTOCOL = "jwt."
#: Seconds that events of a running run wait for a new connection's ``resume``, and that a client gets to read the rest.
RESUME_WAIT, CLOSE_WAIT = 0.5, 10.0
#: Bytes of a close reason (RFC 6455).
REASON_CAP = 123


class SocketStats(BaseModel):
    """The WebSockets of this process since its start."""

    total_connections: int = 0
    total_messages_sent: int = 0
    total_messages_received: int = 0
    total_errors: int = 0
    connection_failures: int = 0
    rate_limited_requests: int = 0
    active_connections: int
    active_users: int
    connections_by_user: dict[str, int]


@router.get("/api/ws/stats")
async def get_websocket_stats(request: Request, person: AsUser) -> SocketStats:
    """Count this process's WebSockets and their messages; for admins of the installation."""
    if not person.is_admin:
        raise Forbidden("Only an admin of the installation may see this.")
    hub = hub_of(request.scope)
    by_user = {user_id: len(connections) for user_id, connections in hub.by_user.items()}
    return SocketStats(
        **hub.totals, active_connections=sum(by_user.values()), active_users=len(by_user), connections_by_user=by_user
    )


@router.get("/ws", include_in_schema=False)
async def refuse_plain_request() -> None:
    """Explain a request that is not a handshake, which is what a proxy without WebSocket support passes on."""
    raise BadRequest("/ws is a WebSocket. A reverse proxy must pass on the headers Upgrade and Connection.")


def hub_of(scope: Scope) -> Hub:
    """Return the app's hub, created on first use."""
    state = scope["app"].state
    hub: Hub = getattr(state, "sockets", None) or Hub(state.control)
    state.sockets = hub
    return hub


@router.websocket("/ws")
async def serve_websocket(socket: WebSocket) -> None:
    """Serve one connection. It is accepted before any check, since a refused handshake carries no close code."""
    hub = hub_of(socket.scope)
    await socket.accept(_subprotocol(socket.scope) or None, [(b"x-api-version", API_VERSION.encode())])
    connection = Connection(socket.app.state.control, socket.send, "", "", hub.totals)
    connection.send_at_once = socket.scope.get("extensions", {}).get(socket_frame_api.SEND_NOW, {}).get("send")
    inbox = Inbox(connection)
    try:
        await connection.guard(_open(hub, inbox, socket))
        if connection.closing is None:
            await connection.guard(_listen(inbox, socket.receive))
        else:
            hub.totals["connection_failures"] += 1
    finally:
        hub.leave(connection)
    await inbox.finish()
    await connection.drain(CLOSE_WAIT)
    code, reason = connection.closing or (Close.GOING_AWAY, "")
    with contextlib.suppress(*GONE):  # the client has gone, or reads nothing
        async with asyncio.timeout(CLOSE_WAIT):
            reason = reason.encode(errors="replace")[:REASON_CAP].decode(errors="ignore")
            await socket.close(int(code), reason)


async def _open(hub: Hub, inbox: Inbox, request: HTTPConnection) -> None:
    connection, control, name = inbox.connection, inbox.connection.control, hub.next_id()
    _check_handshake(control, request)
    connection.token = await _read_token(control, request)
    person = await identify(control, connection.token, request.headers.get(TEAM_HEADER, ""))
    last_seq = request.query_params.get("last_seq", "")
    if last_seq and not (last_seq.isdecimal() and len(last_seq) < 19):
        connection.close(Close.INVALID_MESSAGE, "WS_MESSAGE_INVALID: last_seq must be the seq of a frame.")
        return
    CALLER.set(audit.caller(person, request.client.host if request.client else "unknown", name))
    connection.user_id, connection.team_id = person.id, person.chosen
    await hub.join(connection)
    position, live = await control.database.read(lambda tx: (event_store.last_order_seq(tx), chat_run.live(tx, person)))
    connection.position = inbox.opened_at = position
    now = control.clock().timestamp()
    await connection.put(socket_frame_api.encode("connection_established", now, connection_id=name, last_seq=position))
    if last_seq:
        connection.replay(int(last_seq), position)
        return
    for run in live:
        started = {
            "run_id": run.key,
            "thread_id": run.thread_id,
            "agent_name": socket_frame_api.SUPERVISOR,
            "status": "started",
        }
        await connection.put(socket_frame_api.encode("agent_started", now, payload=started))
    asyncio.get_running_loop().call_later(RESUME_WAIT if live else 0, connection.release)


async def _listen(inbox: Inbox, receive: Receive) -> None:
    connection = inbox.connection
    try:
        async with asyncio.timeout(None) as connection.deadline:
            while connection.closing is None and (message := await receive())["type"] == "websocket.receive":
                connection.silence = 0
                connection.totals["total_messages_received"] += 1
                if message.get("text") is None:
                    connection.close(Close.UNSUPPORTED_DATA, "Send JSON in text frames, not binary frames.")
                else:
                    inbox.dispatch(message["text"])
                connection.release()
    finally:
        connection.deadline = None


def _check_handshake(control: State, request: HTTPConnection) -> None:
    if control.phase != "ready":
        raise Unavailable(f"The control plane is {control.phase}.")
    origin = request.headers.get("origin")
    if origin is None or origin in control.settings.origins or is_loopback(browser.host_of(origin)):
        return
    if not browser.is_own_origin(request, origin):
        raise Forbidden("The origin of this page is not in authorized_javascript_origins.")


async def _read_token(control: State, request: HTTPConnection) -> str:
    if ticket := request.query_params.get("ticket"):
        return await tickets.redeem(control.database, control.sessions.keyring, ticket, control.clock())
    if request.headers.get("authorization", "").lower().startswith("bearer"):  # a proxy may use another scheme
        return bearer(request.headers["authorization"])
    if encoded := _subprotocol(request.scope).removeprefix(SUBPROTOCOL):
        try:
            return urlsafe_b64decode(encoded + "==").decode("ascii")
        except ValueError:
            raise TokenInvalid("The subprotocol must be 'jwt.' and the token in base64url.") from None
    if token := request.query_params.get("token"):
        return token
    raise TokenMissing("Give ?ticket=, ?token= or the header Authorization.")


def _subprotocol(scope: Scope) -> str:
    return next((name for name in scope.get("subprotocols", ()) if name.startswith(SUBPROTOCOL)), "")
