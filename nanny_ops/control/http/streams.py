"""Open streams: every event is encoded once, and the same bytes go to each listener."""

import asyncio
import contextlib
import json
import re
import secrets
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Collection
from dataclasses import asdict, dataclass, field
from typing import Any

import structlog
from starlette.responses import Response
from starlette.types import Receive, Scope, Send

from nanny_ops.control.agents.query import TOPIC as QUESTIONS
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.db.grouped_read import GroupedRead
from nanny_ops.control.events.bus import Bus
from nanny_ops.control.events.peers import ID_LENGTH, Peers
from nanny_ops.control.events.store import event_store
from nanny_ops.control.events.store.event_store import Event
from nanny_ops.control.events.worker import Worker
from nanny_ops.control.orders import lifecycle, replay
from nanny_ops.protocol.agents.realtime import HEARTBEAT, RETRY_MS, Gap

log = structlog.get_logger()
#: Events a listener may lag behind before it is closed; it reconnects with its last id.
BACKLOG = 1000
#: Events read from the log at once.
BATCH = 500
PING = b": ping\n\n"
#: Streams that get their heartbeat at the same moment.
BEAT_GROUP = 50
#: Seconds for which subscriptions, and polls for open orders, are collected before they are read.
REPLAY_PAUSE, POLL_PAUSE = 0.05, 0.2
#: Agents that another control plane can take over in a second beside its own work, and the longest time in
#: milliseconds over which they are asked to spread their return.
RETURNS, LONGEST_RETRY_MS = 200, 25_000
#: Seconds after which a stream without a subscription is closed.
UNBOUND_LIFETIME = 60
#: Seconds after which a user's stream is closed (the lifetime of a token), so that the client authenticates again.
SHARED_LIFETIME = 3600
#: Seconds after which the log is polled without a wake-up, since a notification may have been lost.
POLL_INTERVAL = 5.0
HEADERS = {"Cache-Control": "no-store", "X-Accel-Buffering": "no"}
#: The id of a stream: that of its process, and a random part.
CLIENT_ID = re.compile(rf"[0-9a-f]{{{ID_LENGTH}}}[A-Za-z0-9_-]{{32}}")


@dataclass(eq=False)
class Stream:
    """One listener. It gets the events of ``subjects``, none until it is bound. A ``shared`` stream is a user's."""

    client_id: str
    opened_by: str
    owner: str | None = None
    subjects: Collection[str] = ()
    shared: bool = False
    topics: Collection[str] = ()
    #: True for a stream that order events only wake; it reads the log itself.
    reads: bool = False
    #: The agent's process, if it names one.
    process: str = ""
    #: The listener's Last-Event-ID.
    last_seen: int | None = None
    #: Events up to this position are not sent (again).
    sent: int = 0
    live: bool = False
    closed: bool = False
    quiet_beats: int = 0
    #: For another dialect: a replacement for :func:`greeting`, and the event encoder (which returns None to skip).
    opening: bytes = b""
    translate: Callable[[str, dict[str, Any]], bytes | None] | None = None
    waiting: deque[tuple[int, bytes]] = field(default_factory=deque)
    ready: asyncio.Event = field(default_factory=asyncio.Event)

    def offer(self, seq: int, data: bytes) -> None:
        """Queue bytes; a listener that is too far behind is closed instead."""
        if len(self.waiting) >= BACKLOG:
            self.waiting.clear()  # it reconnects with its last id; nothing is buffered meanwhile
            self.close()
        if self.closed:
            return
        self.waiting.append((seq, data))
        if self.live or not seq:
            self.ready.set()

    def encode(self, seq: int, payload: dict[str, Any]) -> bytes | None:
        """Encode an event for this listener; None if it does not get the event."""
        return encode(seq, payload) if self.translate is None else self.translate(self.client_id, payload)

    def close(self) -> None:
        """End the stream; the listener opens it again."""
        self.closed = True
        self.ready.set()


class Streams:
    """All open streams of this process, and the task that feeds them from the event log."""

    def __init__(self, database: Database, bus: Bus, poll_interval: float = POLL_INTERVAL) -> None:
        """Start without streams."""
        self._database = database
        #: The other control planes, whose streams end together with those of this one.
        self.peers = Peers(database)
        self.peers.on("close_owner", self._close_owner)
        self.peers.on("close_subject", self._close_subject)
        #: What agents read after they have connected, as a whole fleet may at once.
        self.replays = GroupedRead(database, replay.missed, REPLAY_PAUSE)
        self.open_orders = GroupedRead(database, lifecycle.open_for, POLL_PAUSE)
        #: Called with each agent that any control plane asks for an inventory.
        self.on_inventory_asked: Callable[[str], None] = lambda _agent_id: None
        self._poll_interval = poll_interval
        self._by_client: dict[str, Stream] = {}
        self._by_subject: dict[str, set[Stream]] = {}
        self._follower = Worker(bus, self._catch_up, failure="event log not read", retry=poll_interval)
        self._beating: asyncio.Task[None] | None = None
        self._draining = False
        #: Positions in the two event logs; that of orders' events is None while nobody follows an order.
        self._seq = 0
        self._order_seq: int | None = None
        self._readers = 0

    def __len__(self) -> int:
        """Return how many streams are open."""
        return len(self._by_client)

    async def start(self) -> None:
        """Begin to follow the log from its present end."""
        self._seq = await self._database.read(event_store.last_seq)
        await self.peers.start()
        self._follower.start()
        self._beating = asyncio.create_task(self._beat())

    async def stop(self) -> None:
        """Close every stream and stop following."""
        self.close_all()
        await self._follower.stop()
        await self.peers.stop()
        if self._beating is not None:
            self._beating.cancel()
            await asyncio.gather(self._beating, return_exceptions=True)

    def close_all(self) -> None:
        """End all streams, so that a shutdown need not wait for them."""
        self._draining = True
        for stream in self._by_client.values():
            stream.close()

    def open(self, opened_by: str, owner: str | None, last_seen: int | None) -> Stream:
        """Create a stream; it gets no events until :meth:`bind`."""
        stream = Stream(self.peers.id + secrets.token_urlsafe(24), opened_by, owner, last_seen=last_seen)
        self._by_client[stream.client_id] = stream
        if self._draining:
            stream.close()
        return stream

    def get(self, client_id: str) -> Stream | None:
        """Find an open stream."""
        stream = self._by_client.get(client_id)
        return None if stream is None or stream.closed else stream

    def unbound(self, peer: str) -> int:
        """Return the number of unbound streams from an address."""
        return sum(stream.owner is None and stream.opened_by == peer for stream in self._by_client.values())

    def bind(self, stream: Stream, owner: str, subject: str, topics: Collection[str]) -> list[Stream]:
        """Subscribe a stream; events are buffered until :meth:`go_live`. Return the open streams that it replaces."""
        self._bind(stream, owner, (subject,), topics)
        return self.displace(subject, stream)

    def displace(self, subject: str, successor: Stream | None = None) -> list[Stream]:
        """Close and return the open streams of an agent that has a newer one."""
        others = [
            other
            for other in self._by_subject.get(subject, ())
            if other is not successor and not other.closed and not other.shared
        ]
        for other in others:
            other.close()
        return others

    def share(self, stream: Stream, owner: str, subjects: Collection[str], topics: Collection[str]) -> None:
        """Do the same for one of several listeners to the same subjects; it replaces none."""
        stream.shared = True
        self._bind(stream, owner, subjects, topics)

    def follow(self, stream: Stream, owner: str, key: str) -> None:
        """Wake a stream at each event of an order or a playbook run."""
        stream.reads = True
        self.share(stream, owner, (key,), ())
        self._readers += 1

    def owned(self, owner: str) -> int:
        """Return the number of open streams of an owner."""
        return sum(stream.owner == owner and not stream.closed for stream in self._by_client.values())

    def _bind(self, stream: Stream, owner: str, subjects: Collection[str], topics: Collection[str]) -> None:
        self._unbind(stream)
        stream.owner, stream.subjects, stream.topics, stream.live = owner, subjects, topics, False
        for subject in subjects:
            self._by_subject.setdefault(subject, set()).add(stream)

    def go_live(self, stream: Stream, replay: list[tuple[int, bytes]], upto: int) -> None:
        """Send missed events, then buffered ones after ``upto``, then new ones as they arrive."""
        buffered = [(seq, data) for seq, data in stream.waiting if seq > upto]
        stream.waiting.clear()
        stream.waiting.extend(replay)
        stream.waiting.extend(buffered)
        stream.live = True
        stream.ready.set()

    def forget(self, stream: Stream) -> None:
        """Drop a stream whose listener has disconnected."""
        self._readers -= stream.reads and stream.client_id in self._by_client
        self._by_client.pop(stream.client_id, None)
        self._unbind(stream)

    def _unbind(self, stream: Stream) -> None:
        for subject in stream.subjects:
            rest = self._by_subject.get(subject, set())
            rest.discard(stream)
            if not rest:
                self._by_subject.pop(subject, None)

    def close_owner(self, owner: str) -> None:
        """End the streams of a user whose rights have changed; their client may open them again."""
        self.peers.tell("close_owner", owner)
        self._close_owner(owner)

    def _close_owner(self, owner: str) -> None:
        for stream in list(self._by_client.values()):
            if stream.owner == owner:
                stream.close()

    def is_connected(self, agent_id: str) -> bool:
        """Return whether an agent has a stream here, or may have one at another control plane; for any thread."""
        return bool(self._by_subject.get(agent_id)) or self.peers.are_present

    def subscribed_agents(self) -> set[str]:
        """Return the agents that have a subscribed stream here."""
        return {key for key, streams in self._by_subject.items() if any(not stream.shared for stream in streams)}

    def close_subject(self, subject: str) -> None:
        """End the streams of an agent that was revoked."""
        self.peers.tell("close_subject", subject)
        self._close_subject(subject)

    def _close_subject(self, subject: str) -> None:
        for stream in list(self._by_subject.get(subject, ())):
            stream.close()

    async def _catch_up(self) -> float:
        if not self._readers:
            self._order_seq = None
        elif self._order_seq is None:
            self._order_seq = await self._database.read(event_store.last_order_seq)
            self._wake_readers(*self._by_subject)
        more = True
        while more:  # whatever is committed after this read wakes the follower once more
            found, changed = await self._database.read(self._read_logs)
            for event in found:
                self._seq = event.seq
                self._deliver(event)
            for seq, order_id, owner_id in changed:
                self._order_seq = seq
                self._wake_readers(order_id, owner_id)
            more = BATCH in (len(found), len(changed))
        return self._poll_interval

    def _read_logs(self, tx: Tx) -> tuple[list[Event], list[tuple[int, str, str | None]]]:
        changed = [] if self._order_seq is None else event_store.changed_orders(tx, self._order_seq, BATCH)
        return event_store.after(tx, self._seq, BATCH), changed

    def _wake_readers(self, *keys: str | None) -> None:
        for key in filter(None, keys):
            for stream in self._by_subject.get(key, ()):
                if stream.reads:
                    stream.ready.set()

    def _deliver(self, event: Event) -> None:
        if event.topic == QUESTIONS and event.payload.get("about") == "proxmox":
            self.on_inventory_asked(event.subject)
        listeners = self._by_subject.get(event.subject)
        if not listeners:
            return
        shared = encode(event.seq, event.payload)
        for stream in list(listeners):
            if event.topic == QUESTIONS and not stream.shared:
                stream.offer(event.seq, question(event.seq, event.payload))
            elif event.topic in stream.topics:
                try:
                    data = shared if stream.translate is None else stream.encode(event.seq, event.payload)
                except Exception as error:  # one listener's encoding error must not affect the others
                    log.error("event not translated", seq=event.seq, subject=event.subject, exc_info=error)
                    stream.close()  # it reconnects and fetches its open orders
                    continue
                if data is not None:
                    stream.offer(event.seq, data)

    async def _beat(self) -> None:
        """Spread each round over the interval: writing to thousands of streams at once would hold up an order."""
        loop = asyncio.get_running_loop()
        await asyncio.sleep(HEARTBEAT)
        while True:
            streams, began = list(self._by_client.values()), loop.time()
            groups = [streams[start : start + BEAT_GROUP] for start in range(0, len(streams), BEAT_GROUP)] or [[]]
            ping = heartbeat(len(streams))
            for number, group in enumerate(groups, 1):
                for stream in group:
                    _beat_on(stream, ping)
                await asyncio.sleep(max(0, began + HEARTBEAT * number / len(groups) - loop.time()))


def heartbeat(streams: int) -> bytes:
    """Encode the heartbeat for agents. Among many streams it asks for a longer wait before they reconnect.

    If this process ends they all return, and faster than they can be served they would hold up everybody's orders.
    """
    retry_ms = min(streams * 1000 // RETURNS, LONGEST_RETRY_MS)
    return b"retry: %d\n" % retry_ms + PING if retry_ms > RETRY_MS else PING


def _beat_on(stream: Stream, for_agents: bytes) -> None:
    stream.quiet_beats += 1
    lifetime = SHARED_LIFETIME if stream.shared else UNBOUND_LIFETIME
    if (stream.shared or not stream.subjects) and stream.quiet_beats * HEARTBEAT >= lifetime:
        stream.close()
    else:
        stream.offer(0, PING if stream.shared or stream.translate else for_agents)


@contextlib.asynccontextmanager
async def responding(
    response: Response, streams: Streams, stream: Stream, receive: Receive, send: Send
) -> AsyncIterator[None]:
    """Begin and end a response around its events; the stream is closed when the listener disconnects."""
    gone = asyncio.ensure_future(_disconnect(receive))
    gone.add_done_callback(lambda _task: stream.close())
    try:
        await send({"type": "http.response.start", "status": 200, "headers": response.raw_headers})
        yield
        await send({"type": "http.response.body", "body": b"", "more_body": False})
    finally:
        gone.cancel()
        streams.forget(stream)


async def _disconnect(receive: Receive) -> None:
    """Return when the client has disconnected."""
    while (await receive())["type"] != "http.disconnect":
        continue


def encode(seq: int, payload: dict[str, Any]) -> bytes:
    """Encode one ``record`` event; ``seq`` 0 omits the id."""
    head = f"id: {seq}\n" if seq else ""
    return f"event: record\n{head}data: {json.dumps(payload, separators=(',', ':'))}\n\n".encode()


def question(seq: int, payload: dict[str, Any]) -> bytes:
    """Encode an event that asks an agent for a new report; only agents with the feature ``questions`` get it."""
    return f"event: ask\nid: {seq}\ndata: {json.dumps(payload, separators=(',', ':'))}\n\n".encode()


def notice(gap: Gap) -> bytes:
    """Encode the notice that the listener has missed events; a control frame carries no id."""
    return f"event: gap\ndata: {json.dumps(asdict(gap), separators=(',', ':'))}\n\n".encode()


def with_id(data: bytes, seq: int) -> bytes:
    """Add an id to a frame, so that a listener that has read it resumes from there."""
    return b"id: %d\n" % seq + data


def greeting(client_id: str) -> bytes:
    """Encode the first event of a stream; a control frame carries no id."""
    return f'event: connect\nretry: {RETRY_MS}\ndata: {{"clientId":"{client_id}"}}\n\n'.encode()


class StreamResponse(Response):
    """Writes a stream's bytes until either side ends it; one small task per listener."""

    media_type = "text/event-stream"

    def __init__(self, streams: Streams, stream: Stream, allowed: Callable[[], Awaitable[bool]] | None = None) -> None:
        """Serve this stream; ``allowed`` is called before anything is sent, and the stream ends if it returns false."""
        super().__init__(b"", headers=HEADERS)
        del self.headers["content-length"]
        self._streams = streams
        self._stream = stream
        self._allowed = allowed

    async def __call__(self, _scope: Scope, receive: Receive, send: Send) -> None:
        """Send the greeting, then the queued events."""
        stream = self._stream
        async with responding(self, self._streams, stream, receive, send):
            await send(body_of(stream.opening or greeting(stream.client_id)))
            while not stream.closed:
                await stream.ready.wait()
                stream.ready.clear()
                if self._allowed is not None and not await self._allowed():
                    break
                await _flush(stream, send)


async def _flush(stream: Stream, send: Send) -> None:
    held: list[tuple[int, bytes]] = []
    while stream.waiting:
        seq, data = stream.waiting.popleft()
        if seq and not stream.live:
            held.append((seq, data))
        elif not seq or seq > stream.sent:
            await send(body_of(data))
            stream.sent = max(stream.sent, seq)
    stream.waiting.extendleft(reversed(held))


def body_of(data: bytes) -> dict[str, Any]:
    """Return the ASGI message that sends these bytes."""
    return {"type": "http.response.body", "body": data, "more_body": True}
