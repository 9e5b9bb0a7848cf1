"""The device flow of enrollment."""

from typing import Annotated, Any

from fastapi import Body, Query, Request

from nanny_ops.control.agents import enrollment
from nanny_ops.control.http.caller import AsAgent, AsPerson, AsSession, Peer, bearer, person, set_caller
from nanny_ops.control.http.limit import admit
from nanny_ops.control.http.problem import FLAT
from nanny_ops.control.http.router import Router
from nanny_ops.control.state import Control
from nanny_ops.control.support.limit import DEVICE_DECIDE, DEVICE_START
from nanny_ops.protocol.agents.enrollment import (
    AgentIdentity,
    Authorize,
    Deny,
    DeviceAuthStart,
    DeviceAuthStarted,
    DeviceRequest,
    Refresh,
    Register,
    RegisterWithToken,
    TokenAnswer,
)
from nanny_ops.protocol.agents.metrics import Accepted

router = Router(tags=["enrolment"])

Command = DeviceAuthStart | Authorize | Deny | Register | RegisterWithToken | Refresh
EXAMPLES: dict[str, Any] = {
    "start": {"value": {"action": "device-auth-start", "hostname": "pve1"}},
    "authorize": {"value": {"action": "authorize", "user_code": "ABCD2345"}},
    "register": {"value": {"action": "register", "device_code": "550e8400-e29b-41d4-a716-446655440000"}},
    "register with a token": {"value": {"action": "register-with-token", "hostname": "pve1", "attempt": "3f6a"}},
    "refresh": {"value": {"action": "refresh", "refresh_token": "nrt_..."}},
}
REFUSALS: dict[int | str, dict[str, Any]] = {
    400: {
        "description": "authorization_pending, slow_down, expired_token, access_denied, invalid_grant or a bad field"
    },
    401: {"description": "authorize and deny need a user's token, register-with-token an enrolment token"},
    403: {"description": "The role does not allow it, the agent was revoked, or the enrolment token is used up"},
    404: {"description": "No agent is waiting with this user code"},
    409: {"description": "The user code was already allowed or denied"},
    429: {"description": "Too many attempts"},
}


@router.post("/api/auth", responses={**FLAT, **REFUSALS})
async def enroll_agent(
    body: Annotated[Command, Body(discriminator="action", openapi_examples=EXAMPLES)],
    request: Request,
    control: Control,
    peer: Peer,
) -> DeviceAuthStarted | TokenAnswer | Accepted:
    """Do one step of the device flow, enrol by a token, or refresh tokens."""
    set_caller(request, None)
    match body:
        case DeviceAuthStart():
            admit(request.scope, control.limits.hit(DEVICE_START, "device-start", peer))
            return await control.database.write(
                lambda tx: enrollment.start(tx, body, peer, control.public_url, control.clock())
            )
        case Authorize() | Deny():
            return await _decide(body, request, control)
        case Register():
            return await _settle(
                control, lambda tx: enrollment.register(tx, body, peer, control.sessions.keyring, control.clock())
            )
        case RegisterWithToken():
            secret = bearer(request.headers.get("authorization"))
            return await control.database.write(
                lambda tx: enrollment.register_with_token(
                    tx, body, secret, peer, control.sessions.keyring, control.clock()
                )
            )
        case Refresh():
            return await _settle(
                control, lambda tx: enrollment.refresh(tx, body, control.sessions.keyring, control.clock())
            )


@router.get("/api/agent-identity", responses=FLAT)
async def get_agent_identity(agent: AsAgent, session: AsSession, control: Control) -> AgentIdentity:
    """Show the identity that the agent's token belongs to; agents with a static token learn their id here."""
    return await control.database.read(lambda tx: enrollment.identity(tx, agent, session[1].expires))


@router.get(
    "/api/auth/device",
    response_model=DeviceRequest,
    responses={404: {"description": "No agent waits with this user code"}},
)
async def get_device_request(
    request: Request, user_code: Annotated[str, Query(max_length=32)], person: AsPerson, control: Control
) -> dict[str, Any]:
    """Show the request behind a user code; what the machine reports about itself is marked as claimed."""
    admit(request.scope, control.limits.hit(DEVICE_DECIDE, "device-decide", person.id))
    return await control.database.read(lambda tx: enrollment.describe(tx, person, user_code, control.clock()))


async def _decide(body: Authorize | Deny, request: Request, control: Control) -> Accepted:
    caller = await person(request)
    admit(request.scope, control.limits.hit(DEVICE_DECIDE, "device-decide", caller.id))
    allow, team = isinstance(body, Authorize), getattr(body, "team_id", "")
    await control.database.write(
        lambda tx: enrollment.decide(tx, caller, body.user_code, allow=allow, now=control.clock(), team=team)
    )
    return Accepted(message="Authorized" if allow else "Denied")


async def _settle(control: Control, step: Any) -> TokenAnswer:
    outcome: enrollment.Outcome = await control.database.write(step)
    if outcome.refusal is not None:
        raise outcome.refusal
    assert outcome.answer is not None  # noqa: S101  an outcome has one of the two
    return outcome.answer
