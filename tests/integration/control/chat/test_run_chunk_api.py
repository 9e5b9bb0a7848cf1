"""Streamed answers."""

import uuid

import httpx
import pytest

from tests.integration.control.conftest import Server
from tests.support.conversation import QUESTION, frames_of, holding


@pytest.mark.rows("G-01", "HD-6", "HD-7", "HD-8", "HD-9")
def test_chunks_add_up_to_the_answer(asker: httpx.Client) -> None:
    response = asker.post("/api/agent/stream", json={"query": QUESTION, "user_request": "for an audit"})
    headers = [response.headers[name] for name in ("Content-Type", "Cache-Control", "Connection", "X-Accel-Buffering")]
    assert headers == ["text/event-stream; charset=utf-8", "no-cache", "keep-alive", "no"]
    start, *chunks, end = frames_of(response)
    assert (start["type"], start["metadata"], end["type"]) == ("stream_start", {"protocol": "sse"}, "stream_end")
    assert [chunk["metadata"]["chunk_index"] for chunk in chunks] == list(range(end["metadata"]["total_chunks"]))
    assert {chunk["metadata"]["stream_id"] for chunk in chunks} == {
        start["data"]["stream_id"],
        end["data"]["stream_id"],
    }
    assert len({uuid.UUID(chunk["id"]) for chunk in (start, *chunks, end)}) == len(chunks) + 2
    answer = asker.get(f"/api/threads/{start['data']['thread_id']}/messages").json()["messages"][1]["content"]
    assert "".join(chunk["data"] for chunk in chunks) == answer
    assert "web1" in answer
    assert "for an audit" in asker.get(f"/api/agent/{start['data']['run_id']}/state").text


@pytest.mark.rows("G-01", "PS-4")
def test_a_client_that_left_continues_after_any_chunk(plane: Server, asker: httpx.Client) -> None:
    with holding(plane, "data"), asker.stream("POST", "/api/agent/stream", json={"query": QUESTION}) as response:
        start = next(frames_of(response))
    path = f"/api/agent/{start['data']['run_id']}/stream"
    again, *rest = frames_of(asker.get(path))
    assert (again, rest[-1]["type"]) == (start, "stream_end")
    for number, chunk in enumerate(rest, 1):
        response = asker.get(path, headers={"Last-Event-ID": str(chunk["metadata"]["seq"])})
        assert list(frames_of(response)) == rest[number:]
    assert response.status_code == 204


@pytest.mark.rows("G-01")
def test_a_failure_is_the_last_chunk(plane: Server, asker: httpx.Client) -> None:
    with holding(plane, "failure"):
        _, last = frames_of(asker.post("/api/agent/stream", json={"query": QUESTION}))
    assert (last["type"], last["data"]["code"]) == ("error", "AGENT_EXECUTION_FAILED")
