"""The OpenAPI document: what FastAPI generates, completed with the error responses."""

import json
import re
from typing import Any

from fastapi import FastAPI
from fastapi.openapi.utils import get_openapi
from fastapi.routing import APIRoute

from nanny_ops.control.http import generated_clients, named_guest, request_body
from nanny_ops.control.http.problem import FLAT

#: Paths that need no token.
SIGN_IN = frozenset(
    {
        "/api/auth",
        "/api/auth/login",
        "/api/auth/token",
        "/api/auth/refresh",
        "/api/auth/dev_login",
        "/api/auth/second-factor",
        "/api/auth/second-factor/key",
    }
)
PUBLIC = SIGN_IN | {
    "/health",
    "/health/ready",
    "/metrics",
    "/api/health",
    "/api/config",
    "/api/auth/config",
    "/api/join/script",
}
#: Paths where a token is optional.
OPTIONAL = frozenset({("get", "/api/realtime"), ("post", "/api/agent"), ("get", "/health/dependencies")})
INSTANT = "2026-01-31T02:00:00.000Z"
MEANINGS = {
    400: ("bad_request", "BAD_REQUEST", "The request cannot be understood, or a field is wrong"),
    401: (
        "unauthorized",
        "AUTH_FAILED",
        "The token is missing, malformed, expired or not issued by this control plane",
    ),
    403: ("forbidden", "AUTH_UNAUTHORIZED", "The token's holder may not do this, or was revoked"),
    404: ("not_found", "DB_RECORD_NOT_FOUND", "Not found, or owned by another team"),
    413: ("too_large", "PAYLOAD_TOO_LARGE", "The body is larger than allowed"),
    422: ("validation_error", "VALIDATION_ERROR", "A field has a wrong value; details name it"),
    429: ("rate_limited", "RATE_LIMIT_EXCEEDED", "Too often; see Retry-After"),
    503: ("unavailable", "SERVICE_UNAVAILABLE", "Starting, draining or without database; see Retry-After"),
}
Operation = dict[str, Any]


def install(app: FastAPI, defaults: generated_clients.Defaults) -> None:
    """Serve the completed document at ``/openapi.json``."""

    def openapi() -> dict[str, Any]:
        if app.openapi_schema is None:
            for route in app.routes:
                if isinstance(route, APIRoute) and (record := request_body.RECORDS.get(route.endpoint)):
                    route.openapi_extra = record.documented()
            document = get_openapi(title=app.title, version=app.version, summary=app.summary, routes=app.routes)
            app.openapi_schema = complete(document, defaults)
        return app.openapi_schema

    app.openapi = openapi  # type: ignore[method-assign]  # FastAPI's documented way


def complete(document: dict[str, Any], defaults: generated_clients.Defaults) -> dict[str, Any]:
    """Add security schemes and error responses to every operation, and give the schemas readable names."""
    document = _named(document)
    named_guest.document(document)
    parts = document.setdefault("components", {})
    parts["securitySchemes"] = {"bearer": {"type": "http", "scheme": "bearer", "bearerFormat": "JWT"}}
    parts.setdefault("schemas", {}).update({"FlatError": _flat_schema(), "NestedError": _nested_schema()})
    for path, operations in document["paths"].items():
        for method, order in operations.items():
            _secure(path, method, order)
            _refuse(path, order)
    used = set(re.findall(r'/schemas/([^"/]+)"', json.dumps(document)))
    for name in parts["schemas"].keys() - used:
        del parts["schemas"][name]  # FastAPI's own errors, and responses that a route describes itself
    generated_clients.prepare(document, defaults)
    return document


def _named(document: dict[str, Any]) -> dict[str, Any]:
    """Name the page schema of Agent AgentList instead of Listed_Agent_."""
    text = json.dumps(document)
    # Each pattern begins with fixed text, which a search finds many times faster.
    for found, name in (
        (r'Listed_(\w+?)(?:Row)?_"', r'\1List"'),
        (r'Envelope_(\w+?)_"', r'\1Envelope"'),
        ('Body_login_by_form"', 'LoginForm"'),
        ('-Input"', 'Input"'),
        ('-Output"', '"'),
    ):
        text = re.sub(found, name, text)
    named: dict[str, Any] = json.loads(text)
    return named


def _secure(path: str, method: str, order: Operation) -> None:
    if path in PUBLIC and path != "/api/auth":
        return
    bearer: list[dict[str, list[str]]] = [{"bearer": []}]
    order["security"] = [{}, *bearer] if (method, path) in OPTIONAL or path == "/api/auth" else bearer


def _refuse(path: str, order: Operation) -> None:
    responses = order["responses"]
    flat = FLAT.keys() <= responses.keys()
    for name in FLAT:  # each error is listed by its status
        responses.pop(name, None)
    if flat or path in PUBLIC - SIGN_IN:
        responses.pop("422", None)
    for status in sorted(_statuses(path, order, flat=flat)):
        responses.setdefault(str(status), {"description": MEANINGS[status][2]})
    for status, response in responses.items():
        if status >= "400" and int(status) in MEANINGS | {409: ()}:
            response["content"] = {
                "application/json": {
                    "schema": _reference(order, flat),
                    "examples": _examples(int(status), flat=flat),
                }
            }


def _statuses(path: str, order: Operation, *, flat: bool) -> set[int]:
    found = {503}
    if "security" in order:
        found |= {401, 403, 429}
    if "{" in path:
        found.add(404)
    if "requestBody" in order:
        found |= {400, 413, 429} | (set() if flat else {422})
    elif order.get("parameters"):
        found |= {400} if flat else {400, 422}  # 400 for text that no database stores
    return found


def _reference(order: Operation, flat: bool) -> dict[str, Any]:
    schema = {"$ref": f"#/components/schemas/{'Flat' if flat else 'Nested'}Error"}
    # An agent that calls an operator's route, or the reverse, gets errors in its own format.
    other = {"$ref": f"#/components/schemas/{'Nested' if flat else 'Flat'}Error"}
    return {"anyOf": [schema, other]} if order.get("security") else schema


def _examples(status: int, *, flat: bool) -> dict[str, Any]:
    if status not in MEANINGS:
        return {}
    name, code, text = MEANINGS[status]
    trace = {"timestamp": INSTANT, "trace_id": "4bf92f3577b34da6a3ce929d0e0e4736"}
    context = {"request_path": "/api/patches", "user_agent": "curl/8"}
    example = {
        "code": code,
        "message": text,
        "severity": "low",
        "user_message": text,
        "details": {},
        "context": context,
    }
    body = {"error": name, "error_description": text, **trace} if flat else {"error": {**example, **trace}}
    return {name: {"value": body}}


def _flat_schema() -> dict[str, Any]:
    text = {"type": "string"}
    properties = {
        "error": text,
        "error_description": text,
        "timestamp": text,
        "trace_id": text,
        "details": {"type": "object"},
    }
    return {"type": "object", "required": ["error", "error_description", "timestamp"], "properties": properties}


def _nested_schema() -> dict[str, Any]:
    text = {"type": "string"}
    inner = {
        "type": "object",
        "required": ["code", "message", "severity", "user_message", "timestamp", "trace_id", "details", "context"],
        "properties": {
            **dict.fromkeys(("code", "message", "user_message", "timestamp", "trace_id"), text),
            "severity": {"type": "string", "enum": ["low", "medium", "high", "critical"]},
            "details": {"type": "object"},
            "context": {"type": "object"},
            "actions": {"type": "array", "items": {"type": "object"}, "description": "The commands in the message"},
        },
    }
    return {"type": "object", "required": ["error"], "properties": {"error": inner}}
