"""Threads over HTTP."""

import json

import httpx
import pytest

from tests.integration.control.conftest import Server
from tests.support.conversation import GREETING, QUESTION, ask, error_of, events_of, new_person


@pytest.mark.rows("T-02", "T-03", "T-04", "T-07")
def test_a_thread_is_created_read_and_changed(asker: httpx.Client) -> None:
    response = asker.post("/api/threads/", json={"title": "Costs", "metadata": {"a": 1, "b": 2, "user_id": "x"}})
    made = response.json()
    path, created = f"/api/threads/{made['id']}", made["created_at"]
    assert (response.status_code, type(created)) == (200, int)
    metadata = {"a": 1, "b": 2, "title": "Costs", "status": "active"}
    assert made == {
        "id": made["id"],
        "object": "thread",
        "title": "Costs",
        "created_at": created,
        "metadata": metadata,
        "message_count": 0,
    }
    assert asker.get(path).json() == {**made, "updated_at": created}
    changed = asker.put(path, json={"title": "<b>", "metadata": {"a": None, "c": [3]}}).json()
    assert changed["metadata"] == {"b": 2, "c": [3], "title": "<b>", "status": "active"}
    for bad in ({"title": "\0"}, {"title": "x" * 256}, {"metadata": {"status": []}}, {"metadata": {"title": 1}}):
        assert error_of(asker.put(path, json=bad)) == (422, "VALIDATION_ERROR")
    assert asker.get(path).json() == changed


@pytest.mark.rows("T-01")
def test_threads_are_listed_newest_first(asker: httpx.Client) -> None:
    ids = [asker.post("/api/threads").json()["id"] for _ in range(22)][::-1]
    first = asker.get("/api/threads")
    assert ([thread["id"] for thread in first.json()], first.headers["X-Total-Count"]) == (ids[:20], "22")
    assert [thread["id"] for thread in asker.get("/api/threads?offset=20&limit=1").json()] == ids[20:21]
    assert asker.get("/api/threads?limit=101").status_code == 422


@pytest.mark.rows("T-05")
def test_an_archived_thread_takes_no_messages_until_it_is_restored(asker: httpx.Client) -> None:
    thread_id = asker.post("/api/threads/", json={}).json()["id"]
    path = f"/api/threads/{thread_id}"
    assert asker.delete(path).json() == asker.delete(path).json() == {"message": "Thread archived successfully"}
    assert asker.get("/api/threads").json() == []
    assert asker.get("/api/threads?include_archived=true").json() == [asker.get(path).json()]
    assert asker.post("/api/agent/stream", json={"query": GREETING, "id": thread_id}).status_code == 409
    assert asker.put(path, json={"metadata": {"status": "active"}}).json()["title"] == "New conversation"
    ask(asker, GREETING, thread_id=thread_id)
    assert asker.get(path).json()["title"] == GREETING


@pytest.mark.rows("T-06")
def test_messages_are_listed_oldest_first(asker: httpx.Client) -> None:
    answer = ask(asker)
    path = f"/api/threads/{answer['thread_id']}/messages"
    page = asker.get(path).json()
    question, reply = page.pop("messages")
    assert page == {"thread_id": answer["thread_id"], "total": 2, "limit": 50, "offset": 0}
    assert (question["role"], question["content"], question["metadata"]) == ("user", QUESTION, {})
    assert (reply["content"], reply["metadata"]["type"]) == (answer["response"], "agent_response")
    assert asker.get(path, params={"offset": 1}).json()["messages"] == [reply]


@pytest.mark.rows("T-03")
def test_other_threads_are_forbidden_or_unknown(plane: Server, asker: httpx.Client) -> None:
    with new_person(plane, "admin") as admin:
        for thread_id, status in ((asker.post("/api/threads").json()["id"], 403), ("thread-456", 404), ("%00", 404)):
            for method, rest in (("GET", ""), ("PUT", ""), ("DELETE", ""), ("GET", "/messages")):
                assert admin.request(method, f"/api/threads/{thread_id}{rest}", json={}).status_code == status
            assert admin.post("/api/agent/stream", json={"query": "x", "id": thread_id}).status_code == status
            assert admin.get(f"/api/agent/thread/{thread_id}/runs").status_code == 404


def test_an_investigation_has_a_thread(asker: httpx.Client) -> None:
    started = asker.post("/api/investigations", json={"agent_id": "a1", "issue": "The node is slow"}).json()
    [thread] = asker.get("/api/threads").json()
    assert thread["metadata"]["investigation_id"] == started["id"]
    run_id = ask(asker, "What has the investigation found?", thread_id=thread["id"])["run_id"]
    assert started["id"] in json.dumps(events_of(asker, run_id))
