"""What outlives an account, through the API, the console and the command line."""

from typing import Any

import httpx
import pytest
from fastapi.testclient import TestClient
from typer.testing import CliRunner

from nanny_ops.cli.operator.accounts import team, user
from nanny_ops.client import Client
from nanny_ops.control.accounts import users
from nanny_ops.control.accounts.store import team_store
from tests.support.operator_client import EMAIL, sign_in_as, submit

MADE = [("agent_token", "static"), ("enrollment_token", "rack"), ("schedule", "nightly")]


class Leaver:
    """The operator of ``fleet``, who has made two tokens and a schedule."""

    def __init__(self, fleet: TestClient) -> None:
        control, self.fleet = fleet.app.state.control, fleet
        self.id = fleet.get("/api/users/me").json()["id"]
        self.static = fleet.post("/api/tokens", json={"name": "static", "kind": "agent", "agent_id": "a1"}).json()
        self.enrolment = fleet.post("/api/enrollment-tokens", json={"name": "rack"}).json()
        fleet.post("/api/windows", json={"name": "night", "cron": "0 3 * * *", "duration_seconds": 3600})
        schedule = {"name": "nightly", "window": "night", "select": {"vmids": [100]}, "policy": {"mode": "dry-run"}}
        assert fleet.post("/api/schedules", json=schedule).status_code == 201
        root = control.database.write_now(lambda tx: users.add(tx, "root@example.com", "admin", "!", control.clock()))
        self.token = control.sessions.keyring.access_token(root.id, "user", control.clock())
        self.admin = TestClient(fleet.app, headers={"Authorization": f"Bearer {self.token}"})

    def working(self) -> list[bool]:
        register = {"action": "register-with-token", "hostname": "late"}
        return [
            self.fleet.get("/api/agent/a1", headers={"Authorization": f"Bearer {self.static['token']}"}).is_success,
            self.fleet.post(
                "/api/auth", json=register, headers={"Authorization": f"Bearer {self.enrolment['token']}"}
            ).is_success,
            self.admin.get("/api/schedules/nightly").json()["state"] == "active",
        ]


@pytest.fixture
def leaver(fleet: TestClient) -> Leaver:
    return Leaver(fleet)


@pytest.mark.parametrize("ends", [False, True])
@pytest.mark.parametrize(
    ("method", "path", "body"),
    [
        ("PATCH", "/api/users/{}", {"disabled": True}),
        ("PATCH", "/api/users/{}", {"role": "viewer"}),
        ("DELETE", "/api/users/{}", None),
        ("DELETE", f"/api/teams/{team_store.DEFAULT}/members/{{}}", None),
    ],
)
def test_credentials_left_by_a_removed_user_are_listed_and_revoked_on_request(
    leaver: Leaver, method: str, path: str, body: Any, ends: bool
) -> None:
    assert leaver.admin.get(f"/api/users/{leaver.id}").json()["left_behind"] == []
    leaver.fleet.get("/api/agent/a1", headers={"Authorization": f"Bearer {leaver.static['token']}"})  # now cached
    answer = leaver.admin.request(method, path.format(leaver.id), json=body, params={"end_left_behind": ends}).json()
    is_closed = path == "/api/users/{}" and "role" not in (body or {})
    assert sorted((item["kind"], item["name"], item["ended"]) for item in answer["left_behind"]) == [
        (*made, ends) for made in MADE if not (is_closed and made[0] == "enrollment_token")
    ]
    assert leaver.working() == [not ends, not (ends or is_closed), not ends]


def test_end_left_behind_does_nothing_for_an_active_operator(leaver: Leaver) -> None:
    assert leaver.fleet.post(f"/api/users/{leaver.id}/end-left-behind").status_code == 403
    assert leaver.admin.post(f"/api/users/{leaver.id}/end-left-behind").json() == []
    assert leaver.working() == [True] * 3


def test_console_lists_left_behind_credentials_after_user_deletion(leaver: Leaver) -> None:
    admin = sign_in_as(leaver.fleet, "admin")
    page = submit(admin, f"/console/users/{leaver.id}", f"/console/users/{leaver.id}/delete").text
    assert all(f"<b>{name}" in page or f">{name}<" in page for kind, name in MADE if kind != "enrollment_token")
    action = f"/console/users/{leaver.id}/end-left-behind"
    assert action in page
    assert "nightly" not in submit(admin, "/console/users", action).text
    assert leaver.working() == [False] * 3


@pytest.mark.parametrize("words", [["disable"], ["remove"], ["change", "--role", "viewer"], ["leave", "default"]])
@pytest.mark.parametrize("at_once", [False, True])
def test_user_commands_report_and_revoke_left_behind_credentials(
    leaver: Leaver, monkeypatch: pytest.MonkeyPatch, words: list[str], at_once: bool
) -> None:
    monkeypatch.setenv("NANNY_URL", "http://127.0.0.1")
    monkeypatch.setattr(user.credential, "connect", lambda **_: client_of(leaver.admin))
    app = team.app if words[0] == "leave" else user.app
    result = CliRunner().invoke(app, [*words, "--email", EMAIL, *["--end-left-behind"] * at_once])
    if not at_once:
        assert "The agent token 'static'" in result.stderr
        assert f"'nanny-ops user end-left-behind {leaver.id}'" in result.stderr
        result = CliRunner().invoke(user.app, ["end-left-behind", leaver.id])
    revoked = 1 if words[0] in {"disable", "remove"} else 2  # these two revoke the enrollment token unasked
    assert (result.exit_code, result.stdout.count("is revoked"), result.stdout.count("is paused")) == (0, revoked, 1)
    assert leaver.working() == [False] * 3


def client_of(http: TestClient) -> Client:
    def answer(request: httpx.Request) -> httpx.Response:
        headers = {"Content-Type": "application/json"}
        found = http.request(request.method, request.url.raw_path.decode(), content=request.read(), headers=headers)
        return httpx.Response(found.status_code, headers=dict(found.headers), content=found.content)

    return Client("http://127.0.0.1", transport=httpx.MockTransport(answer))
