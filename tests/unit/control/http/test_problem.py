"""One error class, two renderings, and a sentence that names the first wrong field."""

from collections.abc import Iterator
from typing import Any

import pytest
from fastapi import FastAPI
from fastapi.dependencies.models import Dependant
from fastapi.routing import APIRoute
from fastapi.testclient import TestClient
from starlette.requests import Request

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.http import caller as http_caller
from nanny_ops.control.http.problem import FLAT, check_choice, flat_addresses, from_validation, reads_flat
from nanny_ops.control.routes import ROUTERS
from nanny_ops.errors import BadRequest, UnknownAction, ValidationFailed


def request(path: str, **state: Any) -> Request:
    app = FastAPI()
    app.state.flat_errors = flat_addresses(ROUTERS)
    scope = {"type": "http", "path": path, "headers": [], "query_string": b"", "method": "GET", "app": app}
    made = Request(scope)
    for key, value in state.items():
        setattr(made.state, key, value)
    return made


@pytest.mark.parametrize(
    ("path", "flat"),
    [
        ("/api/agent", True),
        ("/api/agent/agent-1", True),
        ("/api/agent/agent-1/metrics", False),
        ("/api/agent/message", False),
        ("/api/auth", True),
        ("/api/auth/login", False),
        ("/api/agents", False),
        ("/api/realtime", True),
        ("/api/proxmox/lxc", True),
        ("/api/proxmox/guests", False),
        ("/api/proxmox/storages", False),
        ("/api/proxmox/no-such-thing", False),
        ("/api/patches", False),
        ("/api/patches/x/results", True),
        ("/api/patches/x/script", True),
        ("/api/investigations", False),
        ("/nothing", False),
    ],
)
def test_a_route_declares_the_form_of_its_errors(path: str, flat: bool) -> None:
    assert reads_flat(request(path)) is flat


@pytest.mark.parametrize(("path", "flat"), [("/api/threads", True), ("/api/realtime", False)])
def test_the_matched_route_decides_whatever_its_address(path: str, flat: bool) -> None:
    matched = request(path)
    matched.scope["route"] = APIRoute(path, lambda: None, responses=FLAT if flat else {})
    assert reads_flat(matched) is flat
    matched.scope["method"] = "PUT"
    assert reads_flat(matched) is not flat


def test_routes_that_share_an_address_keep_their_own_forms(fleet: TestClient) -> None:
    del fleet.headers["Authorization"]
    assert "error_description" in fleet.get("/api/agent/message").json()
    assert "code" in fleet.post("/api/agent/message", json={}).json()["error"]
    assert "code" in fleet.put("/api/agent/message").json()["error"]


def callers(dependant: Dependant) -> Iterator[object]:
    for one in dependant.dependencies:
        yield one.call
        yield from callers(one)


@pytest.mark.parametrize(("who", "flat"), [(http_caller.person, False), (http_caller.host_agent, True)])
def test_error_format_is_flat_on_agent_routes_and_nested_on_user_routes(who: object, flat: bool) -> None:
    routes = [route for router in ROUTERS for route in router.routes if isinstance(route, APIRoute)]
    found = {route.path: reads_flat(request(route.path)) for route in routes if who in callers(route.dependant)}
    assert len(found) > 10
    assert [path for path, is_flat in found.items() if is_flat is not flat] == []


def test_an_agent_always_reads_flat_errors() -> None:
    assert reads_flat(request("/api/investigations", principal=HostAgent("agent-1", "team", "pve1")))


def test_the_first_wrong_field_is_named() -> None:
    errors = [{"type": "missing", "loc": ("body", "register", "device_code"), "msg": "Field required"}]
    error = from_validation(errors)
    assert isinstance(error, ValidationFailed)
    assert error.message == "register.device_code: Field required"
    assert isinstance(from_validation([{"type": "json_invalid", "loc": (), "msg": "x"}]), BadRequest)


def test_an_unknown_action_is_named_with_those_that_exist() -> None:
    error = {"type": "union_tag_invalid", "loc": ("body",), "msg": "Input tag 'dance' found using 'action' does not"}
    known = from_validation([{**error, "ctx": {"tag": "dance", "expected_tags": "'register', 'refresh'"}}])
    assert isinstance(known, UnknownAction)
    assert known.message == "action: 'dance' is not one of register, refresh."


@pytest.mark.parametrize("kind", ["literal_error", "enum"])
def test_invalid_choice_error_lists_the_choices_and_a_suggestion(kind: str) -> None:
    told = {
        "type": kind,
        "loc": ("query", "status"),
        "msg": "Input should be 'running' or 'stopped'",
        "input": "stoped",
    }
    error = from_validation([told])
    assert error.message == "status: 'stoped' is not one of running, stopped. Did you mean 'stopped'?"
    assert from_validation([{**told, "input": 3}]).message == "status: Input should be 'running' or 'stopped'"


def test_a_filter_that_takes_any_text_is_checked_too() -> None:
    check_choice("kind", "", ["guest"])
    check_choice("kind", "guest", ["guest"])
    with pytest.raises(ValidationFailed, match="'gest' is not one of guest"):
        check_choice("kind", "gest", ["guest"])
