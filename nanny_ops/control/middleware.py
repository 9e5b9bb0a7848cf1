"""Middleware for every request: request id, version header, 503 while starting or draining, and counters.

Plain ASGI: a wrapped request object per call would cost more than the rest of the ingest path together.
"""

import os
import random
import time
from collections.abc import Collection

from prometheus_client import Counter
from starlette.datastructures import Headers
from starlette.requests import Request
from starlette.responses import Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from nanny_ops.control.agents.api.metrics import ingest_metrics
from nanny_ops.control.http import shedding
from nanny_ops.control.http.address import API_VERSION, canonical
from nanny_ops.control.http.problem import is_flat, render
from nanny_ops.control.state import State
from nanny_ops.errors import NannyError, Unavailable

OPEN_WHILE_STARTING = ("/health", "/health/ready", "/metrics")
#: Generates request ids for logs. A system call for each id would release the GIL and wait to get it back.
_ids = random.Random(os.urandom(32))  # noqa: S311  request ids are not secret
_VERSION_HEADER = (b"x-api-version", API_VERSION.encode())
_STREAM = (b"content-type", b"text/event-stream; charset=utf-8")
#: Responses contain tokens and private data; an endpoint may override this (RFC 6749, section 5.1).
_UNSTORED = (b"cache-control", b"no-store")
CORS_EXPOSED = (
    b"Link, Location, Retry-After, X-API-Version, X-RateLimit-Limit, X-RateLimit-Remaining, X-RateLimit-Reset, "
    b"X-Request-ID, X-Total-Count"
)
CORS_PREFLIGHT = {
    "Access-Control-Allow-Methods": "GET, POST, PUT, PATCH, DELETE",
    "Access-Control-Allow-Headers": "Authorization, Content-Type, Idempotency-Key, Last-Event-ID, Nanny-Team",
    "Access-Control-Max-Age": "600",
}


class Gate:
    """Wraps the app."""

    def __init__(self, app: ASGIApp, state: State) -> None:
        """Pass requests to ``app`` while ``state`` is ready."""
        self._app = app
        self._state = state
        self._origins = state.settings.origins
        self._answered: dict[tuple[str, int], Counter] = {}

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Pass one request, or refuse it with 503 or 429."""
        if "path" in scope:
            scope.setdefault("state", {})["sent_path"] = scope["path"]
            scope["path"] = canonical(scope["path"])
        if scope["type"] != "http":
            await self._app(scope, receive, send)
            return
        call = _Call(self, scope, send)
        if scope["method"] == "HEAD" and not is_flat(scope):  # fetching a script begins an agent's order
            scope = {**scope, "method": "GET"}
        if self._origins and (preflight := add_cors_headers(scope, self._origins)) is not None:
            await preflight(scope, receive, call.send)
        elif self._state.phase != "ready" and scope["path"] not in OPEN_WHILE_STARTING:
            error = Unavailable(f"The control plane is {self._state.phase}.")
            await render(Request(scope, receive), error)(scope, receive, call.send)
        elif (scope["method"], scope["path"]) == ("POST", "/api/agent"):
            await self._ingest(Request(scope, receive), call.send)
        elif (refusal := await self._shed(scope)) is not None:
            await refusal(scope, receive, call.send)
        else:
            await self._app(scope, receive, call.send)

    def count(self, method: str, status: int, seconds: float | None) -> None:
        """Count a response, and record its duration unless it is a stream."""
        answered = self._answered.get((method, status))
        if answered is None:
            answered = self._answered[method, status] = self._state.counts.requests.labels(method, str(status))
        answered.inc()
        if seconds is not None:
            self._state.counts.seconds.observe(seconds)

    async def _shed(self, scope: Scope) -> Response | None:
        kind = shedding.DEFERRABLE.get((scope["method"], scope["path"]))
        if kind is None or not self._state.overload.is_short(kind):
            return None
        request = Request(scope)
        error = await shedding.refusal(request, self._state, kind)
        return None if error is None else render(request, error)

    async def _ingest(self, request: Request, send: Send) -> None:
        """Call the route of metrics directly: FastAPI's routing would cost more than storing the reading."""
        try:
            response = await ingest_metrics(request, self._state)
        except NannyError as error:
            response = render(request, error)
        await response(request.scope, request.receive, send)


class _Call:
    __slots__ = ("_began", "_ended", "_gate", "_id", "_method", "_private", "_send", "_state")

    def __init__(self, gate: Gate, scope: Scope, send: Send) -> None:
        self._began = time.perf_counter()
        self._gate, self._send, self._method = gate, send, scope["method"]
        self._private, self._ended = scope["path"].startswith("/api/"), False
        self._id = f"{_ids.getrandbits(128):032x}"
        self._state = scope.setdefault("state", {})
        self._state["request_id"] = self._id

    async def send(self, message: Message) -> None:
        if self._ended:
            return
        if message["type"] == "http.response.start":
            headers = message["headers"]
            streams = _STREAM in headers
            headers += ((b"x-request-id", self._id.encode()), _VERSION_HEADER, *self._state.get("headers", ()))
            if (quota := self._state.get("quota")) is not None:
                headers += quota.headers
            if self._private and not any(name == b"cache-control" for name, _ in headers):
                headers += (_UNSTORED,)
            seconds = None if streams else time.perf_counter() - self._began
            self._gate.count(self._method, message["status"], seconds)
        await self._send(message)
        if self._method == "HEAD":  # the body is not sent, and that of a stream would never end
            self._ended = True
            await self._send({"type": "http.response.body", "body": b"", "more_body": False})


def add_cors_headers(scope: Scope, origins: Collection[str]) -> Response | None:
    """Add the CORS headers to a request's response; return the whole response if it is a preflight request."""
    if not scope["path"].startswith(("/api/", "/health", "/openapi.json")):
        return None
    sent, headers = Headers(scope=scope), scope["state"].setdefault("headers", [])
    headers.append((b"vary", b"Origin"))
    if sent.get("origin") not in origins:
        return None
    headers += [
        (b"access-control-allow-origin", sent["origin"].encode()),
        (b"access-control-expose-headers", CORS_EXPOSED),
    ]
    if scope["path"].startswith("/api/events/"):  # an EventSource reconnects with a cookie; all else sends a token
        headers.append((b"access-control-allow-credentials", b"true"))
    is_preflight = scope["method"] == "OPTIONS" and "access-control-request-method" in sent
    return Response(status_code=204, headers=CORS_PREFLIGHT) if is_preflight else None
