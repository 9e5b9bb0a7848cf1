"""Runs survive the end of their control plane."""

import contextlib
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from typing import Any

import httpx
import pytest
from websockets.sync.client import ClientConnection, connect

from nanny_ops.client import Client
from nanny_ops.control.assistant.run import NUMBERS
from tests.integration.control.conftest import Server, client_of
from tests.support.conversation import (
    GREETING,
    PATIENCE,
    Frames,
    ask,
    error_of,
    events_of,
    holding,
    listen,
    make_plane,
    new_person,
    read_turn,
    send,
    token_of,
)
from tests.support.served_app import close_code, receive_up_to
from tests.unit.control.conftest import emptied

EVERY_STEP = "List all guests. Which guests are oversized? Reboot web1."


def outline(events: list[dict[str, Any]]) -> list[tuple[Any, ...]]:
    return [(event["type"], *map(event["data"].get, ("number", "status", "tool_name", "success"))) for event in events]


class Readers:
    """A WebSocket client and a reader of the chat, which return with their last position after each crash."""

    def __init__(self, server: Server, http: httpx.Client, position: int) -> None:
        self._server, self._http, self._position = server, http, position
        self.frames: list[dict[str, Any]] = []
        self.chat: list[dict[str, Any]] = []

    @contextlib.contextmanager
    def returned(self) -> Iterator[tuple[ClientConnection, Frames]]:
        """Take the frames that were missed, and one event of the chat."""
        seq = self.frames[-1]["seq"] if self.frames else self._position
        url = f"ws://127.0.0.1:{self._server.port}/ws?token={token_of(self._http)}&last_seq={seq}"
        last_id = self.chat[-1]["_id"] if self.chat else self._position
        with (
            connect(url, proxy=None, open_timeout=PATIENCE) as socket,
            listen(self._http, last_event_id=last_id) as chat,
        ):
            self.frames += receive_up_to(socket, "resumed")[1:-1]
            self.chat.append(next(chat))
            yield socket, chat


@pytest.mark.rows("PS-1", "PS-2", "PS-4", "G-02", "W-05", "WX-2", "WX-5")
def test_run_resumes_after_a_kill_in_each_step(tmp_path: Path) -> None:
    server = make_plane(tmp_path, NANNY_ANSWER_TIMEOUT_SECONDS="1", NANNY_LOG_LEVEL="debug")
    with ThreadPoolExecutor(1) as pool, contextlib.ExitStack() as stack:
        stack.callback(server.stop)
        server.start()
        http = stack.enter_context(new_person(server))
        client = stack.enter_context(Client(server.url, token_of(http)))
        first = send(http, EVERY_STEP)
        undisturbed = events_of(http, first["run_id"])
        gates = {step: stack.enter_context(contextlib.ExitStack()) for step in NUMBERS}
        reached = {step: gate.enter_context(holding(server, step, EVERY_STEP)) for step, gate in gates.items()}
        late = http.post("/api/agent/message", json={"message": EVERY_STEP, "thread_id": first["thread_id"]})
        assert error_of(late) == (504, "AGENT_TIMEOUT")
        run_id = late.json()["error"]["details"]["run_id"]
        followed = pool.submit(lambda: [event.seq for event in client.run_events(run_id)])
        cut, whole = (Readers(server, http, undisturbed[-1]["seq"]) for _ in range(2))
        for step, gate in gates.items():
            reached[step]()
            with cut.returned() as (socket, _):
                server.kill()
                assert close_code(socket) == 1006
            gate.close()
            server.start()
        events = events_of(http, run_id)
        assert followed.result() == [event["seq"] for event in events]
        assert outline(events) == outline(undisturbed)
        assert "skipped" not in {event["data"].get("status") for event in events}
        assert [message.role for message in client.thread_messages(first["thread_id"])] == ["user", "assistant"] * 2
        with cut.returned() as (_, rest), whole.returned() as (socket, again):
            assert cut.chat + read_turn(rest) == whole.chat + read_turn(again)
            assert [frame["seq"] for frame in cut.frames] == followed.result()
            assert cut.frames == whole.frames
            server.stop()
            assert close_code(socket) == 1001
        assert token_of(http) not in server.log()
    assert "Traceback" not in server.log()
    assert (tmp_path / run_id).read_text().split() == [step for step in NUMBERS for _ in range(2)]


@pytest.mark.postgres
@pytest.mark.rows("PS-2", "PS-4")
def test_another_control_plane_takes_over(postgres_url: str, tmp_path: Path) -> None:
    one = make_plane(tmp_path, NANNY_DATABASE_URL=emptied(postgres_url))
    two = replace(one)
    with contextlib.ExitStack() as stack:
        stack.callback(one.stop)
        stack.callback(two.stop)
        one.start()
        here = stack.enter_context(new_person(one))
        with holding(one, "tool") as reached:
            run_id = send(here)["run_id"]
            reached()
            two.start()
            there = stack.enter_context(client_of(two, token_of(here)))
            with ThreadPoolExecutor(6) as pool:
                sent = list(pool.map(lambda client: send(client, GREETING, chat_id="both"), [here, there] * 3))
            assert len({item["thread_id"] for item in sent}) == 1
            with listen(there, "both", last_event_id=0) as frames:
                assert all(len({event["metadata"]["run_id"] for event in read_turn(frames)}) == 1 for _ in sent)
            one.kill()
        assert outline(events_of(there, run_id)) == outline(events_of(there, ask(there)["run_id"]))
    assert (tmp_path / run_id).read_text().split().count("triage") == 1
