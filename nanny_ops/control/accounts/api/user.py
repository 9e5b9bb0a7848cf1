"""Sign in, refresh a session, sign out."""

from datetime import datetime
from typing import Annotated, Any

from fastapi import Form, Request
from pydantic import BaseModel, Field

from nanny_ops.control.accounts import second_factor, sessions, tickets, tokens, users
from nanny_ops.control.accounts.keyring import SESSION_IDLE
from nanny_ops.control.accounts.second_factor import Method, Pending
from nanny_ops.control.accounts.store import second_factor_store, user_store
from nanny_ops.control.http import browser
from nanny_ops.control.http.access import count_request
from nanny_ops.control.http.caller import AsPerson, AsSession, peer_of, reader, session, set_caller, token_of
from nanny_ops.control.http.limit import add_quota_headers, admit
from nanny_ops.control.http.router import Router
from nanny_ops.control.state import Control, state_of
from nanny_ops.control.support.limit import LOGIN
from nanny_ops.errors import NannyError
from nanny_ops.protocol.agents.metrics import Accepted
from nanny_ops.protocol.user import CurrentUser, LoginAnswer, SessionTokens

router = Router(prefix="/api", tags=["people"])


REFUSALS: dict[int | str, dict[str, Any]] = {
    401: {"description": "Wrong e-mail, password or code; or a code is needed, or a second factor must be set up"},
    429: {"description": "Too many attempts"},
}


class Password(BaseModel):
    """The address and the password of a user."""

    email: str = Field(min_length=3, max_length=255, examples=["admin@example.com"])
    password: str = Field(min_length=1, max_length=1024, examples=["a long pass phrase"])


class Credentials(Password):
    """The credentials of a user; with a second factor also the code of the authenticator app, or a recovery code."""

    code: str = Field("", max_length=64)


class SessionRenewal(BaseModel):
    """The refresh token of a session."""

    refresh_token: str = Field(min_length=1, max_length=2048)


class Ticket(BaseModel):
    """A ticket, and the seconds in which it must be used."""

    ticket: str
    expires_in: int


@router.post("/auth/login", response_model=LoginAnswer, responses=REFUSALS)
async def login(request: Request, credentials: Credentials, control: Control) -> dict[str, Any]:
    """Sign in with e-mail, password and, for a second factor, a code; five tries a minute per address and account."""
    pending = await check_password(request, credentials.email, credentials.password)
    await check_code(request, pending, credentials.code)
    user = {"id": pending.user_id, "email": pending.email, "name": pending.name}
    return {**sessions.begin(control.sessions.keyring, pending.user_id, pending.at), "user": user}


@router.post("/auth/token", response_model=SessionTokens, responses=REFUSALS)
async def login_by_form(
    request: Request,
    username: Annotated[str, Form(max_length=255)],
    password: Annotated[str, Form(max_length=1024)],
    control: Control,
    code: Annotated[str, Form(max_length=64)] = "",
) -> dict[str, Any]:
    """Sign in by the password flow of OAuth 2.0; ``username`` is the e-mail address."""
    pending = await check_password(request, username, password)
    await check_code(request, pending, code)
    return sessions.begin(control.sessions.keyring, pending.user_id, pending.at)


@router.post(
    "/auth/refresh",
    response_model=SessionTokens,
    responses={401: {"description": "The session has ended, or the password was changed"}},
)
async def refresh_session(body: SessionRenewal, control: Control) -> dict[str, Any]:
    """Exchange a session's refresh token for new tokens. It ends after 14 days without use, and after 90 days."""
    now = control.clock()
    return await control.database.read(lambda tx: sessions.renew(tx, control.sessions.keyring, body.refresh_token, now))


@router.get("/auth/me", response_model=CurrentUser)
@router.get("/users/me", response_model=CurrentUser, operation_id="get_me")
async def get_current_user(request: Request, person: AsPerson, control: Control) -> dict[str, Any]:
    """Show your own account, and in the headers your general rate limit; this request does not count."""
    limit = control.settings.rate_limit_requests
    add_quota_headers(request.scope, control.limits.peek(limit, "general", person.id))
    user = await control.database.read(lambda tx: user_store.get(tx, person.id))
    assert user is not None  # noqa: S101  the session has just found it
    teams = [
        {"id": team, "name": person.team_names.get(team, team), "role": role} for team, role in person.roles.items()
    ]
    factor = await control.database.read(lambda tx: second_factor_store.get(tx, person.id))
    return {
        **users.to_response(user),
        "roles": dict(person.roles),
        "teams": teams,
        "is_admin": person.is_admin,
        "second_factor": factor is not None,
        "recovery_codes_left": len(factor.recovery_hashes) if factor else 0,
    }


@router.post("/auth/logout", response_model=Accepted)
async def logout(request: Request, current: AsSession, control: Control) -> dict[str, Any]:
    """Revoke the token of this request."""
    person, claims = current
    if person.token_id:
        await control.database.write(lambda tx: tokens.sign_out(tx, person.token_id, control.clock()))
    else:
        await control.database.write(lambda tx: users.sign_out(tx, claims, control.clock()))
    control.sessions.forget(person.id)
    if browser.session_token(request) == await token_of(request):
        browser.set_cookie(request, browser.host_cookie(request), "", 0)
    return {"message": "Successfully logged out", "success": True}


@router.post("/auth/ticket")
async def create_ticket(request: Request, control: Control) -> Ticket:
    """Create a ticket that opens one chat stream or WebSocket as ``?ticket=``, so that no token is in a URL."""
    person = await reader(request)
    count_request(request, person.id)
    ticket = tickets.issue(control.sessions.keyring, person.id, await token_of(request), control.clock())
    return Ticket(ticket=ticket, expires_in=tickets.LIFETIME)


async def check_password(request: Request, email: str, password: str) -> Pending:
    """Do the first step of every sign-in with a password. Raises LoginFailed, RateLimited."""
    control = state_of(request)
    admit(request.scope, control.limits.hit(LOGIN, "login-address", peer_of(request)))
    admit(request.scope, control.limits.hit(LOGIN, "login-account", email.lower()))
    set_caller(request, None)
    began = control.clock()
    user = await users.authenticate(control.database, email, password, began)
    return Pending(user.id, user.email, user.name, began)


async def check_code(request: Request, pending: Pending, code: str) -> Method | None:
    """Do the second step, without which no session begins; return what proved the second factor, if there is one.

    Raises CodeRequired, CodeRefused, SecondFactorMissing, RateLimited, TokenExpired.
    """
    control = state_of(request)
    required = control.settings.second_factor == "required"
    set_caller(request, None)
    result = await control.database.write(
        lambda tx: second_factor.sign_in(tx, pending, code, control.clock(), required=required)
    )
    if isinstance(result, NannyError):
        raise result
    return result


async def sign_out_browser(request: Request) -> None:
    """Revoke the session of a request and delete its cookie."""
    await logout(request, await session(request), state_of(request))


def set_session_cookie(request: Request, user_id: str, began: datetime, session_id: str = "") -> None:
    """Add the cookie of a session to the response; it is valid for 14 days."""
    seconds = int(SESSION_IDLE.total_seconds())
    token = state_of(request).sessions.keyring.access_token(user_id, "user", began, session_id, seconds)
    browser.set_cookie(request, browser.host_cookie(request), token, seconds)
    request.state.next_session = token
