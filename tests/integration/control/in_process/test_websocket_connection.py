"""Opening, keeping and closing real WebSockets."""

import asyncio
import json
import re
from base64 import urlsafe_b64encode
from collections.abc import Callable
from contextlib import ExitStack, suppress
from typing import Any

import pytest
from structlog.testing import capture_logs
from websockets.exceptions import ConnectionClosed

from nanny_ops.control.chat import threads
from nanny_ops.control.chat.api import socket_connection as socket_connection_api
from nanny_ops.control.chat.api.websocket import hub_of
from nanny_ops.control.chat.store import run_store
from nanny_ops.control.events.store import event_store
from nanny_ops.protocol.text.clock import from_micros
from tests.support.served_app import FRONTEND, PATIENCE, ServedApp, close_code, receive, receive_up_to, send
from tests.support.waiting import until


@pytest.fixture
def sweep(plane: ServedApp, monkeypatch: pytest.MonkeyPatch) -> Callable[[int], None]:
    """Stop the hub's timer, and return a function that lets some of its seconds pass."""
    hub = hub_of({"app": plane.app})
    until(lambda: not hub.by_user)
    monkeypatch.setattr(hub, "interval", 3600)

    def run(seconds: int) -> None:
        for _ in range(seconds):
            asyncio.run_coroutine_threadsafe(hub.sweep(), hub._tasks[0].get_loop()).result(PATIENCE)

    return run


@pytest.mark.rows("W-01", "WS-1")
def test_the_four_ways_to_authenticate(plane: ServedApp) -> None:
    user = plane.account()
    ticket = plane.http.post("/api/auth/ticket", headers=user.headers).json()["ticket"]
    protocol = "jwt." + urlsafe_b64encode(user.token.encode()).decode().rstrip("=")
    for path, options in (
        (f"/ws?ticket={ticket}", {"origin": FRONTEND}),
        (f"/apex-v1/ws?token={user.token}", {"origin": "http://localhost:3000"}),
        ("/ws", {"additional_headers": user.headers}),
        ("/ws", {"subprotocols": [protocol]}),
    ):
        with plane.connect(path, **options) as socket:
            frame = receive(socket)
            assert re.fullmatch(r"conn_\d{13}", frame["connection_id"])
            assert (frame["system"], socket.response.headers["X-API-Version"]) == (True, "2.0.0")
    assert socket.subprotocol == protocol
    with plane.connect(f"/ws?ticket={ticket}") as socket:
        assert close_code(socket) == 4000


@pytest.mark.rows("WX-10", "ER-19", "ER-21")
@pytest.mark.parametrize("query", ["", "token=x", "token=%00%ff", "token=nop_%00", "ticket=%ff"])
def test_missing_or_invalid_token_closes_with_4000(plane: ServedApp, query: str) -> None:
    with plane.connect(f"/ws?{query}") as socket:
        assert close_code(socket) == 4000
    assert socket.close_reason.startswith("WS_AUTH_FAILED" if query else "WS_CONNECTION_FAILED")


@pytest.mark.rows("WX-7", "WX-11")
def test_a_connection_ends_with_its_token(plane: ServedApp, sweep: Callable[[int], None]) -> None:
    leaving, disabled, admin = plane.account(), plane.account(), plane.account("admin")
    with plane.socket(leaving) as one, plane.socket(disabled) as two, plane.socket(admin) as three:
        plane.http.post("/api/auth/logout", headers=leaving.headers)
        plane.http.patch(f"/api/users/{disabled.id}", json={"disabled": True}, headers=admin.headers)
        sweep(1)
        assert (close_code(one), close_code(two)) == (4000, 1008)
        plane.advance(3601)
        sweep(1)
        assert close_code(three) == 4001
    with plane.connect(f"/ws?token={admin.token}") as socket:
        assert close_code(socket) == 4001


@pytest.mark.rows("WX-7")
@pytest.mark.parametrize("origin", ["https://example.org", "null", "http://localhost.example.org", "http://[:::]"])
def test_other_origins_are_refused(plane: ServedApp, origin: str) -> None:
    with plane.connect(f"/ws?token={plane.account().token}", origin=origin) as socket:
        assert close_code(socket) == 1008


@pytest.mark.rows("WX-7", "W-02")
def test_the_sixth_connection_closes_the_oldest_and_all_are_counted(plane: ServedApp) -> None:
    admin = plane.account("admin")

    def stats() -> dict[str, Any]:
        return plane.http.get("/api/ws/stats", headers=admin.headers).json()

    before = stats()
    with ExitStack() as stack:
        sockets = [stack.enter_context(plane.socket(admin)) for _ in range(6)]
        assert close_code(sockets[0]) == 1008
        assert (stats()["connections_by_user"], stats()["total_connections"]) == (
            {admin.id: 5},
            before["total_connections"] + 6,
        )
        assert "nanny_websockets_open 5.0" in plane.http.get("/metrics").text
    until(lambda: stats()["active_connections"] == 0)


@pytest.mark.rows("WC-5", "WC-6", "WS-9", "WX-2")
def test_a_client_stays_as_long_as_it_answers_pings(plane: ServedApp, sweep: Callable[[int], None]) -> None:
    totals = hub_of({"app": plane.app}).totals
    with plane.socket(plane.account()) as answering, plane.socket(plane.account()) as silent:
        for received in range(totals["total_messages_received"], totals["total_messages_received"] + 4):
            sweep(30)
            assert json.loads(answering.recv(PATIENCE)).items() > {"type": "ping", "system": True}.items()
            answering.send("pong")
            until(lambda before=received: totals["total_messages_received"] > before)
        send(answering, "ping")
        assert receive(answering)["type"] == "pong"
        assert [json.loads(silent.recv(PATIENCE))["type"] for _ in range(2)] == ["ping", "ping"]
        assert close_code(silent) == 1001


@pytest.mark.rows("WX-12", "ER-20", "WC-x")
def test_the_third_invalid_message_in_a_row_closes(plane: ServedApp) -> None:
    with plane.socket(plane.account()) as socket:
        for text in ("{", "[]", "ping", '{"type": "list_threads"}', '{"type": "stop_agent"}', ""):
            socket.send(text)
            assert receive(socket).get("payload", {}).get("code") == (None if text == "ping" else "WS_MESSAGE_INVALID")
        assert close_code(socket) == 4002


@pytest.mark.rows("RL-4", "WX-13")
def test_message_rate_limit_is_shared_by_all_sockets_of_a_user(plane: ServedApp) -> None:
    plane.enable_limits()
    user = plane.account()
    with plane.socket(user) as one, plane.socket(user) as two:
        for _ in range(30):
            one.send("pong")
            send(one, "get_thread_history")
            assert receive(one)["type"] == "thread_history"
        for _ in range(11):
            send(two, "get_thread_history")
            assert receive(two)["payload"]["details"]["retry_after"] >= 1
        assert close_code(two) == 4003


@pytest.mark.rows("WX-3", "WX-4", "WX-6", "WX-8")
@pytest.mark.parametrize(
    ("data", "code"),
    [
        (b"\x83\x80\0\0\0\0", 1002),
        (b"\x82\x80\0\0\0\0", 1003),
        (b"\x81\x81\0\0\0\0\xff", 1007),
        (65_537, 1009),
        (10_000_000, 1009),
    ],
)
def test_invalid_frames_close_with_the_matching_code(plane: ServedApp, data: bytes | int, code: int) -> None:
    with plane.socket(plane.account()) as socket:
        socket.send("x" * data) if isinstance(data, int) else socket.socket.sendall(data)
        assert close_code(socket) == code


@pytest.mark.rows("WX-9")
def test_a_fault_closes_only_its_connection(plane: ServedApp, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(threads, "newest", None)
    user = plane.account()
    with plane.socket(user) as one, plane.socket(user) as two, capture_logs() as logged:
        send(one, "get_thread_history")
        assert close_code(one) == 1011
        assert "unexpected error" in [entry["event"] for entry in logged]
        two.send("ping")
        assert receive(two)["type"] == "pong"


def test_a_slow_reader_is_closed_and_resumes_without_loss(plane: ServedApp, monkeypatch: pytest.MonkeyPatch) -> None:
    user, hub, database = plane.account(), hub_of({"app": plane.app}), plane.control.database
    answer = plane.http.post("/api/agent/message", json={"message": "/help"}, headers=user.headers).json()
    run = database.read_now(lambda tx: run_store.by_key(tx, user.id, answer["run_id"]))
    monkeypatch.setattr(socket_connection_api, "BACKLOG", 20)
    monkeypatch.setattr(socket_connection_api, "BATCH", 10)
    chunks, frames = [("message.delta", {"text": "x" * 100_000, "index": index}) for index in range(200)], []
    with plane.socket(user, max_queue=1) as slow, suppress(ConnectionClosed):
        database.write_now(lambda tx: event_store.emit_all(tx, run, chunks, from_micros(1)))
        plane.control.bus.wake()
        until(lambda: user.id not in hub.by_user)
        while True:
            frames.append(receive(slow))
    assert slow.close_code == 1001
    assert len(frames) < len(chunks)
    with plane.socket(user, f"&last_seq={frames[-1]['seq']}") as socket:
        frames += receive_up_to(socket, "resumed")[:-1]
    assert [frame["payload"]["index"] for frame in frames] == list(range(200))


@pytest.mark.usefixtures("sweep")
def test_an_expired_token_gets_no_event_before_the_next_sweep(plane: ServedApp) -> None:
    user = plane.account()
    with plane.socket(user) as socket:
        plane.advance(3601)
        fresh = plane.control.sessions.keyring.access_token(user.id, "user", plane.control.clock())
        plane.http.post("/api/messages", json={"content": "/help"}, headers={"Authorization": f"Bearer {fresh}"})
        with pytest.raises(ConnectionClosed):
            socket.recv(PATIENCE)
    assert socket.close_code == 4001
