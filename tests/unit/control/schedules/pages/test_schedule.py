"""The pages of schedules, without a browser."""

from fastapi.testclient import TestClient

from tests.support.operator_client import submit

MARKUP = 'a<img src=x>"'


def test_schedule_page_escapes_text_and_keeps_input_after_an_error(fleet: TestClient, console: TestClient) -> None:
    assert "No schedules yet" in console.get("/console/schedules").text
    blackouts = {"dates": [{"start": "2026-01-31", "reason": MARKUP}]}
    fleet.post(
        "/api/windows", json={"name": MARKUP, "cron": "0 3 * * *", "duration_seconds": 60, "blackouts": blackouts}
    )
    body = {"name": MARKUP, "window": MARKUP, "policy": {"mode": "apply"}, "select": {"tags": ["web", MARKUP]}}
    page = f"/console/schedules/{fleet.post('/api/schedules', json=body).json()['id']}"
    for text in (console.get(page).text, console.get("/console/schedules").text):
        assert "a&lt;img" in text
        assert "a<img" not in text
    refusal = submit(console, page, f"{page}/run").text.partition("To start it anyway, ")[2].partition("</p>")[0]
    assert "Force during a blackout" in refusal
    assert "--force" not in refusal
    refused = submit(console, page, f"{page}/pause", until="2020-01-01T00:00").text
    assert "has passed" in refused
    assert 'value="2020-01-01T00:00"' in refused
    assert "write it as 2027-01" in console.get("/console/schedules?month=May").text
