"""The pages of users, the audit log and tokens without a browser."""

from fastapi.testclient import TestClient

from nanny_ops.control.accounts.store import user_store
from tests.support.operator_client import PASSWORD, submit


def test_operator_cannot_open_user_or_audit_pages(console: TestClient) -> None:
    assert [console.get(f"/console/{page}").status_code for page in ("users", "users/any", "audit")] == [403] * 3
    assert (
        submit(
            console, "/console/account", "/console/users", email="a@example.com", role="admin", password=PASSWORD
        ).status_code
        == 403
    )


def test_a_new_password_needs_the_current_one_and_a_repetition(console: TestClient) -> None:
    action = f"/console/users/{console.get('/api/auth/me').json()['id']}/password"
    for current, repeated, status in (("wrong", "a new phrase", 403), (PASSWORD, "a new phrose", 422)):
        answer = submit(
            console, "/console/account", action, current=current, password="a new phrase", repeated=repeated
        )
        assert answer.status_code == status
        assert "a new phrase" not in answer.text


def test_the_audit_log_is_filtered_by_days(console: TestClient) -> None:
    control, user_id = console.app.state.control, console.get("/api/auth/me").json()["id"]
    control.database.write_now(lambda tx: user_store.change(tx, user_id, is_admin=True))
    control.sessions.forget(user_id)
    assert "user.add" in console.get("/console/audit?since=2026-01-31&until=2026-01-31").text
    assert "No entry" in console.get("/console/audit?since=0001-01-01&until=2026-01-30").text
    assert console.get("/console/audit?since=soon").status_code == 422


def test_enrollment_token_can_be_created_and_revoked_in_the_console(console: TestClient) -> None:
    page, action = "/console/tokens?kind=enrollment", "/console/tokens/enrollment"
    assert "is not a network" in submit(console, page, action, name="rack", ranges="lan").text
    assert "nsk_" in submit(console, page, action, name="rack", ranges="192.0.2.0/24", tags="a, b", max_uses="3").text
    [token] = console.get("/api/enrollment-tokens").json()["items"]
    assert (token["tags"], token["max_uses"]) == (["a", "b"], 3)
    assert "rack revoked" in submit(console, page, f"/console/tokens/{token['id']}/revoke", kind="enrollment").text
