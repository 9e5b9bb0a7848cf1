"""Runs over a real WebSocket."""

import asyncio
import json
import re
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import Page

from nanny_ops.control.assistant import supervisor as assistant_supervisor
from nanny_ops.control.chat.api import socket_connection as socket_connection_api
from nanny_ops.errors import RunFailed
from tests.support.served_app import PATIENCE, Frame, ServedApp, close_code, receive, receive_up_to, send, serve_app

QUESTION = {"query": "Which guests need security updates?"}
#: A client that knows only the API's description: the token in the URL, a switch on the type, pong as plain text.
CLIENT = """(url) => new Promise((resolve) => {
  const lines = [], socket = new WebSocket(url);
  socket.onopen = () => socket.send(JSON.stringify({type: "start_agent", payload: {request: {query: "Cut my costs"}}}));
  socket.onclose = (event) => resolve([...lines, `closed ${event.code}`]);
  socket.onmessage = ({data}) => {
    const {type, payload, connection_id} = JSON.parse(data);
    if (type === "ping") socket.send("pong");
    if (type === "connection_established") lines.push(connection_id);
    if (type === "sub_agent_update") lines.push(`${payload.agent_name}: ${payload.message}`);
    if (type === "tool_call") lines.push(`tool ${payload.tool_name}`);
    if (type === "agent_completed") { lines.push(`done ${payload.result.optimization_summary}`); socket.close(1000); }
    if (type === "error") resolve([payload.error]);
  };
})"""
#: The same for the chat API: it subscribes, sends, and knows nothing of tokens.
CHAT_CLIENT = """(url) => new Promise((resolve) => {
  const types = [], source = new EventSource(`${url}/api/events/page`);
  source.onerror = () => resolve(["refused"]);
  source.onmessage = ({data}) => {
    types.push(JSON.parse(data).event_type);
    if (types.at(-1) === "message") resolve(types);
  };
  const body = JSON.stringify({content: "Do we have quorum?", chat_id: "page"});
  fetch(`${url}/api/messages`, {method: "POST", headers: {"Content-Type": "application/json"}, body}).catch(() => {});
})"""


@pytest.fixture
def proceed(monkeypatch: pytest.MonkeyPatch) -> Iterator[threading.Event]:
    """Hold every run in its first step until the event is set."""
    event, advance = threading.Event(), assistant_supervisor.advance

    async def held(*arguments: Any) -> Any:
        await asyncio.to_thread(event.wait, PATIENCE)
        return await advance(*arguments)

    monkeypatch.setattr(assistant_supervisor, "advance", held)
    yield event
    event.set()


def payloads(frames: list[Frame], kind: str) -> list[dict[str, Any]]:
    return [frame["payload"] for frame in frames if frame["type"] == kind]


def events(frames: list[Frame]) -> list[Frame]:
    return [frame for frame in frames if "seq" in frame]


@pytest.mark.rows("WC-1", "W-03", "W-04", "WS-2", "WS-3", "WS-4", "WS-5", "WS-6", "WS-7", "WS-x")
def test_run_sends_the_documented_frame_sequence(plane: ServedApp) -> None:
    with plane.socket(plane.account()) as socket:
        send(socket, "start_agent", request=QUESTION | {"user_request": "for tonight"})
        frames = receive_up_to(socket)
    first, last, steps = frames[0]["payload"], frames[-1]["payload"], payloads(frames, "sub_agent_update")
    assert (frames[0]["type"], first["agent_name"], first["status"], last["status"]) == (
        "agent_started",
        "Supervisor",
        "started",
        "completed",
    )
    assert last["result"].keys() >= {"recommendations", "supply_config", "optimization_summary"}
    assert (steps[0]["agent_name"], steps[0]["status"], steps[-1]["progress"]) == ("TriageSubAgent", "processing", 100)
    assert [frame["seq"] for frame in frames] == sorted({frame["seq"] for frame in frames})
    assert {(frame["payload"]["run_id"], frame["payload"]["thread_id"]) for frame in frames} == {
        (first["run_id"], first["thread_id"])
    }
    for kind, names in {
        "sub_agent_update": {"message", "current_step"},
        "tool_call": {"tool_name", "tool_args"},
        "tool_result": {"tool_name", "result"},
        "agent_log": {"level", "message"},
    }.items():
        frame = next(frame for frame in frames if frame["type"] == kind)
        assert frame["displayed_to_user"]
        assert frame["payload"].keys() >= names | {"sub_agent_name", "timestamp"}
    assert (
        "".join(chunk["text"] for chunk in payloads(frames, "stream_chunk"))
        == payloads(frames, "agent_message")[0]["content"]
    )


@pytest.mark.rows("W-02")
def test_run_events_reach_all_connections_of_the_user_and_no_others(plane: ServedApp) -> None:
    user, streamed = plane.account(), []
    with plane.socket(user) as one, plane.socket(user) as two, plane.socket(plane.account("admin")) as other:
        with plane.http.stream("GET", "/api/events/night", headers=user.headers) as stream:
            plane.http.post(
                "/api/messages", json={"content": QUESTION["query"], "chat_id": "night"}, headers=user.headers
            )
            for event in (json.loads(line[5:]) for line in stream.iter_lines() if line.startswith("data:")):
                if event["event_type"] == "message":
                    break
                if event["event_type"].startswith("tool_"):
                    streamed.append((event["event_type"], event["metadata"]["tool_call_id"]))
        frames = receive_up_to(one)
        assert frames == receive_up_to(two)
        send(other, "resume", last_seq=0)
        assert receive(other)["type"] == "resumed"
    assert (
        [(frame["type"], frame["payload"]["tool_call_id"]) for frame in frames if frame["type"].startswith("tool_")]
        == streamed
        != []
    )
    assert payloads(frames, "agent_message")[0]["content"] == event["content"]


@pytest.mark.rows("W-05")
def test_a_client_resumes_after_any_frame(plane: ServedApp, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(socket_connection_api, "BATCH", 7)
    user = plane.account()
    with plane.socket(user) as socket:
        send(socket, "start_agent", request=QUESTION)
        frames = receive_up_to(socket)
        send(socket, "resume", last_seq=0)
        assert receive_up_to(socket, "resumed")[:-1] == frames
    for seen, frame in enumerate(frames, 1):
        with plane.socket(user, f"&last_seq={frame['seq']}") as socket:
            assert receive_up_to(socket, "resumed")[:-1] == frames[seen:]


@pytest.mark.rows("W-02", "W-05")
def test_a_run_outlives_its_socket_and_is_announced_to_the_next(plane: ServedApp, proceed: threading.Event) -> None:
    user = plane.account()
    with plane.socket(user) as witness:
        with plane.socket(user) as socket:
            send(socket, "start_agent", request=QUESTION)
        whole = receive_up_to(witness, "sub_agent_update")
        with plane.socket(user) as socket:
            assert receive(socket)["payload"]["run_id"] == whole[0]["payload"]["run_id"]
            send(socket, "resume", last_seq=whole[0]["seq"])
            proceed.set()
            assert events(receive_up_to(socket)) == whole[1:] + receive_up_to(witness)


@pytest.mark.rows("WC-3")
@pytest.mark.usefixtures("proceed")
def test_only_its_owner_stops_a_run(plane: ServedApp) -> None:
    user = plane.account()
    with plane.socket(user) as socket, plane.socket(plane.account()) as other:
        send(socket, "start_agent", request=QUESTION)
        run_id = receive(socket)["payload"]["run_id"]
        send(other, "stop_agent", run_id=run_id)
        send(other, "approve_action", run_id=run_id, action_ids=["a"], decision="approve")
        assert [receive(other)["payload"]["code"] for _ in range(2)] == ["DB_RECORD_NOT_FOUND"] * 2
        send(socket, "stop_agent", run_id=run_id)
        assert receive_up_to(socket, "agent_stopped")[-1]["payload"]["run_id"] == run_id
    assert plane.http.get(f"/api/agent/{run_id}/status", headers=user.headers).json()["status"] == "cancelled"


@pytest.mark.rows("WC-2", "WC-4", "WS-10")
def test_messages_and_their_history(plane: ServedApp) -> None:
    user, text = plane.account("viewer"), "<script>a && b</script> \U0001f600"
    with plane.socket(user) as socket:
        send(socket, "get_thread_history")
        assert receive(socket)["messages"] == []
        send(socket, "user_message", text=text, references=["@cost_analysi"])
        assert "@cost_analysis" in receive(socket)["payload"]["error"]
        for _ in range(2):
            send(socket, "user_message", text=text, references=["@cost_analysis"], idempotency_key="once")
        frames = receive_up_to(socket)
        assert not payloads(frames, "error")
    with plane.socket(user) as socket, plane.socket(plane.account()) as other:
        send(socket, "get_thread_history", limit=50)
        history = receive(socket)
        assert (history["event"], history["thread_id"]) == ("thread_history", frames[0]["payload"]["thread_id"])
        assert ([message["role"] for message in history["messages"]], history["messages"][0]["content"]) == (
            ["user", "assistant"],
            text,
        )
        send(socket, "get_thread_history", limit=1)
        assert receive(socket)["payload"]["messages"] == history["messages"][1:]
        send(other, "get_thread_history", thread_id=history["thread_id"])
        assert receive(other)["payload"]["code"] == "AUTH_UNAUTHORIZED"


@pytest.mark.rows("WS-8", "ER-15")
def test_a_failed_run_sends_an_error_and_ends(plane: ServedApp, monkeypatch: pytest.MonkeyPatch) -> None:
    async def fail(*_: object) -> None:
        raise RunFailed("No data.")

    monkeypatch.setattr(assistant_supervisor, "advance", fail)
    user = plane.account()
    with plane.socket(user) as socket:
        answer = plane.http.post("/api/agent/message", json={"message": "Hello"}, headers=user.headers)
        error, end = (frame["payload"] for frame in receive_up_to(socket)[-2:])
    assert (answer.status_code, answer.json()["error"]["code"]) == (500, "AGENT_EXECUTION_FAILED")
    assert (error["error"], error["sub_agent_name"], end["status"]) == ("No data.", "TriageSubAgent", "failed")


@pytest.mark.rows("ER-18")
def test_a_run_that_outlasts_its_request_ends_on_the_socket(plane: ServedApp, proceed: threading.Event) -> None:
    user = plane.account()
    plane.configure(answer_timeout_seconds=0.05)
    with plane.socket(user) as socket:
        answer = plane.http.post("/api/agent/message", json={"message": "Hello"}, headers=user.headers)
        assert (answer.status_code, answer.json()["error"]["code"]) == (504, "AGENT_TIMEOUT")
        proceed.set()
        assert receive_up_to(socket)[-1]["payload"]["status"] == "completed"


def test_the_progress_of_a_job_reaches_only_its_owner(plane: ServedApp) -> None:
    user, body = plane.account(), {"num_logs": 10, "time_range": "1h", "log_types": ["error"]}
    with plane.socket(user) as socket, plane.socket(plane.account()) as other:
        job = plane.http.post("/api/generation/logs", json=body, headers=user.headers).json()
        while (progress := receive_up_to(socket, "generation:progress")[-1]["payload"])["status"] != "completed":
            assert progress["progress_percentage"] < 100
        assert (progress["job_id"], progress["records_generated"]) == (job["job_id"], 10)
        send(other, "resume", last_seq=0)
        assert receive(other)["type"] == "resumed"


@pytest.mark.rows("W-01", "WX-1")
def test_browser_script_follows_a_run_over_the_websocket(plane: ServedApp, tab: Page) -> None:
    tab.goto(f"{plane.url}/health")
    url = f"{plane.url.replace('http', 'ws')}/ws?token="
    log = "\n".join(tab.evaluate(CLIENT, url + plane.account().token))
    assert re.fullmatch(r"conn_\d+\nTriageSubAgent: .*\ntool \w+.*\ndone .+\nclosed 1000", log, re.DOTALL)
    assert "undefined" not in log
    assert tab.evaluate(CLIENT, url + "null") == ["closed 4000"]


@pytest.mark.rows("N-04", "N-11")
def test_a_page_of_an_authorized_origin_chats_without_a_token(plane: ServedApp, tab: Page, tmp_path: Path) -> None:
    with serve_app(
        tmp_path / "data", NANNY_ANONYMOUS_CHAT="true", NANNY_AUTHORIZED_JAVASCRIPT_ORIGINS=plane.url
    ) as api:
        tab.goto(f"{plane.url}/health")
        types = tab.evaluate(CHAT_CLIENT, api.url)
        tab.goto(f"{plane.url.replace('127.0.0.1', 'localhost')}/health")
        assert tab.evaluate(CHAT_CLIENT, api.url) == ["refused"]
    assert [kind for kind in types if kind != "thinking"] == ["connected", "tool_call", "tool_result", "message"]


def test_an_archived_thread_is_not_the_default(plane: ServedApp) -> None:
    user = plane.account()
    with plane.socket(user) as socket:
        send(socket, "user_message", text="Hello")
        archived = receive_up_to(socket)[0]["payload"]["thread_id"]
        plane.http.delete(f"/api/threads/{archived}", headers=user.headers)
        send(socket, "user_message", text="Hello")
        assert receive(socket)["type"] == "agent_started"
        assert receive_up_to(socket)[-1]["payload"]["thread_id"] != archived


def test_the_team_header_limits_a_connection(plane: ServedApp) -> None:
    admin, lab = plane.account("admin"), {"Nanny-Team": "lab"}
    with plane.connect(additional_headers=admin.headers | lab) as socket:
        assert close_code(socket) == 1008
    plane.http.post("/api/teams", json={"name": "lab"}, headers=admin.headers).raise_for_status()
    with plane.socket(admin, additional_headers=lab) as socket:
        plane.http.post("/api/agent/message", json={"message": "Hello"}, headers=admin.headers).raise_for_status()
        send(socket, "start_agent", request=QUESTION)
        thread_id = receive_up_to(socket)[0]["payload"]["thread_id"]
    assert [thread["id"] for thread in plane.http.get("/api/threads", headers=admin.headers | lab).json()] == [
        thread_id
    ]
