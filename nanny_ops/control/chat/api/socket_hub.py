"""All WebSockets of this process: one reader of the event log feeds them, and one timer checks them."""

import asyncio
import contextlib
from collections import Counter
from collections.abc import Sequence
from functools import partial

import structlog

from nanny_ops.control.chat.api.socket_connection import TOO_SLOW, Connection, Item, identify, read_items
from nanny_ops.control.chat.api.socket_frame import Close, close_reason
from nanny_ops.control.events.store import event_store
from nanny_ops.control.http.streams import POLL_INTERVAL
from nanny_ops.control.state import State
from nanny_ops.errors import Forbidden, Internal, NannyError, Unauthorized, Unavailable

log = structlog.get_logger()
#: Sweeps between two pings, and until a client that sends or reads nothing is closed.
PING_INTERVAL, IDLE_TIMEOUT = 30, 60
#: Seconds to collect further events, for each connection of the user with the most: a round of writes takes about as
#: long whatever it carries, and delays the commits of the run.
COLLECT = 0.00001
#: Characters that are written to a connection at once; more go through its queue, which waits for a slow client.
BATCH_BYTES = 256 * 1024


class Hub:
    """Open connections by user. Its two tasks run only while there is one."""

    def __init__(self, control: State, interval: float = 1.0) -> None:
        """Start without connections; ``interval`` is the number of seconds between two sweeps."""
        self.by_user: dict[str, list[Connection]] = {}
        self.totals: Counter[str] = Counter()
        self.interval = interval
        self._control = control
        self._tasks: list[asyncio.Task[None]] = []
        self._last_id = 0

    def next_id(self) -> str:
        """Return an id for a connection: the time in milliseconds, made unique."""
        self._last_id = max(self._last_id + 1, int(self._control.clock().timestamp() * 1000))
        return f"conn_{self._last_id}"

    async def join(self, connection: Connection) -> None:
        """Offer a connection every later event of its user, whose oldest are closed beyond the limit."""
        seq = 0 if self._tasks else await self._control.database.read(event_store.last_order_seq)
        if not self._tasks:
            self._tasks = [asyncio.create_task(self._follow(seq)), asyncio.create_task(self._sweep_forever())]
            for task in self._tasks:
                task.add_done_callback(self._on_end)
        own, limit = self.by_user.setdefault(connection.user_id, []), self._control.settings.max_websockets_per_user
        own.append(connection)
        self.totals["total_connections"] += 1
        self._control.counts.sockets.inc()
        for old in [other for other in own if other.closing is None][:-limit]:
            old.close(Close.POLICY_VIOLATION, f"A newer one has exceeded the connection limit of {limit} per user.")

    def leave(self, connection: Connection) -> None:
        """Drop a connection, if it has joined."""
        own = self.by_user.get(connection.user_id, [])
        if connection in own:
            own.remove(connection)
            self._control.counts.sockets.dec()
        if not own:
            self.by_user.pop(connection.user_id, None)
        if not self.by_user:
            self._stop()

    async def sweep(self) -> None:
        """Send the pings that are due, and close connections that are silent, stalled or without a valid token."""
        holders: dict[str, list[Connection]] = {}
        for connection in self._all():
            _beat(connection)
            holders.setdefault(connection.token, []).append(connection)
        with contextlib.suppress(Unavailable):
            for token, connections in holders.items():
                await self._check(token, connections)

    def _stop(self) -> None:
        while self._tasks:
            self._tasks.pop().cancel()

    def _all(self) -> list[Connection]:
        return [connection for own in self.by_user.values() for connection in own]

    def _on_end(self, task: "asyncio.Task[None]") -> None:
        """Close all connections if a task has failed: they would stay open and miss events."""
        if not task.cancelled():
            log.error("WebSockets not served", exc_info=task.exception())
            self._stop()
            for connection in self._all():
                connection.close(Close.INTERNAL_ERROR, Internal().message)

    async def _follow(self, seq: int) -> None:
        woken = asyncio.Event()
        stop = self._control.bus.listen(woken.set)
        try:
            while True:
                woken.clear()
                more = False
                with contextlib.suppress(Unavailable):  # the events are sent when the database is back
                    items, seq, more = await self._control.database.read(partial(read_items, seq=seq))
                    for owner_id in {item.owner_id for item in items} & self.by_user.keys():
                        await self._deliver(owner_id, [item for item in items if item.owner_id == owner_id])
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(0 if more else POLL_INTERVAL):
                        await woken.wait()
                await asyncio.sleep(COLLECT * max(map(len, self.by_user.values()), default=0))
        finally:
            stop()

    async def _deliver(self, owner_id: str, items: Sequence[Item]) -> None:
        """Pass events to a user's connections, and check each of their tokens once."""
        shown: dict[tuple[str, str], tuple[str, ...] | None] = {}
        for connection in list(self.by_user.get(owner_id, ())):
            if (key := (connection.token, connection.team_id)) not in shown:
                shown[key] = await self._texts(*key, items)
            connection.deliver(items, shown[key])

    async def _texts(self, token: str, team_id: str, items: Sequence[Item]) -> tuple[str, ...] | None:
        """Return the frames that a token may get; None leaves large ones, and a refusal, to the connection."""
        try:
            person = await identify(self._control, token, team_id)
        except NannyError:
            return None
        texts = tuple(text for item in items for text in item.texts_for(person))
        return texts if sum(map(len, texts)) <= BATCH_BYTES else None

    async def _sweep_forever(self) -> None:
        while True:
            await asyncio.sleep(self.interval)
            await self.sweep()

    async def _check(self, token: str, connections: list[Connection]) -> None:
        try:
            await identify(self._control, token)
        except (Unauthorized, Forbidden) as error:
            for connection in connections:
                connection.close(*close_reason(error))


def _beat(connection: Connection) -> None:
    connection.age += 1
    connection.silence += 1
    connection.stall += connection.is_sending
    if connection.stall > IDLE_TIMEOUT:
        connection.close(Close.GOING_AWAY, TOO_SLOW)
    elif connection.silence > IDLE_TIMEOUT:
        connection.close(Close.GOING_AWAY, f"No message for {IDLE_TIMEOUT} seconds; answer each ping with pong.")
    elif connection.age % PING_INTERVAL == 0:
        connection.reply("ping")
