"""What all routes of the chat and operator APIs share: limits, tickets, cookies, paging, addresses and errors."""

import re
import time

import httpx
import pytest
from sqlalchemy.exc import OperationalError, ProgrammingError
from structlog.testing import capture_logs

from nanny_ops.cli.operator.server.serve import refuse_open_bind
from nanny_ops.control.chat import threads
from nanny_ops.errors import SettingsError
from tests.integration.control.conftest import PASSWORD, email
from tests.support.served_app import FRONTEND, Account, ServedApp


def refusal(answer: httpx.Response) -> tuple[int, str]:
    return answer.status_code, answer.json()["error"]["code"]


def ticket_of(plane: ServedApp, user: Account) -> str:
    return plane.http.post("/api/auth/ticket", headers=user.headers).json()["ticket"]


def open_stream(plane: ServedApp, path: str) -> httpx.Response:
    with plane.http.stream("GET", path) as answer:
        return answer


@pytest.mark.rows("RL-1")
def test_all_ways_to_sign_in_share_five_attempts(plane: ServedApp) -> None:
    plane.enable_limits()
    answers = [
        plane.http.post("/api/auth/login", json={"email": "a@example.com", "password": "x"}),
        plane.http.post("/api/auth/token", data={"username": "b@example.com", "password": "x"}),
        plane.http.post("/api/auth/dev_login", json={"email": "c@example.com"}),
        *(plane.http.get("/api/auth/callback") for _ in range(3)),
        plane.http.get("/api/auth/config"),
    ]
    assert [answer.status_code for answer in answers] == [401, 401, 403, 400, 400, 429, 200]


@pytest.mark.rows("RL-2")
def test_all_ways_to_start_a_run_share_ten_requests(plane: ServedApp) -> None:
    plane.enable_limits()
    user, paths = plane.account(), ["/api/messages", "/api/agent/message", "/api/agent/stream", "/api/agent/run_agent"]
    answers = [plane.http.post(path, json={}, headers=user.headers) for path in paths * 3]
    assert [answer.status_code for answer in answers] == [422, 422, 422, 400] * 2 + [422, 422, 429, 429]
    assert plane.http.get("/api/threads", headers=user.headers).status_code == 200


@pytest.mark.rows("RL-3", "HD-2", "HD-3", "HD-4", "F-01")
def test_the_general_limit_is_the_configured_one_and_spares_other_routes(plane: ServedApp) -> None:
    assert plane.http.get("/api/config").json()["limits"] == {
        "max_message_length": 10_000,
        "max_thread_messages": 1000,
        "rate_limit_requests": 100,
    }
    plane.enable_limits()
    plane.configure(rate_limit_requests=2)
    user, began = plane.account(), time.time()
    answers = [plane.http.get("/api/threads", headers=user.headers) for _ in range(3)]
    assert [answer.headers["x-ratelimit-remaining"] for answer in answers] == ["1", "0", "0"]
    assert refusal(answers[2]) == (429, "RATE_LIMIT_EXCEEDED")
    assert answers[2].headers["retry-after"].isdigit()
    assert began < int(answers[0].headers["x-ratelimit-reset"]) <= time.time() + 61
    assert (
        plane.http.get("/api/config").json()["limits"]["rate_limit_requests"]
        == int(answers[0].headers["x-ratelimit-limit"])
        == 2
    )
    assert plane.http.get("/api/threads", headers=plane.account().headers).status_code == 200
    for path in ("/api/auth/me", "/api/tokens") * 3:
        assert plane.http.get(path, headers=user.headers).status_code == 200


@pytest.mark.parametrize("prefix", ["", "/apex-v1"])
def test_only_the_browser_that_used_a_ticket_can_use_it_again(plane: ServedApp, prefix: str) -> None:
    path, other = (f"{prefix}/api/events/one?ticket={ticket_of(plane, plane.account())}" for _ in range(2))
    assert re.search("HttpOnly.*SameSite=Strict", open_stream(plane, path).headers["set-cookie"])
    plane.advance(120)
    assert open_stream(plane, path).status_code == 200
    assert open_stream(plane, other).status_code == 401
    plane.advance(0)
    assert open_stream(plane, other).status_code == 200
    assert open_stream(plane, path).status_code == 401
    plane.http.cookies.clear()
    assert open_stream(plane, other).status_code == 401


def test_a_ticket_is_no_token_and_ends_with_its_session(plane: ServedApp) -> None:
    user = plane.account()
    ticket = ticket_of(plane, user)
    assert plane.http.get("/api/threads", headers={"Authorization": f"Bearer {ticket}"}).status_code == 401
    plane.http.post("/api/auth/logout", headers=user.headers)
    assert open_stream(plane, f"/api/events/one?ticket={ticket}").status_code == 401


def test_changes_with_the_session_cookie_must_come_from_the_console(plane: ServedApp) -> None:
    form = {"email": email("operator"), "password": PASSWORD}
    assert plane.http.post("/console/sign-in", data=form, headers={"Origin": FRONTEND}).status_code == 403
    assert re.search("HttpOnly.*SameSite=Lax", plane.http.post("/console/sign-in", data=form).headers["set-cookie"])
    token = {"X-CSRF-Token": re.search(r'csrf-token" content="(\w+)', plane.http.get("/console/account").text)[1]}
    for headers, status in (
        ({}, 403),
        ({"X-CSRF-Token": "0" * 64}, 403),
        (token | {"Origin": FRONTEND}, 403),
        (token | {"Sec-Fetch-Site": "same-site"}, 403),
        (token | {"Origin": plane.url}, 200),
        ({"Sec-Fetch-Site": "same-origin"}, 200),
    ):
        assert plane.http.post("/api/threads", json={}, headers=headers).status_code == status, headers
    stolen = dict(plane.http.cookies)
    plane.http.post("/api/auth/logout", headers=token)
    assert not plane.http.cookies
    plane.http.cookies.update(stolen)
    assert plane.http.get("/api/threads").status_code == 401


def test_only_authorized_origins_get_cors_headers(plane: ServedApp) -> None:
    preflight = plane.http.options(
        "/api/messages", headers={"Origin": FRONTEND, "Access-Control-Request-Method": "POST"}
    )
    assert (preflight.status_code, preflight.headers["access-control-allow-origin"]) == (204, FRONTEND)
    assert "access-control-allow-credentials" not in preflight.headers
    for path, origin, allowed in (
        ("/api/threads", FRONTEND, True),
        ("/api/config", "null", False),
        ("/console", FRONTEND, False),
    ):
        assert ("access-control-allow-origin" in plane.http.get(path, headers={"Origin": origin}).headers) == allowed


@pytest.mark.rows("PG-1", "PG-2")
def test_lists_come_in_pages_and_on_request_in_an_envelope(plane: ServedApp) -> None:
    headers = plane.account().headers
    ids = [plane.http.post("/api/threads/", json={}, headers=headers).json()["id"] for _ in range(3)]
    page = plane.http.get("/api/threads/?limit=1&skip=1", headers=headers)
    assert ([row["id"] for row in page.json()], page.headers["x-total-count"]) == ([ids[1]], "3")
    for relation, offset in (("prev", 0), ("next", 2)):
        body = plane.http.get(page.links[relation]["url"] + "&envelope=true", headers=headers).json()
        assert body["pagination"] == {"total": 3, "limit": 1, "offset": offset, "has_more": offset == 0}
        assert body["data"][0]["id"] == ids[2 - offset]


@pytest.mark.rows("VN-1", "VN-2", "HD-1", "HD-5", "A-09")
def test_the_version_is_in_the_header_and_may_be_in_the_path(plane: ServedApp) -> None:
    user = plane.account()
    answers = [
        plane.http.get(path, headers=user.headers)
        for path in ("/api/auth/me", "/apex-v1/api/users/me", "/apex-v2/health")
    ]
    assert answers[0].json() == answers[1].json()
    assert (answers[0].json()["email"], answers[2].status_code) == (user.email, 404)
    assert {answer.headers["x-api-version"] for answer in answers} == {"2.0.0"}


@pytest.mark.rows("ER-0", "ER-3", "ER-4", "ER-5", "ER-6", "ER-7", "ER-10", "ER-12")
def test_errors_have_their_codes(plane: ServedApp, monkeypatch: pytest.MonkeyPatch) -> None:
    answer = plane.http.post("/apex-v1/api/agent/message", json={}, headers={"User-Agent": "test"})
    error, headers = answer.json()["error"], plane.account().headers
    assert refusal(answer) == (401, "AUTH_FAILED")
    assert error["context"] == {"request_path": "/apex-v1/api/agent/message", "user_agent": "test"}
    assert error["trace_id"] == answer.headers["x-request-id"]
    assert {"message", "user_message", "severity", "timestamp", "details"} < error.keys()
    assert refusal(plane.http.get("/api/threads", headers={"Authorization": "Bearer x"})) == (401, "AUTH_TOKEN_INVALID")
    assert refusal(plane.http.get("/api/threads?limit=101", headers=headers)) == (422, "VALIDATION_ERROR")
    assert refusal(plane.http.get("/api/threads/none", headers=headers)) == (404, "DB_RECORD_NOT_FOUND")
    assert refusal(plane.http.get("/api/ws/stats", headers=headers)) == (403, "AUTH_UNAUTHORIZED")
    plane.advance(3601)
    assert refusal(plane.http.get("/api/threads", headers=headers)) == (401, "AUTH_TOKEN_EXPIRED")
    monkeypatch.setattr(plane.control, "phase", "draining")
    assert refusal(plane.http.get("/api/threads")) == (503, "SERVICE_UNAVAILABLE")


@pytest.mark.rows("ER-1", "ER-8", "ER-9")
@pytest.mark.parametrize(
    ("fault", "expected"),
    [
        (RuntimeError("hidden"), (500, "INTERNAL_ERROR")),
        (OperationalError("hidden", {}, OSError()), (503, "DB_CONNECTION_FAILED")),
        (ProgrammingError("hidden", {}, OSError()), (500, "DB_QUERY_FAILED")),
    ],
)
def test_faults_have_their_codes_and_reveal_nothing(
    plane: ServedApp, monkeypatch: pytest.MonkeyPatch, fault: Exception, expected: tuple[int, str]
) -> None:
    def fail(*_: object) -> None:
        raise fault

    monkeypatch.setattr(threads, "get", fail)
    with capture_logs():  # drawing the traceback would take most of this file's time
        answer = plane.http.get("/api/threads/any", headers=plane.account().headers | {"Connection": "close"})
    assert (refusal(answer), answer.headers["x-api-version"]) == (expected, "2.0.0")
    assert "hidden" not in answer.text


def test_anonymous_chat_opens_only_the_chat_api_and_only_locally(plane: ServedApp) -> None:
    def post(path: str = "/api/messages", **headers: str) -> int:
        return plane.http.post(path, json={"content": "Hello", "message": "Hello"}, headers=headers).status_code

    assert post() == 401
    plane.configure(anonymous_chat=True)
    assert (post(), post(Origin=FRONTEND), open_stream(plane, "/api/events/default").status_code) == (200, 200, 200)
    assert plane.http.get("/api/sessions/default").json()["messages"][0]["content"] == "Hello"
    [user] = plane.http.get("/api/users?email=anonymous@localhost", headers=plane.account("admin").headers).json()[
        "items"
    ]
    assert list(user["roles"].values()) == ["viewer"]
    assert (post("/api/agent/message"), post(Authorization="Bearer x"), post(Origin="null")) == (401, 401, 403)
    assert post(Host="example.org") == post(Forwarded="for=192.0.2.1") == 401
    plane.configure(behind_proxy=True)
    assert post() == 401
    with pytest.raises(SettingsError, match="anonymous_chat"):
        refuse_open_bind(plane.control.settings)
