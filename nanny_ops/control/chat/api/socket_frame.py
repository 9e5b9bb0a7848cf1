"""What the control plane sends on a WebSocket: events of runs and errors as JSON frames, and close codes."""

import json
from collections.abc import Mapping
from enum import IntEnum
from typing import Any

from nanny_ops.control.chat.store.run_store import RunEvent
from nanny_ops.errors import Forbidden, NannyError, TokenExpired, TokenMissing, Unauthorized

SUPERVISOR = "Supervisor"
#: The ASGI extension of ``nanny-ops serve`` that writes frames without a task.
SEND_NOW = "nanny.send_at_once"
#: Types of frames by the type of their event; other events are not sent.
TYPES = {
    "run.started": "agent_started",
    "step.started": "sub_agent_update",
    "step.finished": "sub_agent_update",
    "reasoning": "agent_log",
    "tool.call": "tool_call",
    "tool.result": "tool_result",
    "message.delta": "stream_chunk",
    "message.final": "agent_message",
    "run.completed": "agent_completed",
    "run.failed": "agent_completed",
    "run.cancelled": "agent_stopped",
    "action.decided": "action_decided",
}
DISPLAYED = frozenset({"sub_agent_update", "agent_log", "tool_call", "tool_result", "error"})
SYSTEM = frozenset({"connection_established", "ping", "pong", "resumed"})
#: Fields of a payload that its event leaves out.
DEFAULTS: dict[str, dict[str, Any]] = {
    "run.started": {"status": "started"},
    "run.failed": {"status": "failed", "result": None},
    "run.cancelled": {"status": "stopped"},
}


class Close(IntEnum):
    """Close codes of the application; the server itself sends 1002, 1007 and 1009."""

    GOING_AWAY = 1001
    UNSUPPORTED_DATA = 1003
    POLICY_VIOLATION = 1008
    INTERNAL_ERROR = 1011
    AUTHENTICATION_FAILED = 4000
    TOKEN_EXPIRED = 4001
    INVALID_MESSAGE = 4002
    RATE_LIMITED = 4003


def encode(kind: str, at: float, **fields: Any) -> str:
    """Return a frame; ``at`` is in seconds since 1970."""
    flags = {"system": True} if kind in SYSTEM else {"displayed_to_user": True} if kind in DISPLAYED else {}
    return json.dumps({"type": kind, **fields, "timestamp": at, **flags}, separators=(",", ":"), default=str)


def of_event(event: RunEvent) -> list[str]:
    """Return the frames of an event. Only the last has its ``seq``, so a client that resumes there has seen all."""
    kind, at, data = TYPES.get(event.type), event.at.timestamp(), event.data
    if kind is None:
        return []
    context = {"run_id": event.run_id, "thread_id": event.thread_id, "agent_name": SUPERVISOR, "timestamp": at}
    payload = context | DEFAULTS.get(event.type, {}) | data
    if kind == "sub_agent_update":
        payload |= {"agent_name": data["sub_agent_name"], "current_step": data["step"]}
    frames = [encode(kind, at, seq=event.seq, payload=payload)]
    if event.type == "run.failed":
        frames.insert(0, _error(data["error"], at, **context, sub_agent_name=data.get("sub_agent_name") or SUPERVISOR))
    return frames


def of_error(error: NannyError, at: float) -> str:
    """Return the frame that refuses a client's message."""
    found = {"message": error.message, "code": error.operator_code, "details": dict(error.details)}
    return _error(found, at, sub_agent_name=SUPERVISOR)


def close_reason(error: NannyError) -> tuple[Close, str]:
    """Return close code and reason for a failed check of a connection's token."""
    if isinstance(error, TokenExpired):
        return Close.TOKEN_EXPIRED, f"{error.operator_code}: {error.message}"
    if isinstance(error, Unauthorized):
        name = "WS_CONNECTION_FAILED" if isinstance(error, TokenMissing) else "WS_AUTH_FAILED"
        return Close.AUTHENTICATION_FAILED, f"{name}: {error.message}"
    code = Close.POLICY_VIOLATION if isinstance(error, Forbidden) else Close.GOING_AWAY
    return code, f"{error.operator_code}: {error.message}"


def _error(error: Mapping[str, Any], at: float, **context: Any) -> str:
    payload = {"error": error["message"], "code": error["code"], "details": error.get("details", {}), **context}
    return encode("error", at, payload=payload)
