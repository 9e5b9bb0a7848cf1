"""Runs over HTTP."""

import httpx
import pytest

from tests.integration.control.conftest import Server
from tests.support.conversation import GREETING, QUESTION, ask, error_of, events_of, holding, new_person, send


@pytest.mark.rows("G-02", "G-06", "G-07")
def test_a_viewer_asks_and_continues(plane: Server) -> None:
    with new_person(plane, "viewer") as viewer:
        first = ask(viewer)
        second = ask(viewer, GREETING, thread_id=first["thread_id"])
        listed = viewer.get(f"/api/agent/thread/{first['thread_id']}/runs").json()
    assert first["agent"] == "supervisor"
    assert first["status"] == "success"
    assert "web1" in first["response"]
    assert [(run["run_id"], run["status"]) for run in listed["runs"]] == [
        (run["run_id"], "completed") for run in (second, first)
    ]


@pytest.mark.rows("G-03", "G-04", "G-05")
@pytest.mark.parametrize("run_id", ["run-789", "run-0A1B2C3D-0000-4000-8000-00000000000F"])
def test_a_run_goes_on_in_the_background(plane: Server, asker: httpx.Client, run_id: str) -> None:
    body = {"query": QUESTION, "id": run_id}
    assert asker.get(f"/api/agent/{run_id}/status").status_code == 404
    with holding(plane, "data") as reached:
        assert (
            asker.post("/api/agent/run_agent", json=body).json().items()
            >= {"run_id": run_id, "status": "started"}.items()
        )
        reached()
        status = asker.get(f"/api/agent/{run_id}/status").json()
        assert (status["status"], status["current_step"], status["total_steps"]) == ("processing", 1, 5)
    events_of(asker, run_id)
    again = asker.post("/api/agent/run_agent", json=body).json()
    assert (again["status"], again["current_step"]) == ("completed", 5)
    state = asker.get(f"/api/agent/{run_id}/state").json()["state"]
    assert (state["current_sub_agent"], state["context"]["query"]) == ("ReportingSubAgent", QUESTION)
    assert list(state["results"]) == ["triage", "data", "optimization", "actions", "report"]
    assert error_of(asker.post("/api/agent/run_agent", json={**body, "query": "x"})) == (409, "DB_RECORD_EXISTS")
    with new_person(plane) as other:
        assert other.post("/api/agent/run_agent", json={**body, "query": GREETING}).status_code == 200


@pytest.mark.rows("G-02", "G-03")
def test_run_api_errors_use_the_nested_error_format(plane: Server, asker: httpx.Client) -> None:
    for body in ({}, {"query": ""}, {"query": "x", "id": "a/b"}):
        assert error_of(asker.post("/api/agent/run_agent", json=body)) == (400, "VALIDATION_ERROR")
    assert error_of(asker.post("/api/agent/message", json={})) == (422, "VALIDATION_ERROR")
    assert error_of(httpx.post(f"{plane.url}/api/agent/stream", json={"query": "x"})) == (401, "AUTH_FAILED")
    with holding(plane, "failure"):
        assert error_of(asker.post("/api/agent/message", json={"message": QUESTION})) == (500, "AGENT_EXECUTION_FAILED")


@pytest.mark.parametrize("place", ["agent", "orders"])
def test_cancel_closes_the_open_tool_call_and_lets_the_next_run_start(
    plane: Server, asker: httpx.Client, place: str
) -> None:
    with holding(plane, "tool") as reached:
        first, second = send(asker)["run_id"], send(asker, GREETING)["run_id"]
        reached()
        for _ in range(2):
            assert asker.post(f"/api/{place}/{first}/cancel").json()["status"] == "cancelled"
        assert events_of(asker, second)[-1]["type"] == "run.completed"
    assert [event["type"] for event in events_of(asker, first)[-3:]] == ["tool.call", "tool.result", "run.cancelled"]
    assert asker.post(f"/api/{place}/{second}/cancel").status_code == 409


@pytest.mark.rows("PS-3", "G-04", "G-05")
def test_other_users_see_the_run_order_but_not_its_content(plane: Server, asker: httpx.Client) -> None:
    run_id = ask(asker)["run_id"]
    with new_person(plane, "admin") as admin:
        for rest in ("status", "state", "events", "stream"):
            assert admin.get(f"/api/agent/{run_id}/{rest}").status_code == 404
        assert admin.post(f"/api/orders/{run_id}/cancel").status_code == 403
        order, stream, audit = map(
            admin.get, (f"/api/orders/{run_id}", f"/api/orders/{run_id}/stream", f"/api/audit?object={run_id}")
        )
    assert order.json()["kind"] == "run"
    assert order.json()["outcome"] == "ok"
    assert "event: end" in stream.text
    assert {entry["action"] for entry in audit.json()["items"]} == {"run.create", "run.end"}
    assert not [secret for secret in (QUESTION, "web1") if secret in order.text + stream.text + audit.text]
