"""Sign in, refresh a session, sign out."""

from datetime import datetime
from typing import Annotated, Any

from fastapi import Form, Request
from pydantic import BaseModel, Field

from nanny_ops.control.accounts import sessions, tickets, tokens, users
from nanny_ops.control.accounts.keyring import SESSION_IDLE
from nanny_ops.control.accounts.store import user_store
from nanny_ops.control.http import browser
from nanny_ops.control.http.access import count_request
from nanny_ops.control.http.limit import add_quota_headers, admit
from nanny_ops.control.http.router import Router
from nanny_ops.control.http.state import (
    AsPerson,
    AsSession,
    Control,
    Peer,
    peer_of,
    reader,
    session,
    set_caller,
    state_of,
    token_of,
)
from nanny_ops.control.support.limit import LOGIN
from nanny_ops.protocol.metrics import Accepted
from nanny_ops.protocol.user import CurrentUser, LoginAnswer, SessionTokens

router = Router(prefix="/api", tags=["people"])


class Credentials(BaseModel):
    """The credentials of a user."""

    email: str = Field(min_length=3, max_length=255, examples=["admin@example.com"])
    password: str = Field(min_length=1, max_length=1024, examples=["a long pass phrase"])


class SessionRenewal(BaseModel):
    """The refresh token of a session."""

    refresh_token: str = Field(min_length=1, max_length=2048)


class Ticket(BaseModel):
    """A ticket, and the seconds in which it must be used."""

    ticket: str
    expires_in: int


@router.post(
    "/auth/login",
    response_model=LoginAnswer,
    responses={401: {"description": "Wrong e-mail or password"}, 429: {"description": "Too many attempts"}},
)
async def login(request: Request, credentials: Credentials, control: Control, peer: Peer) -> dict[str, Any]:
    """Sign in with e-mail and password; five attempts a minute per address and per account."""
    began = control.clock()
    user = await _authenticate(request, control, peer, credentials.email, credentials.password)
    return {**_session(control, user, began), "user": {"id": user.id, "email": user.email, "name": user.name}}


@router.post(
    "/auth/token",
    response_model=SessionTokens,
    responses={401: {"description": "Wrong e-mail or password"}, 429: {"description": "Too many attempts"}},
)
async def login_by_form(
    request: Request,
    username: Annotated[str, Form(max_length=255)],
    password: Annotated[str, Form(max_length=1024)],
    control: Control,
    peer: Peer,
) -> dict[str, Any]:
    """Sign in by the password flow of OAuth 2.0; ``username`` is the e-mail address."""
    began = control.clock()
    user = await _authenticate(request, control, peer, username, password)
    return _session(control, user, began)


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
    return {**users.to_response(user), "roles": dict(person.roles), "teams": teams, "is_admin": person.is_admin}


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


async def sign_in_browser(request: Request, email: str, password: str) -> None:
    """Check a password and add the session cookie to the response. Raises LoginFailed, RateLimited, Forbidden."""
    browser.check_origin(request)
    control = state_of(request)
    began = control.clock()
    user = await _authenticate(request, control, peer_of(request), email.strip(), password)
    set_session_cookie(request, user.id, began)


async def sign_out_browser(request: Request) -> None:
    """Revoke the session of a request and delete its cookie."""
    await logout(request, await session(request), state_of(request))


def set_session_cookie(request: Request, user_id: str, began: datetime, session_id: str = "") -> None:
    """Add the cookie of a session to the response; it is valid for 14 days."""
    seconds = int(SESSION_IDLE.total_seconds())
    token = state_of(request).sessions.keyring.access_token(user_id, "user", began, session_id, seconds)
    browser.set_cookie(request, browser.host_cookie(request), token, seconds)


def _session(control: Control, user: user_store.User, began: datetime) -> dict[str, Any]:
    """Return tokens issued at the start of the sign-in, so that a password change during the check ends the session."""
    return sessions.begin(control.sessions.keyring, user.id, began)


async def _authenticate(request: Request, control: Control, peer: str, email: str, password: str) -> user_store.User:
    admit(request.scope, control.limits.hit(LOGIN, "login-address", peer))
    admit(request.scope, control.limits.hit(LOGIN, "login-account", email.lower()))
    set_caller(request, None)
    return await users.authenticate(control.database, email, password, control.clock())
