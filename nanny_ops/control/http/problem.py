"""Error responses: flat for agents, nested for operators, both from one exception class."""

import dataclasses
import json
import re
import uuid
from collections.abc import Iterable, Sequence
from datetime import datetime
from types import NoneType
from typing import Any, get_args

import structlog
from fastapi import APIRouter, FastAPI, Request
from fastapi.exceptions import RequestValidationError
from fastapi.responses import JSONResponse
from fastapi.routing import APIRoute
from pydantic import ValidationError
from starlette.exceptions import HTTPException
from starlette.types import Scope

from nanny_ops import __version__
from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.db.database import is_query_error
from nanny_ops.control.http.address import API_VERSION, OPERATOR_PATHS
from nanny_ops.errors import (
    BadRequest,
    BodyLate,
    DatabaseUnreachable,
    Internal,
    MethodNotAllowed,
    NannyError,
    NotFound,
    QueryFailed,
    TooLarge,
    Unavailable,
    UnknownAction,
    ValidationFailed,
)
from nanny_ops.protocol.text.choice import refusal
from nanny_ops.protocol.text.clock import now, stamp

log = structlog.get_logger()

#: Declares, as ``responses`` of a router or route, that its errors are flat, as agents read them. Others are nested.
FLAT: dict[int | str, dict[str, Any]] = {"default": {"description": "A flat error, as agents read it"}}

#: The advice for fields that a request may have where they do not exist.
INSTEAD = {
    "careful": "Leave it out: each patch gets the safeguards by default. To install and reboot if required, send "
    '"careful": true at the top level of POST /api/rollouts or POST /api/schedules.',
    "halt_on": "Leave out halt_on: a degraded target always counts as failed, and a ring's max_failures allows that.",
}
UNKNOWN_FIELD = frozenset({"unexpected_keyword_argument", "extra_forbidden"})
#: Errors of a body that does not say which of several records it is.
UNION_TAGS = {"union_tag_invalid", "union_tag_not_found"}
TOO_DEEP = "The JSON of the body is nested too deeply; send at most 200 levels of lists and objects."
NOT_JSON = "body: must be a JSON object, sent with the header 'Content-Type: application/json'."
#: Outside the chat and operator APIs, released clients know these errors by their general codes.
GENERAL_CODES = {
    DatabaseUnreachable.operator_code: Unavailable.operator_code,
    QueryFailed.operator_code: Internal.operator_code,
}


class _ErrorResponse(JSONResponse):
    def render(self, content: Any) -> bytes:
        # A message may quote input with a lone surrogate, which UTF-8 cannot encode.
        return json.dumps(content, ensure_ascii=False, separators=(",", ":")).encode(errors="replace")


def install(app: FastAPI, routers: Iterable[APIRouter]) -> None:
    """Render every error of this app, in the form that the routers declare."""
    app.state.flat_errors = flat_addresses(routers)
    app.add_exception_handler(NannyError, _named)
    app.add_exception_handler(RequestValidationError, _invalid)
    app.add_exception_handler(HTTPException, _framework)
    app.add_exception_handler(Exception, _unexpected)


def render(request: Request, error: NannyError) -> JSONResponse:
    """Return the response for a named error."""
    is_flat = reads_flat(request)
    trace = getattr(request.state, "request_id", "") or uuid.uuid4().hex
    status = error.status if is_flat else getattr(error, "operator_status", error.status)
    if error.operator_code == ValidationFailed.operator_code:
        status = getattr(request.state, "invalid_status", status)
    body = flat(error, trace, now()) if is_flat else _nested(error, trace, now(), request)
    return _ErrorResponse(body, status_code=status, headers=error.headers)


def reads_flat(request: Request) -> bool:
    """Return whether the caller reads flat errors: an agent, or any caller of a route that declares them."""
    return isinstance(getattr(request.state, "principal", None), HostAgent) or is_flat(request.scope)


def is_flat(scope: Scope) -> bool:
    """Return whether the route of a request declares flat errors; if none has matched, the routes of its path."""
    route = scope.get("route")
    if isinstance(route, APIRoute) and scope["method"] in (route.methods or ()):  # a 405 also has a route
        return _declares_flat(route)
    return "app" in scope and scope["app"].state.flat_errors.fullmatch(scope["path"]) is not None


def flat_addresses(routers: Iterable[APIRouter]) -> re.Pattern[str]:
    """Return a matcher for the paths of routes that declare flat errors."""
    routes = [route for router in routers for route in router.routes if isinstance(route, APIRoute)]
    declared = {route.path for route in routes if _declares_flat(route)}
    pattern = "|".join(re.sub(r"\\{\w+\\}", "[^/]+", re.escape(path)) for path in sorted(declared))
    # A fixed path wins over a parameter: /api/agent/message is not /api/agent/{agent_id}.
    fixed = {route.path for route in routes if not route.param_convertors} - declared
    exceptions = "".join(f"(?!{re.escape(path)}$)" for path in sorted(fixed) if re.fullmatch(pattern, path))
    return re.compile(f"{exceptions}(?:{pattern})")


def _declares_flat(route: APIRoute) -> bool:
    return FLAT.keys() <= route.responses.keys()


def flat(error: NannyError, trace: str, at: datetime) -> dict[str, Any]:
    """Return the body of an error as agents read it."""
    body: dict[str, Any] = {
        "error": error.code,
        "error_description": error.message,
        "timestamp": stamp(at),
        "trace_id": trace,
    }
    if error.details:
        body["details"] = _plain(error.details)
    return body


def _nested(error: NannyError, trace: str, at: datetime, request: Request) -> dict[str, Any]:
    code, path = error.operator_code, request.scope["path"]
    return {
        "error": {
            "code": code if OPERATOR_PATHS.match(path) else GENERAL_CODES.get(code, code),
            "message": error.message,
            "severity": error.severity,
            "user_message": error.message,
            "timestamp": stamp(at),
            "trace_id": trace,
            "details": _plain(error.details),
            **({"actions": list(map(dataclasses.asdict, error.actions))} if error.actions else {}),
            "context": {
                "request_path": getattr(request.state, "sent_path", path),
                "user_agent": request.headers.get("user-agent", ""),
            },
        }
    }


def _plain(details: Any) -> dict[str, Any]:
    return {
        key: value if isinstance(value, str | int | float | list | dict) else str(value)
        for key, value in details.items()
    }


async def _named(request: Request, error: Exception) -> JSONResponse:
    assert isinstance(error, NannyError)  # noqa: S101  the handler is registered for it
    return render(request, error)


async def _invalid(request: Request, error: Exception) -> JSONResponse:
    assert isinstance(error, RequestValidationError)  # noqa: S101  the handler is registered for it
    if error.body and isinstance(error.body, bytes):  # FastAPI parses only what is declared as JSON
        return render(request, ValidationFailed(NOT_JSON, field="body"))
    errors = _without_kind(list(error.errors()), error.body)
    return render(request, from_validation(errors, _body_fields(request)))


def _body_fields(request: Request) -> list[str]:
    """Return the names of the fields in the body of a request; none if its route takes several kinds of bodies."""
    body = getattr(request.scope.get("route"), "body_field", None)
    annotation = body.field_info.annotation if body else None
    records = [one for one in get_args(annotation) or [annotation] if one is not NoneType]  # a body may be optional
    if len(records) != 1:
        return []
    record = records[0]
    if dataclasses.is_dataclass(record):
        return [field.name for field in dataclasses.fields(record)]
    return list(getattr(record, "model_fields", ()))


def from_error(error: ValidationError) -> BadRequest:
    """Turn pydantic's error into the API's, without its links and context objects."""
    return from_validation(list(error.errors(include_url=False, include_context=False)))


def invalid_json(reason: str) -> BadRequest:
    """Return the refusal of a body that pydantic's parser has rejected; its errors differ only in their text."""
    if "recursion limit" in reason:
        return BadRequest(TOO_DEEP)
    return BadRequest("The body is not valid JSON.")


def from_validation(errors: list[Any], body_fields: Sequence[str] = ()) -> BadRequest:
    """Turn pydantic's list into one sentence that names the first field, with all of them in the details."""
    first = errors[0]
    if first["type"] == "json_invalid":
        return invalid_json(first["msg"])
    if first["type"] in UNION_TAGS and "'action'" in first["msg"]:
        return UnknownAction(f"action: {_problem(first)}")
    fields = [{"field": _field(item), "problem": _problem(item)} for item in errors[:20]]
    message = f"{fields[0]['field']}: {fields[0]['problem']}"
    unknown = (item["loc"][-1] for item in errors if item["type"] in UNKNOWN_FIELD)
    if advice := next((INSTEAD[name] for name in unknown if name in INSTEAD), ""):
        message = f"{message.removesuffix('.')}. {advice}"
    elif first["type"] in UNKNOWN_FIELD:
        message += f" Check the spelling, or upgrade the control plane if the client is newer than {__version__}."
        if body_fields and tuple(first["loc"][:-1]) == ("body",):
            message += f" The fields are: {', '.join(body_fields)}."
    elif first["type"] == "missing" and (hints := _hints_for_missing(errors, body_fields)):
        message = " ".join([f"{message.removesuffix('.')}.", *hints])
    return ValidationFailed(message, field=fields[0]["field"], fields=fields)


def _hints_for_missing(errors: list[Any], body_fields: Sequence[str]) -> list[str]:
    """Return the likely reasons for which the first error's field is missing: a typo, or no ``careful``."""
    hints = [f"The field {_field(item)} is unknown." for item in errors if item["type"] in UNKNOWN_FIELD][:1]
    if "careful" in body_fields and _field(errors[0]) in ("policy", "policy.mode"):
        hints.append('Send "careful": true to install with a snapshot and a health check, or a policy with its mode.')
    return hints


def check_choice(field: str, value: str, choices: Iterable[str]) -> None:
    """Raise ValidationFailed if a value is given and is not a valid choice, for fields documented as any string."""
    known = list(choices)
    if value and value not in known:
        raise ValidationFailed(f"{field}: {refusal(value, known)}", field=field)


def _without_kind(errors: list[Any], body: Any) -> list[Any]:
    """Return the errors with the fields as they were sent: pydantic puts the ``kind`` of the body before them."""
    kind = body.get("kind") if isinstance(body, dict) else None
    return [
        {**item, "loc": ("body", *item["loc"][2:])} if kind and item["loc"][:2] == ("body", kind) else item
        for item in errors
    ]


def _problem(item: Any) -> str:
    """Return pydantic's sentence, or a plainer one for an unknown field, and for a value that is not a choice."""
    if item["type"] in UNKNOWN_FIELD:
        return "is not a field of this request."
    if item["type"] == "union_tag_not_found":
        return "Field required"
    if item["type"] == "union_tag_invalid":
        return refusal(item["ctx"]["tag"], re.findall(r"'([^']*)'", item["ctx"]["expected_tags"]))
    if item["type"] not in {"enum", "literal_error"} or not isinstance(item.get("input"), str):
        return str(item["msg"])
    return refusal(item["input"], re.findall(r"'([^']*)'", item["msg"]))


def _field(item: Any) -> str:
    return "kind" if item["type"] in UNION_TAGS else _path(item["loc"])


def _path(location: tuple[int | str, ...]) -> str:
    is_source = bool(location) and location[0] in {"body", "query", "path", "header"}
    return ".".join(map(str, location[is_source:])) or "body"


async def _framework(request: Request, error: Exception) -> JSONResponse:
    assert isinstance(error, HTTPException)  # noqa: S101  the handler is registered for it
    named: dict[int, NannyError] = {
        404: NotFound(f"There is nothing at {request.url.path}."),
        405: MethodNotAllowed(),
        408: BodyLate(),
        413: TooLarge(),
    }
    if isinstance(error.__cause__, RecursionError):  # FastAPI's parser of bodies
        return render(request, BadRequest(TOO_DEEP))
    found = named.get(error.status_code) or (BadRequest(str(error.detail)) if error.status_code < 500 else Internal())
    response = render(request, found)
    for name, value in (error.headers or {}).items():
        response.headers[name] = value
    return response


async def _unexpected(request: Request, error: Exception) -> JSONResponse:
    # The one broad handler of this process: the trace goes to the log, never to the caller.
    log.error("unexpected error", path=request.url.path, exc_info=error)
    response = render(request, QueryFailed() if is_query_error(error) else Internal())
    # This response does not pass the middleware that adds these headers to all others.
    response.headers.update({"X-API-Version": API_VERSION, "X-Request-ID": getattr(request.state, "request_id", "")})
    response.raw_headers += getattr(request.state, "headers", [])
    return response
