"""While starting or draining every address but health says 503, with the seconds to wait."""

import asyncio
import shutil
from pathlib import Path

import httpx
import pytest

from nanny_ops.control.app import create_app, prepare
from nanny_ops.control.middleware import add_cors_headers
from nanny_ops.control.settings import Settings


@pytest.mark.rows("G0-HL-01")
@pytest.mark.parametrize("phase", ["starting", "draining"])
async def test_requests_get_503_while_starting_or_draining(tmp_path: Path, phase: str) -> None:
    app = create_app(Settings(data_dir=tmp_path))
    app.state.control.phase = phase
    async with httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://test") as client:
        health = await client.get("/health")
        refused = await client.get("/api/auth/me")
    for answer in (health, refused):
        assert answer.status_code == 503
        assert answer.headers["retry-after"] == "5"
    assert health.json()["status"] == phase
    assert refused.json()["error"]["code"] == "SERVICE_UNAVAILABLE"
    app.state.control.database.close()


async def test_a_hot_endpoint_is_called_directly_and_its_refusals_are_rendered(tmp_path: Path) -> None:
    app = create_app(Settings(data_dir=tmp_path))
    app.state.control.phase = "ready"
    async with httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://test") as client:
        refused = await client.post("/api/agent", json={})
        other_method = await client.get("/api/agent")
        counted = await client.get("/metrics")
    assert (refused.status_code, refused.json()["error"]) == (401, "unauthorized")
    assert refused.headers["x-request-id"] == refused.json()["trace_id"]
    assert refused.headers["x-api-version"]
    assert other_method.status_code == 405
    assert 'nanny_http_requests_total{method="POST",status="401"} 1.0' in counted.text
    app.state.control.database.close()


@pytest.mark.parametrize(
    ("path", "status"),
    [
        ("/health", 200),
        ("/health/ready", 200),
        ("/metrics", 200),
        ("/device", 200),
        ("/console/static/any/console.js", 200),
        ("/openapi.json", 200),
        ("/api/agents", 401),
        ("/nothing", 404),
        ("/api/auth/token", 405),  # has no GET
        ("/api/realtime", 405),  # a stream of agents
        ("/api/patches/x/script", 405),  # fetching it begins an agent's order
    ],
)
async def test_head_answers_as_get_does_without_a_body(
    tmp_path: Path, empty_store: Path, path: str, status: int
) -> None:
    shutil.copy(empty_store, tmp_path)
    app = create_app(Settings(data_dir=tmp_path))
    await asyncio.to_thread(prepare, app.state.control.database)
    app.state.control.phase = "ready"
    app.openapi_schema = {"openapi": "3.1.0"}  # the real document takes seconds; test_start_page.py fetches it
    async with httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://test") as client:
        head = await client.head(path)
        got = await client.get(path) if status < 405 else head
        counted = await client.get("/metrics")
    app.state.control.database.close()
    assert (head.status_code, head.content) == (status, b"")
    assert head.headers.get("content-type") == got.headers.get("content-type")
    assert f'nanny_http_requests_total{{method="HEAD",status="{status}"}} 1.0' in counted.text


@pytest.mark.parametrize(
    ("method", "path"),
    [("POST", "/api/auth"), ("POST", "/api/auth/login"), ("GET", "/api/agents"), ("POST", "/api/agent")],
)
async def test_answers_of_the_api_are_not_stored(tmp_path: Path, method: str, path: str) -> None:
    app = create_app(Settings(data_dir=tmp_path))
    app.state.control.phase = "ready"
    async with httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://test") as client:
        answer = await client.request(method, path, json={})
    app.state.control.database.close()
    assert answer.headers.get_list("cache-control") == ["no-store"]


@pytest.mark.parametrize(("path", "allowed"), [("/api/events/one", True), ("/api/tokens", False)])
def test_another_origin_uses_cookies_only_for_chat_streams(path: str, allowed: bool) -> None:
    scope = {"path": path, "method": "GET", "headers": [(b"origin", b"https://example.com")], "state": {}}
    assert add_cors_headers(scope, ["https://example.com"]) is None
    assert (b"access-control-allow-credentials" in dict(scope["state"]["headers"])) == allowed
