"""Server-sent events of runs. A reader is a position in the event log, so replay and live events take the same path."""

import json
from collections.abc import Callable
from dataclasses import dataclass
from typing import Annotated, Any

from fastapi import Depends, Header, Query, Request
from starlette.types import Send

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.chat.store import run_store
from nanny_ops.control.chat.store.run_store import RunEvent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events.store import event_store
from nanny_ops.control.http.caller import peer_of, reader
from nanny_ops.control.http.log_response import LogResponse
from nanny_ops.control.http.streams import PING, Stream
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.state import State, state_of
from nanny_ops.errors import NannyError, RateLimited, Unavailable
from nanny_ops.protocol.operation import OPEN

HEADERS = {"Cache-Control": "no-cache", "Connection": "keep-alive", "X-Accel-Buffering": "no"}
RETRY = b"retry: 3000\n"
_EVENT = {"type": "object", "properties": {"data": {"type": "string", "contentMediaType": "application/json"}}}
#: For ``responses``; the body is text, and ``itemSchema`` describes each event.
STREAM: dict[int | str, dict[str, Any]] = {
    200: {
        "description": "Server-sent events",
        "content": {"text/event-stream": {"schema": {"type": "string"}, "itemSchema": _EVENT}},
    }
}
#: Events read at once, and open streams of one person.
PAGE, PER_PERSON = 100, 100


async def _position(
    header: Annotated[str, Header(alias="Last-Event-ID", max_length=1024)] = "",
    last_event_id: Annotated[str, Query(max_length=1024, description="Continue after this event")] = "",
) -> int | None:
    # The header wins: an EventSource reconnects to its first address.
    given = (header or last_event_id).strip()
    return min(int(given), 2**62) if given.isascii() and given.isdigit() else None


#: The last event that a client has seen, if it names one.
Position = Annotated[int | None, Depends(_position)]


def frame(record: object, seq: int = 0) -> bytes:
    """Encode a record as an unnamed event, with an id unless ``seq`` is 0."""
    head = f"id: {seq}\n" if seq else ""
    return f"{head}data: {json.dumps(vars(record), separators=(',', ':'))}\n\n".encode()


def comment(error: NannyError) -> bytes:
    """Encode why a stream ends, for people; a client gets the error itself when it reconnects."""
    return f": {error.operator_code} {' '.join(error.message.split())}\n\n".encode()


def check_room(control: State, person: Person) -> None:
    """Raise RateLimited if a person has too many open streams."""
    if control.streams.owned(person.id) >= PER_PERSON:
        raise RateLimited(f"You have {PER_PERSON} open streams; close one.", retry_after=60)


@dataclass(frozen=True, kw_only=True)
class Feed:
    """Which of a person's events a stream carries, and how it encodes them. The stream of an order ends with it."""

    encode: Callable[[RunEvent], bytes]
    opening: bytes = b""
    encode_error: Callable[[NannyError], bytes] = comment
    chat_id: str = ""
    order_id: str = ""


class RunStream(LogResponse):
    """Sends the events after a position as fast as the reader consumes them, for as long as its token is valid."""

    def __init__(self, request: Request, person: Person, feed: Feed, position: int) -> None:
        """Continue after ``position``."""
        self._request, self._control = request, state_of(request)
        key = feed.order_id or person.id
        super().__init__(self._control.streams, HEADERS, peer=peer_of(request), owner=person.id, key=key)
        self._feed, self._position = feed, position

    async def _send_all(self, stream: Stream, send: Send) -> None:
        await self._put(send, self._feed.opening)
        try:
            await self._follow(stream, send)
        except NannyError as error:
            await self._put(send, self._feed.encode_error(error))

    async def _follow(self, stream: Stream, send: Send) -> None:
        while True:
            stream.ready.clear()
            person = await reader(self._request)
            if stream.closed:
                raise Unavailable("The control plane has closed the stream; reconnect to continue.")
            found, self._position, has_ended = await self._control.database.read(self._read)
            data = b"".join(self._feed.encode(event) for event in found if event.teams.issubset(person.teams))
            heartbeat = PING if stream.waiting else b""
            stream.waiting.clear()
            await self._put(send, data or heartbeat)
            if len(found) < PAGE:
                if has_ended:
                    return
                await stream.ready.wait()

    def _read(self, tx: Tx) -> tuple[list[RunEvent], int, bool]:
        """Return new events, the position after them, and whether the feed's order has ended."""
        feed, has_ended = self._feed, False
        # Both before the events: on PostgreSQL each statement sees later commits.
        if feed.order_id:
            order = order_store.find(tx, feed.order_id)
            has_ended = order is None or order.status not in OPEN
        end = event_store.last_order_seq(tx)
        found = run_store.events_after(
            tx, self._position, PAGE, self._owner, chat_id=feed.chat_id, order_id=feed.order_id
        )
        last = found[-1].seq if found else 0
        return found, last if len(found) == PAGE else max(last, end), has_ended
