"""Who has sent a request: the dependencies that authenticate it."""

from dataclasses import replace
from typing import Annotated
from urllib.parse import quote

from fastapi import Depends, Request, Response

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.keyring import Claims
from nanny_ops.control.accounts.principal import TEAM_HEADER, HostAgent, Person, Principal
from nanny_ops.control.db.audit_actor import CALLER
from nanny_ops.control.http import browser
from nanny_ops.control.http.services import services_of
from nanny_ops.errors import Forbidden, NannyError, TokenMalformed, TokenMissing
from nanny_ops.protocol.team import DEFAULT_TEAM_HEADER, LEFT_OUT_HEADER
from nanny_ops.protocol.text.plural import first_of

#: Teams that a header names; proxies limit the size of headers.
MAX_LEFT_OUT = 10


def peer_of(request: Request) -> str:
    """Return the address the request came from."""
    return request.client.host if request.client else "unknown"


def set_caller(request: Request, caller: Principal | None) -> None:
    """Attribute this request's writes to its caller in the audit log."""
    CALLER.set(audit.caller(caller, peer_of(request), getattr(request.state, "request_id", "")))


async def session(request: Request) -> tuple[Principal, Claims]:
    """Return the caller and their claims. Raises the errors of a bad Authorization header or token."""
    return await _identify(request, request.method)


async def token_of(request: Request) -> str:
    """Return the token of the Authorization header or the session cookie. Raises Unauthorized, Forbidden (CSRF)."""
    if known := getattr(request.state, "token", ""):  # from a ticket, or checked before
        return known
    if not (cookie := _session_cookie(request)):
        return bearer(request.headers.get("authorization"))
    if request.method not in browser.SAFE_METHODS:
        await browser.check_csrf(request)
    request.state.token = cookie
    return cookie


async def authenticate(request: Request) -> Principal:
    """Return whose credential a request has, without reading its body. Raises Unauthorized, AgentRevoked.

    This grants nothing: a cookie's CSRF token and a token's scopes are not checked yet.
    """
    services = services_of(request)
    token = _session_cookie(request) or bearer(request.headers.get("authorization"))
    return (await services.sessions.resolve(token, services.clock()))[0]


def _session_cookie(request: Request) -> str:
    has_bearer = request.headers.get("authorization", "")[:6].lower() == "bearer"
    return "" if has_bearer else browser.session_token(request)


async def _identify(request: Request, method: str) -> tuple[Principal, Claims]:
    services = services_of(request)
    principal, claims = await services.sessions.resolve(await token_of(request), services.clock())
    request.state.principal = principal
    set_caller(request, principal)
    if isinstance(principal, Person):
        principal.allow_method(method, request.scope["path"])
        if named := request.headers.get(TEAM_HEADER):
            principal = request.state.principal = principal.within(named)
    return principal, claims


def bearer(header: str | None) -> str:
    """Extract the token from an Authorization header (RFC 6750). Raises TokenMissing or TokenMalformed."""
    if header is None:
        raise TokenMissing
    scheme, _, token = header.partition(" ")
    token = token.strip()
    if scheme.lower() != "bearer" or not token or " " in token or not token.isascii():
        raise TokenMalformed
    return token


async def principal(request: Request) -> Principal:
    """Return the calling user or agent."""
    return (await session(request))[0]


async def person(request: Request) -> Person:
    """Return the calling user. Raises Forbidden for an agent."""
    return only_person(await principal(request))


async def _informed_person(found: Annotated[Person, Depends(person)], response: Response) -> Person:
    """Return the calling user, whom the response tells if their request applies to only one of their teams."""

    def tell(team: str, left_out: list[str]) -> None:
        response.headers[DEFAULT_TEAM_HEADER] = quote(team)
        response.headers[LEFT_OUT_HEADER] = quote(first_of(left_out, MAX_LEFT_OUT), safe=" ,")

    return replace(found, on_default=tell) if len(found.roles) > 1 else found


async def reader(request: Request) -> Person:
    """Return the calling user, for a request that needs only the scope ``read`` whatever its method."""
    return only_person((await _identify(request, "GET"))[0])


def only_person(caller: Principal) -> Person:
    """Return the principal if it is a user. Raises Forbidden for an agent."""
    if not isinstance(caller, Person):
        raise Forbidden("This needs a person's token; the given token belongs to an agent.")
    return caller


async def host_agent(request: Request) -> HostAgent:
    """Return the calling agent. Raises Forbidden for a user."""
    return only_agent(await principal(request))


def only_agent(caller: Principal) -> HostAgent:
    """Return the principal if it is an agent. Raises Forbidden for a user."""
    if not isinstance(caller, HostAgent):
        raise Forbidden("This needs an agent's token; the given token belongs to a user.")
    return caller


async def is_still_authorized(request: Request, caller: Person) -> bool:
    """Return whether the token of a long-running request is still valid and gives the same user the same rights."""
    try:
        return await reader(request) == caller
    except NannyError:
        return False


# A dependency that is a plain function would be called in a thread, at each request.
async def _peer(request: Request) -> str:
    return peer_of(request)


AsPerson = Annotated[Person, Depends(_informed_person)]
AsAgent = Annotated[HostAgent, Depends(host_agent)]
AsAnyone = Annotated[Principal, Depends(principal)]
AsSession = Annotated[tuple[Principal, Claims], Depends(session)]
Peer = Annotated[str, Depends(_peer)]
