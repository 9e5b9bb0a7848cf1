"""uvicorn's WebSocket protocol, changed so that every close code reaches the client and every connection ends."""

from functools import lru_cache
from typing import Any

from uvicorn.protocols.utils import ClientDisconnected
from uvicorn.protocols.websockets.websockets_sansio_impl import WebSocketsSansIOProtocol
from websockets.frames import CloseCode, Frame, Opcode
from websockets.protocol import State

from nanny_ops.control.chat.api.socket_frame import SEND_NOW

#: Seconds in which a client may still send after a fatal error.
LINGER = 2.0
#: Bytes of frames that are collected for one write.
WRITE_SIZE = 32 * 1024


class SocketProtocol(WebSocketsSansIOProtocol):
    """One WebSocket connection."""

    _failed = False
    _pending = b""

    def shutdown(self) -> None:
        """Close with 1001, which clients of this API expect, instead of 1012."""
        self._flush()
        if self.handshake_complete and self.conn.state is State.OPEN:
            self.conn.send_close(CloseCode.GOING_AWAY, "The control plane is shutting down.")
            self.handle_parser_exception()
        elif not self._failed:
            super().shutdown()

    def data_received(self, data: bytes) -> None:
        """Parse data, or discard it after a fatal error."""
        if not self._failed:
            super().data_received(data)

    def handle_parser_exception(self) -> None:
        """Send the close frame and keep reading: closing with unread data resets the connection, and loses it."""
        self._failed = self.close_sent = True
        self.queue.put_nowait({"type": "websocket.disconnect", "code": CloseCode.ABNORMAL_CLOSURE})
        self.transport.write(b"".join(self.conn.data_to_send()))
        if self.transport.can_write_eof():
            self.transport.write_eof()
        self.close_timer = self.loop.call_later(LINGER, self.transport.abort)

    async def send(self, message: Any) -> None:
        """Send a message of the application. Raises ClientDisconnected once the connection is closing."""
        if not self.writable.is_set():
            await self.writable.wait()
        if self.close_sent or self.transport.is_closing():
            raise ClientDisconnected
        if not isinstance(text := message.get("text"), str):
            self._flush()
            await super().send(message)
            return
        # The events of a run come in bursts, and a system call for each frame would be most of their cost.
        if not self._pending:
            self.loop.call_soon(self._flush)
        self._pending += _frame(text)
        if len(self._pending) >= WRITE_SIZE:
            self._flush()

    def send_at_once(self, texts: tuple[str, ...]) -> bool:
        """Write frames without waiting; return False, with nothing written, if the client cannot take them now."""
        if not self.writable.is_set() or self.conn.state is not State.OPEN or self.transport.is_closing():
            return False
        self._flush()
        self.transport.write(_shared_frames(texts))
        return True

    def _flush(self) -> None:
        data, self._pending = self._pending, b""
        if data and self.conn.state is State.OPEN and not self.transport.is_closing():
            self.transport.write(data)

    async def run_asgi(self) -> None:
        """Run the application; then drop a client that does not read, for which closing would wait forever."""
        self.scope["extensions"][SEND_NOW] = {"send": self.send_at_once}
        await super().run_asgi()
        if not self.disconnected and self.transport.get_write_buffer_size():
            self.loop.call_later(self.close_timeout, self.transport.abort)


def _frame(text: str) -> bytes:
    return Frame(Opcode.TEXT, text.encode()).serialize(mask=False)


@lru_cache(maxsize=4)
def _shared_frames(texts: tuple[str, ...]) -> bytes:
    """Encode frames once for all connections of a user."""
    return b"".join(map(_frame, texts))
