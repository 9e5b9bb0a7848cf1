"""Signing in and out, and preferences."""

from fastapi.testclient import TestClient

from tests.support.operator_client import EMAIL, PASSWORD, submit

SIGN_IN = "/console/sign-in"


def test_a_wrong_password_keeps_the_address_but_not_the_password(fleet: TestClient) -> None:
    page = submit(TestClient(fleet.app), SIGN_IN, SIGN_IN, email=EMAIL, password="not the one")
    assert page.status_code == 401
    assert f'value="{EMAIL}"' in page.text
    assert 'role="alert"' in page.text
    assert "not the one" not in page.text


def test_the_cookie_is_protected_and_the_target_is_local(fleet: TestClient) -> None:
    client = TestClient(fleet.app, base_url="https://testserver", follow_redirects=False)
    answer = submit(client, SIGN_IN, SIGN_IN, email=EMAIL, password=PASSWORD, next="//example.com/")
    assert answer.headers["location"] == "/console"
    assert {"HttpOnly", "SameSite=Lax", "Secure"} <= set(answer.headers["set-cookie"].split("; "))


def test_signing_out_revokes_the_cookie(console: TestClient) -> None:
    copy = TestClient(console.app, cookies=dict(console.cookies))
    assert copy.get("/console").url.path != SIGN_IN
    submit(console, "/device", "/console/sign-out")
    assert copy.get("/console").url.path == SIGN_IN


def test_the_theme_is_kept(console: TestClient) -> None:
    assert 'data-theme="dark"' in submit(console, "/device", "/console/theme", theme="dark").text
