"""What happens before a body is parsed: its sender is authenticated, and it is read within its route's limit.

FastAPI parses a body before it runs a route's dependencies, so they come too late for this.
"""

import json
from collections.abc import Callable, Coroutine
from typing import Any

from fastapi import Request, Response
from fastapi.routing import APIRoute
from starlette.datastructures import MutableHeaders

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.http import browser, named_guest
from nanny_ops.control.http.body_limit import SIGN_IN, BodyLimit, limit_of
from nanny_ops.control.http.caller import authenticate, only_agent, only_person, principal
from nanny_ops.control.http.request_body import check_json, read_of, replay
from nanny_ops.control.http.services import services_of
from nanny_ops.errors import TooLarge, Unauthorized

Handler = Callable[[Request], Coroutine[Any, Any, Response]]


class Route(APIRoute):
    """A route that parses only admitted bodies."""

    def get_route_handler(self) -> Handler:
        """Return FastAPI's handler behind the admission."""
        endpoint = super().get_route_handler()

        async def handle(request: Request) -> Response:
            return await endpoint(await admitted(request, self.path))

        return handle


class AnyTypeRoute(APIRoute):
    """A route that parses an admitted body as JSON whatever the Content-Type says, as released clients expect."""

    def get_route_handler(self) -> Handler:
        """Return FastAPI's handler behind the admission."""
        endpoint = super().get_route_handler()

        async def handle(request: Request) -> Response:
            request = await admitted(request, self.path)
            if self.body_field is not None:
                check_json(await request.body())
                MutableHeaders(scope=request.scope)["content-type"] = "application/json"
            return await endpoint(request)

        return handle


async def admitted(request: Request, path: str, *, strangers: bool = False) -> Request:
    """Return the request with a body that may be parsed. Raises as :func:`read_body` and ``named_guest.with_ids``."""
    if request.method in browser.SAFE_METHODS or (limit := limit_of(path, services_of(request).settings)) is None:
        return request
    body = await read_body(request, limit, strangers=strangers)
    request.state.is_admitted = True
    if request.method == "POST" and path in named_guest.REPLACED:
        body = await _with_guest_ids(Request(request.scope, replay(body, request.receive)), path)
    return Request(request.scope, replay(body, request.receive))


async def _with_guest_ids(request: Request, path: str) -> bytes:
    body = await request.body()
    try:
        sent = json.loads(body)
    except (ValueError, RecursionError):  # the route's parser reports it
        return body
    if not named_guest.needs_lookup(path, sent):
        return body
    caller = await principal(request)
    if not isinstance(caller, Person):
        return body
    completed = await services_of(request).database.read(lambda tx: named_guest.with_ids(tx, caller, path, sent))
    return json.dumps(completed).encode()


async def read_body(request: Request, limit: BodyLimit, *, strangers: bool = False) -> bytes:
    """Return the body of a sender who may send it; with ``strangers``, anybody may send as much as to sign in.

    Raises Unauthorized, Forbidden, TooLarge, BodyLate and BadRequest.
    """
    if limit.sender != "anyone" and not _is_anonymous_chat(request):
        try:
            await _check_sender(request, limit)
        except Unauthorized as error:
            if not strangers:
                raise
            try:
                return await read_of(request, SIGN_IN)
            except TooLarge:
                raise error from None
    return await read_of(request, limit)


async def _check_sender(request: Request, limit: BodyLimit) -> None:
    """Check the credential, and for a large body the role. A small one is left to the service, which knows the team."""
    caller, length = await authenticate(request), request.headers.get("content-length", "")
    if length.isdecimal() and int(length) <= SIGN_IN.size:
        return
    request.state.principal = caller
    if limit.sender == "agent":
        only_agent(caller)
    elif limit.sender == "operator":
        only_person(caller).teams_for("operator", "patch")


def _is_anonymous_chat(request: Request) -> bool:
    is_allowed = services_of(request).settings.anonymous_chat and request.scope["path"] == "/api/messages"
    return is_allowed and browser.is_local(request)
