"""The sending side of one WebSocket: frames in the order of the event log, replay, and closing."""

import asyncio
from collections import Counter
from collections.abc import Callable, Collection, Coroutine, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

import structlog
from starlette.types import Send
from starlette.websockets import WebSocketDisconnect, WebSocketDisconnected

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.chat.api import socket_frame as socket_frame_api
from nanny_ops.control.chat.api.socket_frame import Close
from nanny_ops.control.chat.store import run_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.documents.store import generation_store
from nanny_ops.control.events.store import event_store
from nanny_ops.control.http.caller import only_person
from nanny_ops.control.state import State
from nanny_ops.errors import Internal, NannyError

log = structlog.get_logger()
#: How a connection ends while it is used: the client has gone, or a deadline has passed.
GONE = (WebSocketDisconnect, WebSocketDisconnected, OSError)
#: Items that may wait for a client before it is closed, and events that are read at once.
BACKLOG, BATCH = 1000, 200
TOO_SLOW = "The client reads too slowly; reconnect and resume."


class Item(NamedTuple):
    """The frames of one event, for an owner who is still in ``teams``; a reply has the ``seq`` 0."""

    seq: int
    texts: Sequence[str]
    owner_id: str = ""
    teams: Collection[str] = ()

    def texts_for(self, person: Person) -> Sequence[str]:
        """Return the frames, or none if the person has left one of the teams."""
        return self.texts if all(team in person.roles for team in self.teams) else ()


def read_items(tx: Tx, seq: int, owner_id: str = "") -> tuple[list[Item], int, bool]:
    """Return one person's or all events after ``seq``, the position to continue from, and whether there are more."""
    last = event_store.last_order_seq(tx)
    found = run_store.events_after(tx, seq, BATCH, owner_id)
    more = len(found) == BATCH
    upto = found[-1].seq if more else last
    own = [event for event in found if event.seq <= upto]
    items = [Item(event.seq, socket_frame_api.of_event(event), event.owner_id, event.teams) for event in own]
    items += [
        Item(
            number,
            [socket_frame_api.encode("generation:progress", at.timestamp(), seq=number, payload=data)],
            data["user_id"],
            [team],
        )
        for number, team, data, at in generation_store.progress_events(tx, seq, upto)
        if owner_id in {"", data["user_id"]}
    ]
    return sorted(items), upto, more


async def identify(control: State, token: str, team: str = "") -> Person:
    """Return who holds a token now, within ``team`` if one is named. Raises Unauthorized, Forbidden, Unavailable."""
    person = only_person((await control.sessions.resolve(token, control.clock()))[0])
    person.allow("read")
    return person.within(person.granted_team("viewer", "read", team)) if team else person


@dataclass(eq=False, slots=True)
class Connection:
    """One client. At rest it has no task but the one that waits for its messages."""

    control: State
    send: Send
    user_id: str
    token: str = field(repr=False)
    totals: Counter[str]
    #: The team that the handshake has named, if any.
    team_id: str = ""
    #: Writes frames without waiting, if the client can take them; None if the server has no such extension.
    send_at_once: Callable[[tuple[str, ...]], bool] | None = None
    #: Ends the wait for messages.
    deadline: asyncio.Timeout | None = None
    closing: tuple[int, str] | None = None
    #: No live event up to this position is sent.
    position: int = 0
    #: Nothing is sent meanwhile, so that a replay comes before the live events.
    held: bool = True
    #: Sweeps since it was opened, since it last sent something, and since it last took a waiting frame.
    age: int = 0
    silence: int = 0
    stall: int = 0
    _outbox: list[Item] = field(default_factory=list)
    _replay: tuple[int, int] | None = None
    _writer: "asyncio.Task[None] | None" = None

    @property
    def is_sending(self) -> bool:
        """Whether frames are waiting for the client."""
        return self._writer is not None

    def offer(self, item: Item) -> None:
        """Queue frames; a client that is too far behind is closed instead."""
        if len(self._outbox) >= BACKLOG:
            self.close(Close.GOING_AWAY, TOO_SLOW)
        if self.closing is None:
            self._outbox.append(item)
            self._wake()

    def deliver(self, items: Sequence[Item], texts: tuple[str, ...] | None) -> None:
        """Write live events as their ``texts`` if nothing is ahead of them; else, or without texts, queue them."""
        is_behind = self.held or self._writer or self._outbox or self._replay or items[0].seq <= self.position
        if texts is not None and not (is_behind or self.closing) and self.send_at_once and self.send_at_once(texts):
            self.position = items[-1].seq
            self.totals["total_messages_sent"] += len(texts)
            return
        for item in items:
            self.offer(item)

    def reply(self, kind: str, **fields: Any) -> None:
        """Queue a frame that is not an event."""
        self.offer(Item(0, [socket_frame_api.encode(kind, self.control.clock().timestamp(), **fields)]))

    def refuse(self, error: NannyError) -> None:
        """Queue an error frame."""
        self.totals["total_errors"] += 1
        self.offer(Item(0, [socket_frame_api.of_error(error, self.control.clock().timestamp())]))

    def replay(self, after: int, upto: int) -> None:
        """Send the events between two positions before anything that is queued."""
        self._replay = after, upto
        self.release()

    def release(self) -> None:
        """Start sending."""
        self.held = False
        self._wake()

    def close(self, code: int, reason: str) -> None:
        """Stop accepting messages and events; the first close code is used."""
        if self.closing is None:
            self.closing = code, reason
            if self.deadline is not None:
                self.deadline.reschedule(0)

    async def drain(self, seconds: float) -> None:
        """Wait until the queued frames are sent, and give up after some seconds."""
        if (writer := self._writer) is not None:
            await asyncio.wait([writer], timeout=seconds)
            writer.cancel()

    async def guard(self, work: Coroutine[None, None, None]) -> None:
        """Run work of this connection; its failure closes this connection only."""
        try:
            await work
        except GONE:  # the client has gone, or close() has ended the wait for messages
            self.close(Close.GOING_AWAY, "")
        except NannyError as error:
            self.close(*socket_frame_api.close_reason(error))
        except Exception as error:  # the handler for HTTP requests does not see it
            log.error("unexpected error", path="/ws", exc_info=error)
            self.totals["total_errors"] += 1
            self.close(Close.INTERNAL_ERROR, Internal().message)

    async def put(self, text: str) -> None:
        """Send a frame now. Raises one of GONE if the client has gone."""
        await self.send({"type": "websocket.send", "text": text})
        self.stall = 0
        self.totals["total_messages_sent"] += 1

    def _wake(self) -> None:
        if self._writer is None and not self.held and (self._outbox or self._replay):
            self._writer = asyncio.create_task(self.guard(self._write()))

    async def _write(self) -> None:
        try:
            while self._outbox or self._replay:
                person = await identify(self.control, self.token, self.team_id)
                if self._replay is not None:
                    await self._write_replay(person, *self._replay)
                while self._outbox and self._replay is None:
                    item = self._outbox.pop(0)
                    if not 0 < item.seq <= self.position:
                        self.position = max(self.position, item.seq)
                        await self._write_item(person, item)
        finally:
            self._writer = None

    async def _write_replay(self, person: Person, after: int, upto: int) -> None:
        wanted = self._replay
        items, reached, more = await self.control.database.read(lambda tx: read_items(tx, after, person.id))
        for item in items:
            if item.seq <= upto:
                await self._write_item(person, item)
        if self._replay is not wanted:  # the client has asked for another one meanwhile
            return
        self._replay = (reached, upto) if more and reached < upto else None
        if self._replay is None:
            await self.put(
                socket_frame_api.encode("resumed", self.control.clock().timestamp(), payload={"last_seq": upto})
            )

    async def _write_item(self, person: Person, item: Item) -> None:
        for text in item.texts_for(person):
            await self.put(text)
