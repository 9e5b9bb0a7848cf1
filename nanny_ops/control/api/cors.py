"""Cross-origin resource sharing (CORS), for the origins in ``authorized_javascript_origins`` only."""

from collections.abc import Collection

from starlette.datastructures import Headers
from starlette.responses import Response
from starlette.types import Scope

EXPOSED = (
    b"Link, Location, Retry-After, X-API-Version, X-RateLimit-Limit, X-RateLimit-Remaining, X-RateLimit-Reset, "
    b"X-Request-ID, X-Total-Count"
)
PREFLIGHT = {
    "Access-Control-Allow-Methods": "GET, POST, PUT, PATCH, DELETE",
    "Access-Control-Allow-Headers": "Authorization, Content-Type, Idempotency-Key, Last-Event-ID, Nanny-Team",
    "Access-Control-Max-Age": "600",
}


def allow(scope: Scope, origins: Collection[str]) -> Response | None:
    """Add the CORS headers to a request's response; return the whole response if it is a preflight request."""
    if not scope["path"].startswith(("/api/", "/health", "/openapi.json")):
        return None
    sent, headers = Headers(scope=scope), scope["state"].setdefault("headers", [])
    headers.append((b"vary", b"Origin"))
    if sent.get("origin") not in origins:
        return None
    headers += [(b"access-control-allow-origin", sent["origin"].encode()), (b"access-control-expose-headers", EXPOSED)]
    if scope["path"].startswith("/api/events/"):  # an EventSource reconnects with a cookie; all else sends a token
        headers.append((b"access-control-allow-credentials", b"true"))
    is_preflight = scope["method"] == "OPTIONS" and "access-control-request-method" in sent
    return Response(status_code=204, headers=PREFLIGHT) if is_preflight else None
