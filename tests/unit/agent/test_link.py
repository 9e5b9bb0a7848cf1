"""The link: opens again, catches up, loses and doubles nothing."""

import asyncio
import contextlib
import json
from collections.abc import AsyncIterator
from typing import Any
from unittest.mock import ANY

import httpx
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from nanny_ops.agent.link import Link
from nanny_ops.protocol.agents.realtime import CHANNELS
from tests.fakes.control_plane import AGENT, FakeControlPlane, make_client, no_sleep, patch_record, refuse

CONNECT = b'event: connect\ndata: {"clientId":"c-1"}\n\n'


def record_event(number: int) -> bytes:
    data = json.dumps({"action": "create", "record": patch_record(f"op-{number}")})
    return f"event: record\nid: {number}\ndata: {data}\n\n: beat\n\n".encode()


class Stream:
    """A control plane whose streams are cut after so many bytes, in pieces of so many."""

    def __init__(self, count: int, lives: list[tuple[int, int]], *, connect: bytes = CONNECT) -> None:
        self.count, self.lives, self.connect = count, list(lives), connect
        self.done = asyncio.Event()
        self.last_ids: list[str] = []

    def open(self, request: httpx.Request) -> AsyncIterator[bytes]:
        last_id = request.headers.get("last-event-id", "")
        self.last_ids.append(last_id)
        length, piece = self.lives.pop(0) if self.lives else (10_000_000, 64)
        whole = self.connect + b"".join(record_event(n) for n in range(int(last_id or 0) + 1, self.count + 1))
        return self._pieces(whole[:length], piece, last=not self.lives and length >= len(whole))

    async def _pieces(self, stream: bytes, piece: int, *, last: bool) -> AsyncIterator[bytes]:
        for start in range(0, len(stream), piece):
            yield stream[start : start + piece]
        if last:
            self.done.set()
            await asyncio.sleep(30)


class Run:
    """One link, for as long as a test needs it."""

    def __init__(self, plane: FakeControlPlane, **values: Any) -> None:
        self.plane, self.got, self.waits, self.caught_up = plane, [], [], 0
        self.client = make_client(plane)
        given_ = {"sleep": self.sleep, "random": lambda: 0.5, "caught_up": self.count}
        self.link = Link(self.client, self.submit, AGENT, **{**given_, **values})

    async def sleep(self, seconds: float) -> None:
        self.waits.append(seconds)
        await asyncio.sleep(0)

    def count(self) -> None:
        self.caught_up += 1

    def submit(self, topic: str, action: str, record: dict[str, Any]) -> None:
        self.got.append((topic, action, record["id"]))

    async def up_to(self, event: asyncio.Event) -> None:
        task = asyncio.create_task(self.link.run())
        async with asyncio.timeout(60):
            await event.wait()
        task.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await task
        await self.client.close()


def follow(count: int, lives: list[tuple[int, int]]) -> tuple[Run, Stream]:
    async def go() -> tuple[Run, Stream]:
        plane, stream = FakeControlPlane(), Stream(count, lives)
        plane.stream = stream.open
        run = Run(plane)
        await run.up_to(stream.done)
        return run, stream

    return asyncio.run(go())


@pytest.mark.rows("G0-RT-05", "F10")
@settings(max_examples=30)
@given(st.integers(0, 6), st.lists(st.tuples(st.integers(0, 1500), st.integers(1, 300)), max_size=5))
def test_a_stream_cut_at_any_byte_loses_and_doubles_nothing(count: int, lives: list[tuple[int, int]]) -> None:
    run, _ = follow(count, lives)
    assert [order for _, _, order in run.got] == [f"op-{n}" for n in range(1, count + 1)]


@pytest.mark.rows("G0-RT-05")
def test_link_subscribes_with_the_client_id_from_the_server() -> None:
    run, stream = follow(2, [])
    bodies = [json.loads(one.content) for one in run.plane.seen if one.method == "POST"]
    assert bodies == [{"clientId": "c-1", "subscriptions": list(CHANNELS), "process": ANY}]
    assert all(one.headers["authorization"].startswith("Bearer ") for one in run.plane.seen)
    assert stream.last_ids == [""]


@pytest.mark.rows("G0-RT-05")
def test_link_reconnects_with_the_last_event_id() -> None:
    whole = len(CONNECT) + len(record_event(1)) + 20
    _, stream = follow(3, [(whole, 100)])
    assert stream.last_ids == ["", "1"]


@pytest.mark.rows("G0-SE-01", "G0-RT-05", "F10")
def test_waits_grow_from_five_seconds_to_twenty_five_and_a_success_resets_them() -> None:
    run, _ = follow(1, [(0, 1)] * 6)
    assert run.waits == [5, 10, 20, 25, 25, 25]
    run, _ = follow(1, [(0, 1), (0, 1), (len(CONNECT), 500), (0, 1)])
    assert run.waits == [5, 10, 2.5, 5], "the first wait after a lost stream is anywhere in the five seconds"


@pytest.mark.rows("G0-SE-01")
def test_server_retry_field_sets_the_reconnect_delay() -> None:
    async def go() -> Run:
        plane = FakeControlPlane()
        stream = Stream(0, [(10_000, 500)], connect=b"retry: 9000\n" + CONNECT)
        stream.lives = [(len(stream.connect) - 1, 500), (10_000, 500)]
        plane.stream = stream.open
        run = Run(plane)
        await run.up_to(stream.done)
        return run

    assert asyncio.run(go()).waits == [9]


@pytest.mark.parametrize(("failures", "waits"), [(0, [2.5, 10]), (1, [2.5, 5])])
async def test_the_poll_waits_only_after_a_gap_of_seconds(failures: int, waits: list[float]) -> None:
    plane, stream = FakeControlPlane(), Stream(0, [(len(CONNECT), 500), *[(0, 1)] * failures])
    plane.stream, polled = stream.open, asyncio.Event()
    run = Run(plane, caught_up=lambda: polled.set() if run.waits else None)
    await run.up_to(polled)
    assert run.waits == waits


def test_open_orders_are_asked_for_after_each_connection() -> None:
    async def go() -> Run:
        plane, stream = FakeControlPlane(), Stream(0, [(len(CONNECT), 500)])
        plane.add(patch_record("op-7"))
        plane.stream = stream.open
        run = Run(plane)
        await run.up_to(stream.done)
        return run

    run = asyncio.run(go())
    assert ("patch_operations", "create", "op-7") in run.got
    assert run.caught_up >= 1
    assert ("GET", f"/api/agent/{AGENT}/operations") in run.plane.requests


@pytest.mark.parametrize("malformed", [{"topic": "patch_operations"}, {"topic": 1, "record": {}}, None])
async def test_a_malformed_open_order_does_not_hide_the_others(malformed: object) -> None:
    plane = FakeControlPlane()
    items = [malformed, {"topic": "patch_operations", "record": patch_record("op-7")}]
    plane.rules.append(lambda _request: httpx.Response(200, json={"items": items}))
    run = Run(plane)
    await run.link.pull()
    await run.client.close()
    assert (run.got, run.caught_up) == ([("patch_operations", "create", "op-7")], 1)


def test_malformed_events_are_passed_over() -> None:
    bad = (
        b'event: record\nid: 1\ndata: {"action":\n\n'
        b'event: record\ndata: {"action":"delete","record":{}}\n\nevent: news\ndata: x\n\n'
    )

    async def go() -> Run:
        plane, stream = FakeControlPlane(), Stream(1, [], connect=CONNECT + bad)
        plane.stream = stream.open
        run = Run(plane)
        await run.up_to(stream.done)
        return run

    assert asyncio.run(go()).got == [("record", "create", "op-1")]


@pytest.mark.parametrize("connect", [b"event: connect\ndata: {}\n\n", b"event: connect\ndata: x\n\n"])
def test_a_greeting_that_makes_no_sense_is_a_failure(connect: bytes) -> None:
    async def go() -> Run:
        plane, stream = FakeControlPlane(), Stream(1, [], connect=connect)
        plane.stream = stream.open
        run = Run(plane)

        async def twice(seconds: float) -> None:
            await run.sleep(seconds)
            if len(run.waits) == 2:
                stream.done.set()

        run.link = Link(run.client, run.submit, AGENT, sleep=twice, random=lambda: 0.5)
        await run.up_to(stream.done)
        return run

    run = asyncio.run(go())
    assert run.waits[:2] == [5, 10]
    assert run.got == []


def test_a_revoked_agent_stops_listening() -> None:
    async def go() -> list[Any]:
        plane = FakeControlPlane()
        plane.rules.append(lambda _request: refuse(403, "agent_revoked"))
        run = Run(plane)
        await asyncio.wait_for(run.link.run(), 60)
        await run.client.close()
        return plane.requests

    assert asyncio.run(go()) == [("GET", "/api/realtime")]


@pytest.mark.rows("G0-RT-06")
def test_a_gap_is_logged_and_what_follows_is_taken(caplog: pytest.LogCaptureFixture) -> None:
    gap = b'event: gap\ndata: {"last_seen":5,"resumes_after":9}\n\n'

    async def go() -> Run:
        plane, stream = FakeControlPlane(), Stream(1, [], connect=CONNECT + gap)
        plane.stream = stream.open
        run = Run(plane)
        await run.up_to(stream.done)
        return run

    assert asyncio.run(go()).got == [("record", "create", "op-1")]
    assert [one.message for one in caplog.records if "link_gap" in one.message] == [
        """event=link_gap data='{"last_seen":5,"resumes_after":9}' action='open orders follow'"""
    ]


def test_failed_pull_does_not_count_as_caught_up() -> None:
    async def go() -> Run:
        plane = FakeControlPlane()
        plane.rules.append(lambda _request: refuse(404))
        run = Run(plane, sleep=no_sleep)
        await run.link.pull()
        await run.client.close()
        return run

    assert asyncio.run(go()).caught_up == 0


def test_hostile_events_do_not_end_the_link() -> None:
    nested = b'{"action":"create","record":{"id":' + b"[" * 50_000 + b"]" * 50_000 + b"}}"
    bad = b"event: record\ndata: " + nested + b"\n\n"

    async def go() -> Run:
        plane, stream = FakeControlPlane(), Stream(1, [], connect=CONNECT + bad)
        plane.stream = stream.open
        run = Run(plane)
        await run.up_to(stream.done)
        return run

    assert asyncio.run(go()).got == [("record", "create", "op-1")]


def test_an_id_that_no_header_can_carry_is_not_sent_back() -> None:
    async def go() -> list[str]:
        connect = CONNECT + "event: news\nid: caf\u00e9\ndata: x\n\n".encode()
        plane, stream = FakeControlPlane(), Stream(1, [(len(connect), 64)], connect=connect)
        plane.stream = stream.open
        run = Run(plane)
        await run.up_to(stream.done)
        return stream.last_ids

    assert asyncio.run(go()) == ["", ""]


def test_stream_without_a_connect_event_is_reported(caplog: pytest.LogCaptureFixture) -> None:
    """As another product answers at the same address, or a control plane of another dialect."""
    said: list[str] = []

    async def go() -> None:
        plane = FakeControlPlane()
        stream = Stream(
            0, [(60, 500), (10_000, 500)], connect=b'event: PB_CONNECT\ndata: {"clientId":"c-1"}\n\n' + CONNECT
        )
        plane.stream = stream.open
        await Run(plane, subscribed=said.append).up_to(stream.done)

    with caplog.at_level("WARNING"):
        asyncio.run(go())
    reason = "The stream's first event is 'PB_CONNECT' and not 'connect', so there is nothing to subscribe with."
    assert said == [reason, reason, reason, ""]  # it ended; then a greeting came behind the strange event
    assert "event=not_subscribed" in caplog.text
    assert "PB_CONNECT" in caplog.text


def test_subscription_problem_is_reported_until_it_clears() -> None:
    said: list[str] = []

    async def go() -> None:
        plane, stream = FakeControlPlane(), Stream(0, [(0, 1)])
        plane.stream = stream.open
        await Run(plane, subscribed=said.append).up_to(stream.done)

    asyncio.run(go())
    assert said == ["The stream ended before its connect event.", ""]


def test_link_forwards_only_known_ask_events() -> None:
    asked: list[str] = []
    questions = b'event: ask\nid: 7\ndata: {"about":"policy"}\n\nevent: ask\ndata: {"about":"the weather"}\n\n'

    async def go() -> Run:
        plane, stream = FakeControlPlane(), Stream(8, [], connect=CONNECT + questions)
        plane.stream = stream.open
        run = Run(plane, on_question=asked.append)
        await run.up_to(stream.done)
        return run

    assert len(asyncio.run(go()).got) == 8
    assert asked == ["policy"]


def test_reconnect_honors_retry_after() -> None:
    async def go() -> Run:
        plane, stream = FakeControlPlane(), Stream(0, [])
        plane.stream = stream.open
        date = {"Date": "Fri, 18 Dec 2026 18:00:00 GMT", "Retry-After": "Fri, 18 Dec 2026 18:02:00 GMT"}
        answers = [httpx.Response(503, headers=date), httpx.Response(503, headers={"Retry-After": "1"})]
        plane.rules.append(lambda asked: answers.pop(0) if asked.method == "GET" and answers else None)
        run = Run(plane)
        await run.up_to(stream.done)
        return run

    assert asyncio.run(go()).waits == [120, 10]
