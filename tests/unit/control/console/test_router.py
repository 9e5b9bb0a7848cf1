"""What holds for every route of the console."""

import re

import pytest
from fastapi.testclient import TestClient

from tests.support.operator_client import csrf_of, submit
from tests.support.routers import CONSOLE_ROUTES

PUBLIC = ("/console/sign-in", "/console/static")


def addresses(method: str, value: str = "1") -> list[str]:
    routes = [route for route in CONSOLE_ROUTES if method in route.methods]
    assert routes
    return [re.sub(r"{.*?}", value, route.path) for route in routes if not route.path.startswith(PUBLIC)]


def test_each_page_needs_a_session(fleet: TestClient) -> None:
    anonymous = TestClient(fleet.app)
    assert [path for path in addresses("GET") if "<h1>Sign in</h1>" not in anonymous.get(path).text] == []


def test_each_change_needs_the_csrf_token(console: TestClient) -> None:
    assert [path for path in addresses("POST") if "CSRF token" not in console.post(path, data={"csrf": "x"}).text] == []


@pytest.mark.parametrize("value", ["x", "%00", "9" * 40, "%ED%A0%80"])
def test_bad_input_is_answered_with_a_page(console: TestClient, value: str) -> None:
    answers = [console.get(f"{path}?offset={value}") for path in addresses("GET", value) if path != "/console/live"]
    token, changes = csrf_of(console, "/device"), [path for path in addresses("POST", value) if "sign-out" not in path]
    answers += [submit(console, "/device", path, csrf=token) for path in changes]
    assert all(answer.status_code < 500 for answer in answers)
    assert [answer.url.path for answer in answers if answer.is_error and 'role="alert"' not in answer.text] == []
