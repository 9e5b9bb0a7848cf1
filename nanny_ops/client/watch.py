"""The client's calls that follow events to the end, reconnecting as needed."""

import json
import time
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any, Literal

import httpx

from nanny_ops.client.api_error import MAX_WAIT, is_answer, refusal, wait_of
from nanny_ops.client.call import segment
from nanny_ops.client.lazy_module import LazyModule
from nanny_ops.errors import RateLimited, Unauthorized, Unavailable, Unreachable
from nanny_ops.protocol.agents.realtime import HEARTBEAT, SILENCE
from nanny_ops.protocol.text.sse import Reader

if TYPE_CHECKING:
    from nanny_ops.protocol import watch as wire
else:
    wire = LazyModule("nanny_ops.protocol.watch")

StreamNoun = Literal["orders", "patches", "reboots", "updates", "playbook-runs"]
#: An event's name and its data; the name is empty after a period with only heartbeats.
Event = tuple[str, dict[str, Any]]
#: Seconds without an event after which idleness is reported; a heartbeat may come slightly early.
QUIET = HEARTBEAT - 1
#: Consecutive attempts without an event, and the longest delay between them in seconds.
STREAM_TRIES, STREAM_PAUSE = 20, 30.0
#: Connect timeout in seconds, and the status sent to a reader that already has the last event.
CONNECT, NOTHING_MORE = 10.0, 204
#: An event that only says that a stream is open.
GREETING = "connect"
#: Why a stream ended without its last event.
ENDED = "the control plane has ended the stream"


class WatchCalls:
    """What :class:`nanny_ops.client.Client` can follow."""

    url: str
    _http: httpx.Client
    _sleep: Callable[[float], None]
    _jitter: Callable[[], float]
    _clock: Callable[[], float] = staticmethod(time.monotonic)
    #: Whether a token that has expired is renewed by the next request.
    _renews = False

    def watch(
        self, noun: StreamNoun, key: str, lost: Callable[[str, float], None] = lambda _why, _seconds: None
    ) -> Iterator[Event]:
        """Yield the events of an order or a playbook run from its beginning to its end, each once.

        ``lost`` gets the reason for which a connection broke and the seconds until it is tried again. Raises NotFound,
        Forbidden, Unreachable, and Unauthorized where the token was revoked meanwhile.
        """
        yield from self._follow(f"/api/{noun}/{segment(key)}/stream", lost)

    def _follow(self, path: str, lost: Callable[[str, float], None]) -> Iterator[Event]:
        reader, failures = Reader(), 0
        reason, last = ENDED, self._clock()
        while failures < STREAM_TRIES:
            polled_at = 0.0
            try:
                for name, data in self._read(path, reader):
                    if name:
                        failures, last = 0, self._clock()
                    elif self._clock() - last < QUIET:  # the first frame, or a piece of an event
                        continue
                    yield name, data
                    if name == wire.END:
                        return
                reason = ENDED
            except httpx.TransportError as error:
                reason = str(error) or type(error).__name__
            except (Unavailable, RateLimited) as error:
                reason, polled_at = error.message, min(MAX_WAIT, wait_of(error))
            failures += 1
            pause = max(polled_at, min(STREAM_PAUSE, 2.0 ** (failures - 1)) * (0.5 + self._jitter() / 2))
            lost(reason, pause)
            self._sleep(pause)
            reader = Reader(reader.last_id)
        raise Unreachable(f"{self.url} cannot be reached: {reason}.")

    def wait(self, order_id: str) -> None:
        """Return when an order of any kind has ended. Raises as :meth:`watch`."""
        for _ in self.watch("orders", order_id):
            continue

    def _read(self, path: str, reader: Reader) -> Iterator[Event]:
        """Yield the events of one connection. Raises the named error of a refusal, and httpx.TransportError."""
        headers = {"Last-Event-ID": reader.last_id} if reader.last_id else {}
        with self._http.stream("GET", path, headers=headers, timeout=httpx.Timeout(SILENCE, connect=CONNECT)) as answer:
            if answer.status_code == NOTHING_MORE:
                yield wire.END, {}
                return
            if not is_answer(answer):
                answer.read()
                raise refusal(answer)
            for chunk in answer.iter_bytes():
                events = list(reader.feed(chunk))
                for event in events:
                    data = json.loads(event.data)  # msgspec would end the stream at a lone surrogate in an event
                    if event.name == wire.CLOSED:
                        kind = Unavailable if self._renews else Unauthorized
                        raise kind(str(data["error_description"]))
                    if event.name == wire.RECORD:
                        data = {"seq": int(event.id), **data["record"]}
                    if event.name != GREETING:
                        yield event.name, data
                if not events:
                    yield "", {}
