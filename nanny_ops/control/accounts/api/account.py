"""User accounts, for admins."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Annotated, Any, ClassVar

from fastapi import Body, Query, Request, Response

from nanny_ops.control.accounts import users
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import user_store
from nanny_ops.control.accounts.store.user_store import User as Row
from nanny_ops.control.admin import account
from nanny_ops.control.db.database import Tx
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.limit import admit
from nanny_ops.control.http.page import Listed, Paging
from nanny_ops.control.http.router import Router
from nanny_ops.control.state import Control, State
from nanny_ops.control.support.limit import LOGIN
from nanny_ops.errors import Forbidden, NotFound
from nanny_ops.protocol.user import LeftBehind, NewPassword, PasswordAnswer, User, UserChange, UserRequest

router = Router(prefix="/api/users", tags=["people"])
EXAMPLES: dict[str, Any] = {
    "an operator": {"value": {"email": "op@example.com", "role": "operator", "password": "a long pass phrase"}}
}
CHANGES: dict[str, Any] = {
    "another role": {"value": {"role": "viewer"}},
    "may not sign in": {"value": {"disabled": True}},
}
ALLOWED: dict[int | str, dict[str, Any]] = {403: {"description": "Needs the role admin; a token needs the scope admin"}}
MISSING: dict[int | str, dict[str, Any]] = {**ALLOWED, 404: {"description": "No such account or team"}}
PROTECTED_RESPONSES: dict[int | str, dict[str, Any]] = {
    **MISSING,
    409: {"description": "Your own account, or the only admin of the installation"},
}
CREATE_RESPONSES: dict[int | str, dict[str, Any]] = {
    **MISSING,
    409: {"description": "An account with this address exists"},
}

EndLeftBehind = Annotated[
    bool, Query(description="Also revoke the agent and enrolment tokens that it leaves behind, and pause its schedules")
]


@dataclass(frozen=True, kw_only=True)
class NewUser(UserRequest):
    """An account to create; unknown fields are refused."""

    __pydantic_config__: ClassVar[dict[str, str]] = {"extra": "forbid"}


@dataclass(frozen=True, kw_only=True)
class UserUpdate(UserChange):
    """Changes to an account; unknown fields are refused."""

    __pydantic_config__: ClassVar[dict[str, str]] = {"extra": "forbid"}


@dataclass(frozen=True, kw_only=True)
class PasswordUpdate(NewPassword):
    """A new password; unknown fields are refused."""

    __pydantic_config__: ClassVar[dict[str, str]] = {"extra": "forbid"}


@router.get("", responses=ALLOWED)
async def list_users(
    person: AsPerson,
    control: Control,
    paging: Paging,
    email: Annotated[str, Query(max_length=255, description="Only the account with this e-mail address")] = "",
) -> Listed[User]:
    """List accounts by e-mail address: admins of the installation see all, admins of a team those of their team."""
    teams = account.reach(person)

    def fetch(tx: Tx) -> tuple[list[User], int]:
        found, total = user_store.page(tx, teams, paging.limit, paging.offset, email)
        return [_shown(tx, person, user, control) for user in found], total

    return paging.of(*await control.database.read(fetch))


@router.post("", status_code=201, responses=CREATE_RESPONSES)
async def create_user(
    body: Annotated[NewUser, Body(openapi_examples=EXAMPLES)], person: AsPerson, control: Control, response: Response
) -> User:
    """Create an account; needs the role admin."""
    account.reach(person)
    hashed = await asyncio.to_thread(users.hash_password, body.password)
    created = await control.database.write(
        lambda tx: account.to_response(tx, account.add(tx, person, body, hashed, control.clock()))
    )
    response.headers["Location"] = f"/api/users/{created.id}"
    return created


@router.get("/{user_id}", responses=MISSING)
async def get_user(user_id: str, person: AsPerson, control: Control) -> User:
    """Show one account."""
    return await control.database.read(lambda tx: _shown(tx, person, account.visible(tx, person, user_id), control))


@router.patch("/{user_id}", responses=PROTECTED_RESPONSES)
async def update_user(
    user_id: str,
    body: Annotated[UserUpdate, Body(openapi_examples=CHANGES)],
    person: AsPerson,
    control: Control,
    *,
    end_left_behind: EndLeftBehind = False,
) -> User:
    """Change the role or name of an account, or disable or enable it; idempotent."""

    def step(tx: Tx) -> tuple[User, bool]:
        found, changed = account.change(tx, person, user_id, body, control.clock())
        return _shown(tx, person, found, control, ends=end_left_behind), changed

    found, changed = await control.database.write(step)
    if changed:
        rights_changed(control, found.id)
    forget_tokens(control, found.left_behind)
    return found


@router.put("/{user_id}/password", responses={**MISSING, 429: {"description": "Too many attempts"}})
async def set_user_password(
    request: Request, user_id: str, body: PasswordUpdate, person: AsPerson, control: Control
) -> PasswordAnswer:
    """Set the password of an account and end its sessions.

    To change your own, send the ``current`` one; no role is needed. Setting the same password changes nothing.
    """
    user = await control.database.read(lambda tx: _resolve_user_id(tx, person, user_id))
    if user.id == person.id:
        admit(request.scope, control.limits.hit(LOGIN, "login-account", user.email))
        if person.scopes is not None or not await asyncio.to_thread(
            users.is_password, user.password_hash, body.current
        ):
            raise Forbidden("The current password is wrong.")
    if await asyncio.to_thread(users.is_password, user.password_hash, body.password):
        return PasswordAnswer(changed=False)
    hashed = await asyncio.to_thread(users.hash_password, body.password)
    await control.database.write(lambda tx: account.set_password(tx, person, user.id, hashed, control.clock()))
    rights_changed(control, user.id)
    return PasswordAnswer(changed=True)


@router.delete("/{user_id}", responses=PROTECTED_RESPONSES)
async def delete_user(
    user_id: str, person: AsPerson, control: Control, *, end_left_behind: EndLeftBehind = False
) -> User:
    """Delete an account and its tokens for automation, and name what it leaves behind; the audit log stays."""

    def step(tx: Tx) -> User:
        shown = account.to_response(tx, account.visible(tx, person, user_id))
        account.remove(tx, person, user_id, control.clock())
        return account.with_left_behind(tx, person, shown, control.clock(), ends=end_left_behind)

    removed = await control.database.write(step)
    rights_changed(control, removed.id)
    forget_tokens(control, removed.left_behind)
    return removed


@router.post("/{user_id}/end-left-behind", responses=MISSING)
async def end_left_behind_of_user(user_id: str, person: AsPerson, control: Control) -> list[LeftBehind]:
    """Revoke the tokens of machines and pause the schedules that an account, also a deleted one, has left behind."""
    ended = await control.database.write(lambda tx: account.end_left_behind(tx, person, user_id, control.clock()))
    forget_tokens(control, ended)
    return ended


def _shown(tx: Tx, person: Person, user: Row, control: State, *, ends: bool = False) -> User:
    return account.with_left_behind(tx, person, account.to_response(tx, user), control.clock(), ends=ends)


def _resolve_user_id(tx: Tx, person: Person, user_id: str) -> Row:
    if user_id != person.id:
        return account.visible(tx, person, user_id)
    own = user_store.get(tx, person.id)
    if own is None:
        raise NotFound("This account was removed.")
    return own


def rights_changed(control: State, user_id: str) -> None:
    """Drop an account's cached rights and close its streams; clients that may still read them reconnect."""
    control.sessions.forget(user_id)
    control.streams.close_owner(user_id)


def forget_tokens(control: State, found: Sequence[LeftBehind]) -> None:
    """Drop the cached rights of agent tokens that were revoked, and close the streams of their agents."""
    for item in found:
        if item.ended and item.agent_id:
            control.sessions.forget(item.id)
            control.streams.close_subject(item.agent_id)
