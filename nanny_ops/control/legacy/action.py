"""``POST /api/agent`` with an ``action``: how NannyAgent enrolls, reports and is listed.

Each action does what a route of the API does, and fails with messages that these agents recognize.
"""

from collections.abc import Awaitable, Callable
from dataclasses import replace
from datetime import datetime
from typing import Any, TypeVar

from fastapi import Request, Response
from fastapi.responses import JSONResponse
from pydantic import ValidationError
from pydantic_core import from_json

from nanny_ops.control.agents import agent_service
from nanny_ops.control.agents import metrics as agent_metrics
from nanny_ops.control.agents.agent_service import health
from nanny_ops.control.agents.api.agent import revoke_agent
from nanny_ops.control.agents.api.enrollment import enroll_agent
from nanny_ops.control.agents.enrollment import REFRESH_DAYS
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.http.caller import host_agent, peer_of, person
from nanny_ops.control.http.problem import flat, from_validation
from nanny_ops.control.http.request_body import validator
from nanny_ops.control.legacy.metrics import LegacyMetrics, to_reading
from nanny_ops.control.state import Take, set_dialect, state_of
from nanny_ops.errors import (
    AccessDenied,
    AuthorizationPending,
    Conflict,
    ExpiredToken,
    Forbidden,
    InvalidGrant,
    NannyError,
    NotFound,
    SlowDown,
    TokenInvalid,
    Unavailable,
    UnknownAction,
    ValidationFailed,
)
from nanny_ops.protocol.agents.dialect import NANNYAGENT
from nanny_ops.protocol.agents.enrollment import (
    Authorize,
    DeviceAuthStart,
    Refresh,
    Register,
    RegisterWithToken,
    TokenAnswer,
)
from nanny_ops.protocol.text.clock import stamp_optional

T = TypeVar("T")
Json = dict[str, Any]
#: Text that a response to a poll must contain; otherwise these agents give up.
PENDING = "device not authorized yet"
#: Agents in one list; this dialect has no pages.
MAX_LISTED = 100
#: Error messages that these agents match on; they read the text, not the status.
ERROR_MESSAGES: dict[tuple[str, type[NannyError]], tuple[int, str]] = {
    ("register", AuthorizationPending): (400, PENDING),
    ("register", SlowDown): (400, PENDING),
    ("register", Unavailable): (503, PENDING),
    ("register", ExpiredToken): (400, "device code expired"),
    ("register", AccessDenied): (400, "device code denied"),
    ("register", InvalidGrant): (400, "invalid device code"),
    ("authorize", NotFound): (400, "invalid user code"),
    ("authorize", Conflict): (400, "invalid user code"),
    ("refresh", InvalidGrant): (401, "invalid refresh token"),
    ("renew-refresh-token", InvalidGrant): (401, "invalid refresh token"),
    ("revoke", NotFound): (404, "agent not found"),
    ("health", NotFound): (404, "agent not found"),
}


def read_action(raw: bytes) -> Json | None:
    """Return a body that has an ``action``, None for any other. Cheap if the body does not contain that string."""
    if b'"action"' not in raw:
        return None
    try:
        decoded = from_json(raw)
    except ValueError:
        return None
    return decoded if isinstance(decoded, dict) and "action" in decoded else None


async def answer_action(request: Request, body: Json, take: Take) -> Response:
    """Perform the ``action`` of a body on ``POST /api/agent``, and answer in this dialect."""
    action = body["action"]
    step = ACTIONS.get(action) if isinstance(action, str) else None
    try:
        if step is None:
            raise UnknownAction(f"There is no such action; known are {', '.join(ACTIONS)}.")
        # Go encodes an empty list as null; treat it as a missing field.
        return JSONResponse(await step(request, _without_nulls(body), take))
    except NannyError as error:
        status, message = ERROR_MESSAGES.get((str(action), type(error)), (error.status, error.code))
        response = flat(error, getattr(request.state, "request_id", ""), state_of(request).clock())
        return JSONResponse({**response, "error": message}, status, headers=error.headers)


async def _start(request: Request, body: Json, _take: Take) -> Json:
    started: Any = await _command(request, _read(DeviceAuthStart, body))
    return {
        "device_code": started.device_code,
        "user_code": started.user_code,
        "verification_uri": started.verification_uri_complete,
        "expires_in": started.expires_in,
    }


async def _authorize(request: Request, body: Json, _take: Take) -> Json:
    await _command(request, _read(Authorize, body))
    return {"success": True, "message": "device authorized"}


async def _register(request: Request, body: Json, _take: Take) -> Json:
    claim = _read(Register, body)
    if not claim.platform and isinstance(body.get("os_info"), str):
        claim = replace(claim, platform=body["os_info"][:255])
    tokens: Any = await _command(request, claim)
    await set_dialect(state_of(request), tokens.agent_id, NANNYAGENT)
    return _granted(tokens)


def _granted(tokens: TokenAnswer) -> Json:
    return {
        "access_token": tokens.access_token,
        "refresh_token": tokens.refresh_token,
        "expires_in": tokens.expires_in,
        "agent_id": tokens.agent_id,
    }


async def _refresh(request: Request, body: Json, _take: Take) -> Json:
    """Exchange the refresh token for an access token without rotating it: these agents keep theirs if none is sent.

    The next refresh token already exists; the current one stays valid until that is used.
    """
    tokens: Any = await _command(request, _read(Refresh, {**body, "action": "refresh"}))
    return {**_granted(tokens), "refresh_token": "", "refresh_token_expires_in": REFRESH_DAYS * 86_400}


async def _renew(request: Request, body: Json, _take: Take) -> Json:
    tokens: Any = await _command(request, _read(Refresh, {**body, "action": "refresh"}))
    refresh = {"token_type": tokens.token_type, "refresh_token_expires_in": REFRESH_DAYS * 86_400}
    return {**_granted(tokens), **refresh}


async def _register_with_token(request: Request, body: Json, _take: Take) -> Json:
    """Enrol by a token. An agent's own token, which these agents keep using, identifies its agent."""
    try:
        return {"agent_id": (await host_agent(request)).id}
    except TokenInvalid:  # not an agent's token: an enrollment token, or an unknown one
        tokens: Any = await _command(request, _read(RegisterWithToken, body))
    await set_dialect(state_of(request), tokens.agent_id, NANNYAGENT)
    return _granted(tokens)


async def _ingest(request: Request, body: Json, take: Take) -> Json:
    control, person = state_of(request), await host_agent(request)
    if request.headers.get("x-agent-id", person.id) != person.id:
        raise Forbidden("X-Agent-ID names another agent than the token does.")
    reading, kept = to_reading(person, _read(LegacyMetrics, body), control.clock())
    await take(person, reading, kept)
    if person.dialect != NANNYAGENT:
        await set_dialect(control, person.id, NANNYAGENT)
    return {"success": True, "message": "metrics recorded"}


async def _list(request: Request, _body: Json, _take: Take) -> Json:
    control, caller = state_of(request), await person(request)
    found, _ = await control.database.read(lambda tx: agent_store.page(tx, caller.teams, MAX_LISTED, 0))
    return {"agents": [to_legacy(agent, control.clock()) for agent in found]}


async def _revoke(request: Request, body: Json, _take: Take) -> Json:
    await revoke_agent(_agent_id(body), await person(request), state_of(request))
    return {"success": True, "message": "agent revoked"}


async def _health(request: Request, body: Json, _take: Take) -> Json:
    control, caller = state_of(request), await person(request)
    agent = await control.database.read(lambda tx: agent_service.seen_by(tx, caller, _agent_id(body)))
    newest, _ = await control.database.read(lambda tx: agent_metrics.page(tx, agent, (None, None), 1, 0))
    latest = from_json(newest[0].body) if newest else None
    return {"agent_id": agent.id, **to_status(agent, control.clock()), "latest_metrics": latest}


ACTIONS: dict[str, Callable[[Request, Json, Take], Awaitable[Json]]] = {
    "device-auth-start": _start,
    "authorize": _authorize,
    "register": _register,
    "refresh": _refresh,
    "renew-refresh-token": _renew,
    "register-with-token": _register_with_token,
    "ingest-metrics": _ingest,
    "list": _list,
    "revoke": _revoke,
    "health": _health,
}


async def _command(request: Request, body: Any) -> Any:
    return await enroll_agent(body, request, state_of(request), peer_of(request))


def _agent_id(body: Json) -> str:
    found = body.get("agent_id")
    if not isinstance(found, str) or not found:
        raise ValidationFailed("agent_id: is missing.", field="agent_id")
    return found


def _without_nulls(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _without_nulls(item) for key, item in value.items() if item is not None}
    return [_without_nulls(item) for item in value] if isinstance(value, list) else value


def to_legacy(agent: Agent, now: datetime) -> dict[str, Any]:
    """Return an agent as the action ``list`` shows it; fields that are not stored are empty."""
    return {
        "id": agent.id,
        "hostname": agent.hostname,
        "os_type": agent.os_type,
        "os_info": agent.platform,
        "os_version": "",
        "version": agent.version,
        **to_status(agent, now),
        "created": stamp_optional(agent.created_at),
        "kernel_version": agent.kernel_version,
        "arch": "",
    }


def to_status(agent: Agent, now: datetime) -> dict[str, Any]:
    """Return the status, health and last report of an agent."""
    assessed = "offline" if agent.status == "revoked" else health(agent.last_seen, now)
    words = {"healthy": "healthy", "stale": "stale"}
    return {
        "status": agent.status,
        "health": words.get(assessed, "inactive"),
        "last_seen": stamp_optional(agent.last_seen) or "",
    }


def _read(kind: type[T], body: Json) -> T:
    """Validate the body against a record. Raises BadRequest that names the field."""
    try:
        return validator(kind, finite=True).validate_python(body)
    except ValidationError as error:
        raise from_validation(
            list(error.errors(include_url=False, include_input=False, include_context=False))
        ) from None
