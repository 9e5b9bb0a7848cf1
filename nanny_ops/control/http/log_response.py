"""The response that sends one reader events of orders from the log, at the reader's pace."""

import asyncio
import contextlib
from abc import ABC, abstractmethod
from collections.abc import Mapping

from fastapi import Response
from starlette.types import Receive, Scope, Send

from nanny_ops.control.http.streams import Stream, Streams, body_of, responding

#: Seconds in which a reader must accept what is sent.
SEND_TIMEOUT = 60.0


class LogResponse(Response, ABC):
    """Holds the connection; a subclass says which events it carries, and in which format."""

    media_type = "text/event-stream"

    def __init__(self, streams: Streams, headers: Mapping[str, str], *, peer: str, owner: str, key: str) -> None:
        """Serve the person ``owner``, and wake at each event of ``key``: the id of an order or a person."""
        super().__init__(b"", headers=headers)
        del self.headers["content-length"]
        self._streams, self._peer, self._owner, self._key = streams, peer, owner, key

    async def __call__(self, _scope: Scope, receive: Receive, send: Send) -> None:
        """Send until the events end or the reader disconnects; the orders do not depend on it."""
        stream = self._streams.open(self._peer, self._owner, None)
        self._streams.follow(stream, self._owner, self._key)
        # A stalled reader's connection is closed; it may reconnect with its last id.
        with contextlib.suppress(TimeoutError):
            async with responding(self, self._streams, stream, receive, send):
                await self._send_all(stream, send)

    @abstractmethod
    async def _send_all(self, stream: Stream, send: Send) -> None:
        """Send events until there will be no more."""

    async def _put(self, send: Send, data: bytes) -> None:
        """Send with backpressure. Raises TimeoutError if the reader is stalled."""
        if data:
            async with asyncio.timeout(SEND_TIMEOUT):
                await send(body_of(data))
