"""Every router is served, and the function that one reads is the one that answers."""

import re
from importlib import import_module
from pathlib import Path

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.app import create_app
from nanny_ops.control.routes import ROUTERS
from nanny_ops.control.settings import Settings
from tests.support.tree import PACKAGE


def test_every_router_is_listed() -> None:
    files = [
        path for path in PACKAGE.glob("control/*/**/*.py") if re.search(r"^router\b", path.read_text(), re.MULTILINE)
    ]
    names = [".".join(path.relative_to(PACKAGE.parent).with_suffix("").parts) for path in files]
    listed = set(map(id, ROUTERS))
    assert names
    assert [name for name in names if id(import_module(name).router) not in listed] == []


def test_apps_share_their_routes(tmp_path: Path) -> None:
    first, second = (create_app(Settings(data_dir=tmp_path)) for _ in range(2))
    assert first.routes[-1] is second.routes[-1]


@pytest.mark.parametrize("kind", ["application/json", "application/x-www-form-urlencoded", "text/plain", None])
def test_a_patch_is_json_whatever_its_content_type(fleet: TestClient, kind: str | None) -> None:
    headers = {"Content-Type": kind} if kind else {}
    answer = fleet.post("/api/patches", content=b'{"agent_id": "a1", "mode": "dry-run"}', headers=headers)
    assert answer.status_code == 201
    assert answer.headers["location"] == f"/api/patches/{answer.json()['id']}"


@pytest.mark.parametrize("body", [b"", b"{", b'{"agent_id": "\\ud800", "mode": "dry-run"}'])
def test_a_patch_that_is_not_json_is_a_bad_request(fleet: TestClient, body: bytes) -> None:
    answer = fleet.post("/api/patches", content=body)
    assert (answer.status_code, answer.json()["error"]["message"]) == (400, "The body is not valid JSON.")


@pytest.mark.parametrize("path", ["/api/patches", "/api/rollouts", "/api/windows"])
def test_a_body_that_is_nested_too_deeply_is_told_so(fleet: TestClient, path: str) -> None:
    body = b'{"name": ' + b"[" * 5000 + b"]" * 5000 + b"}"
    answer = fleet.post(path, content=body, headers={"Content-Type": "application/json"})
    assert answer.status_code == 400
    assert "nested too deeply; send at most 200 levels" in answer.json()["error"]["message"]
