"""Dependencies of the chat and operator APIs: authentication and rate limits."""

from typing import Annotated

from fastapi import Depends, Query, Request

from nanny_ops.control.accounts import identity as account_identity
from nanny_ops.control.accounts import tickets
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.http import browser
from nanny_ops.control.http.address import VERSION_PREFIX
from nanny_ops.control.http.caller import peer_of, person, reader
from nanny_ops.control.http.limit import admit
from nanny_ops.control.http.services import services_of
from nanny_ops.control.settings import is_loopback
from nanny_ops.control.support.limit import EXECUTION
from nanny_ops.errors import TokenInvalid

STREAM_COOKIE, STREAM_PATH = "nanny_stream", "/api/events"


def count_request(request: Request, caller: str) -> None:
    """Count a request against the general limit of a user or an address. Raises RateLimited."""
    control = services_of(request)
    admit(request.scope, control.limits.hit(control.settings.rate_limit_requests, "general", caller))


async def _limit_by_address(request: Request) -> None:
    count_request(request, peer_of(request))


async def _user(request: Request) -> Person:
    caller = await person(request)
    count_request(request, caller.id)
    return caller


async def _chat_user(request: Request) -> Person:
    person = await reader(request)
    admit(request.scope, services_of(request).limits.hit(EXECUTION, "execution", person.id))
    return person


async def _listener(
    request: Request,
    ticket: Annotated[str, Query(max_length=2048, description="From POST /api/auth/ticket, instead of a token")] = "",
) -> Person:
    control, cookie = services_of(request), request.cookies.get(STREAM_COOKIE, "")
    if ticket:
        request.state.token = await _redeem(request, ticket, cookie)
    elif cookie and "authorization" not in request.headers and not browser.session_token(request):
        request.state.token = tickets.read_cookie(control.sessions.keyring, cookie, control.clock())
    return await _user(request)


async def _redeem(request: Request, ticket: str, cookie: str) -> str:
    """Return a ticket's token. An EventSource reconnects with its used ticket, so the first response sets a cookie."""
    control = services_of(request)
    keyring, now = control.sessions.keyring, control.clock()
    try:
        token = await tickets.redeem(control.database, keyring, ticket, now)
    except TokenInvalid:
        if not cookie:
            raise
        return tickets.read_cookie(keyring, cookie, now, ticket)
    path = VERSION_PREFIX + STREAM_PATH if request.state.sent_path.startswith(VERSION_PREFIX) else STREAM_PATH
    value = tickets.make_cookie(keyring, ticket, now)
    browser.set_cookie(request, STREAM_COOKIE, value, tickets.COOKIE_LIFETIME, path, "Strict")
    return token


async def _anonymous(request: Request) -> None:
    """Sign in a local client without credentials, unless it is a page of a site that is not authorized."""
    control = services_of(request)
    if not (control.settings.anonymous_chat and is_loopback(control.settings.host) and browser.is_local(request)):
        return
    has_cookie = STREAM_COOKIE in request.cookies or browser.session_token(request)
    if has_cookie or "authorization" in request.headers or "ticket" in request.query_params:
        return
    if request.headers.get("origin") not in control.settings.origins:
        browser.check_origin(request)
    user = await control.database.write(lambda tx: account_identity.anonymous(tx, control.clock()))
    request.state.token = control.sessions.keyring.access_token(user.id, "user", control.clock())


async def _invalid_is_400(request: Request) -> None:
    request.state.invalid_status = 400


#: A user within the general limit.
AsUser = Annotated[Person, Depends(_user)]
#: A user who starts a run. A token needs only the scope ``read``, since a run changes nothing without an approval.
AsAsker = Annotated[Person, Depends(_chat_user)]
#: A user of an event stream, which a browser opens with a ticket or a cookie.
AsListener = Annotated[Person, Depends(_listener)]
#: For ``dependencies``: the general limit by address, on a route without sign-in.
LIMITED_BY_ADDRESS = Depends(_limit_by_address)
#: For ``dependencies``: a request without credentials is that of a viewer, if ``anonymous_chat`` allows it.
MAYBE_ANONYMOUS = Depends(_anonymous)
#: For ``dependencies``: VALIDATION_ERROR has status 400 instead of 422.
INVALID_IS_400 = Depends(_invalid_is_400)
