"""Set up and remove one's own second factor."""

from collections.abc import Callable
from dataclasses import replace
from datetime import datetime
from typing import Any, TypeVar

from fastapi import Request
from pydantic import BaseModel, Field

from nanny_ops.control.accounts import second_factor, sessions
from nanny_ops.control.accounts.api.user import Password, check_password
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.second_factor import Pending
from nanny_ops.control.db.database import Tx
from nanny_ops.control.http.caller import AsPerson, set_caller
from nanny_ops.control.http.limit import admit
from nanny_ops.control.http.router import Router
from nanny_ops.control.state import Control, State, state_of
from nanny_ops.control.support.limit import LOGIN
from nanny_ops.errors import CodeRefused, Forbidden, NannyError
from nanny_ops.protocol.agents.metrics import Accepted
from nanny_ops.protocol.user import RecoveryCodes, SecondFactorAdded, SecondFactorKey

T = TypeVar("T")
router = Router(prefix="/api/auth/second-factor", tags=["people"])
Responses = dict[int | str, dict[str, Any]]
TOO_OFTEN: Responses = {429: {"description": "Too many attempts"}}
TO_ADD: Responses = {
    401: {"description": "Wrong e-mail or password, or the setup has expired"},
    409: {"description": "The account has a second factor"},
}
TO_CHANGE: Responses = {
    403: {"description": "A wrong code, or a token in place of a session"},
    409: {"description": "The account has no second factor"},
    **TOO_OFTEN,
}


class SecondFactorCode(BaseModel):
    """A code of the authenticator app, or a recovery code."""

    code: str = Field(min_length=1, max_length=64, examples=["123456"])


class SecondFactorSetup(SecondFactorCode):
    """The ``setup_token`` that came with a key, and the code that the app shows for that key."""

    setup_token: str = Field(min_length=1, max_length=2048)


@router.post("/key", responses=TO_ADD | TOO_OFTEN)
async def create_second_factor_key(request: Request, credentials: Password, control: Control) -> SecondFactorKey:
    """Return a new key for an authenticator app; nothing changes until its code is sent, within 15 minutes.

    It takes the password and no token, so that an account that must have a second factor can set it up.
    """
    pending = await with_new_key(control, await check_password(request, credentials.email, credentials.password))
    return second_factor.to_response(pending, control.sessions.keyring, control.clock())


@router.post("", responses=TO_ADD)
async def add_second_factor(request: Request, body: SecondFactorSetup, control: Control) -> SecondFactorAdded:
    """Turn the second factor on. The account's sessions end; the answer has a new one, and the recovery codes."""
    now, keyring = control.clock(), control.sessions.keyring
    pending = Pending.read(keyring, body.setup_token, now)
    codes = await confirm(request, pending, body.code, now)
    return SecondFactorAdded(**sessions.begin(keyring, pending.user_id, now), recovery_codes=codes)


@router.post("/recovery-codes", responses=TO_CHANGE)
async def renew_recovery_codes(request: Request, body: SecondFactorCode, person: AsPerson) -> RecoveryCodes:
    """Replace your recovery codes; the former ones no longer work."""
    return RecoveryCodes(
        recovery_codes=await _with_code(request, person, second_factor.renew_recovery_codes, body.code)
    )


@router.post("/remove", response_model=Accepted, responses=TO_CHANGE)
async def remove_second_factor(request: Request, body: SecondFactorCode, person: AsPerson) -> dict[str, Any]:
    """Remove your second factor. Where one is required, you must then sign in again and set up another."""
    await _with_code(request, person, second_factor.remove, body.code)
    state_of(request).sessions.forget(person.id)
    return {"message": "The second factor is removed.", "success": True}


async def with_new_key(control: State, pending: Pending) -> Pending:
    """Return a sign-in with a key to set up. Raises Conflict."""
    await control.database.read(lambda tx: second_factor.require_none(tx, pending.user_id))
    return replace(pending, key=second_factor.new_key())


async def confirm(request: Request, pending: Pending, code: str, now: datetime) -> list[str]:
    """Store the key of a sign-in and return recovery codes. Raises TokenExpired, Conflict, ValidationFailed."""
    control = state_of(request)
    set_caller(request, None)
    codes = await control.database.write(lambda tx: second_factor.add(tx, pending, code, now))
    control.sessions.forget(pending.user_id)
    control.streams.close_owner(pending.user_id)
    return codes


async def _with_code(
    request: Request, person: Person, step: Callable[[Tx, str, str, datetime], T | NannyError], code: str
) -> T:
    if person.scopes is not None:
        raise Forbidden("A token cannot change a second factor; sign in with your password.")
    control = state_of(request)
    admit(request.scope, control.limits.hit(LOGIN, "login-code", person.id))
    result = await control.database.write(lambda tx: step(tx, person.id, code, control.clock()))
    if isinstance(result, CodeRefused):  # a client takes 401 for the end of its session, and would repeat the guess
        raise Forbidden(result.message, field="code")
    if isinstance(result, NannyError):
        raise result
    return result
