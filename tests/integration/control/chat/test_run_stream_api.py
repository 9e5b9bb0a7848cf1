"""Streams of runs across cuts and expired tokens."""

import contextlib
from datetime import timedelta

import httpx
import pytest

from nanny_ops.control.accounts.sessions import ACCESS_TOKEN_LIFETIME
from nanny_ops.control.app import make_keyring
from nanny_ops.control.chat.api.run_stream import PAGE
from nanny_ops.protocol.text.clock import now
from nanny_ops.protocol.text.sse import Reader
from tests.integration.control.conftest import Server, client_of
from tests.support.conversation import GREETING, QUESTION, frames_of, holding, listen, read_turn, send
from tests.support.waiting import until


def raw_turn(client: httpx.Client, last_id: str) -> bytes:
    """Return the bytes of a stream up to the end of an answer; the header must win over the address."""
    data = b""
    with client.stream("GET", "/api/events/default?last_event_id=0", headers={"Last-Event-ID": last_id}) as response:
        chunks = response.iter_bytes()
        while b'"final":true' not in data or not data.endswith(b"\n\n"):
            data += next(chunks)
    return data


@pytest.mark.rows("N-04", "PS-4")
def test_a_cut_at_any_byte_loses_and_repeats_nothing(asker: httpx.Client) -> None:
    send(asker)
    whole = raw_turn(asker, "")
    expected = [event for event in Reader().feed(whole) if event.id]
    reader, seen, resumed = Reader(), [], {}
    for byte in whole[: whole.index(b"\n\n", whole.index(b'"final":true')) + 1]:
        seen += [event for event in reader.feed(bytes([byte])) if event.id]
        if reader.last_id not in resumed:  # the last id is all that the server learns of a cut
            resumed[reader.last_id] = [event for event in Reader().feed(raw_turn(asker, reader.last_id)) if event.id]
        assert seen + resumed[reader.last_id] == expected
    assert len(resumed) == len(expected) > 4


def test_a_long_replay_joins_the_live_events(asker: httpx.Client) -> None:
    with listen(asker) as live:
        sent = [send(asker, GREETING) for _ in range(PAGE // 10)]
        seen = [read_turn(live) for _ in sent]
        with listen(asker, last_event_id=0) as late:
            send(asker)
            seen.append(read_turn(live))
            assert [read_turn(late) for _ in seen] == seen


def test_an_unknown_id_is_a_gap(asker: httpx.Client) -> None:
    with asker.stream("GET", "/api/events/default", headers={"Last-Event-ID": "9" * 40}) as response:
        frames = frames_of(response)
        assert next(frames)["metadata"]["gap"] is True
        assert send(asker)["run_id"] == next(frames)["metadata"]["run_id"]


def test_a_stream_ends_when_its_token_expires(plane: Server, asker: httpx.Client) -> None:
    user_id = asker.get("/api/auth/me").json()["id"]
    for seconds in (2, 8, 32):  # a busy machine may need a longer life to connect at all
        issued = now() - timedelta(seconds=ACCESS_TOKEN_LIFETIME - seconds)
        token = make_keyring(plane.settings).access_token(user_id, "user", issued)
        with client_of(plane, token) as client, client.stream("GET", "/api/events/default") as response:
            if response.is_success:
                until(lambda: client.get("/api/threads").status_code == 401)
                send(asker)
                response.read()
                break
    assert response.text.count("data:") == 1
    assert ": AUTH_TOKEN_EXPIRED " in response.text


def test_a_streamed_answer_ends_with_an_error_after_signing_out(plane: Server, asker: httpx.Client) -> None:
    with contextlib.ExitStack() as stack:
        with holding(plane, "data"):
            frames = frames_of(stack.enter_context(asker.stream("POST", "/api/agent/stream", json={"query": QUESTION})))
            next(frames)
            asker.post("/api/auth/logout").raise_for_status()
        assert [chunk["data"]["code"] for chunk in frames] == ["AUTH_TOKEN_INVALID"]
