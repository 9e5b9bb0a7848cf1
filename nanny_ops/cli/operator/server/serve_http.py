"""uvicorn's HTTP protocol with a limit for headers, which it would otherwise collect without end from anybody."""

from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

#: Bytes that may arrive without ending the headers or adding to the body. It is checked after each read.
HEAD_CAP = 128 * 1024
_TEXT = b"The headers of this request are too large; remove this site's cookies, or send less.\n"
_REFUSAL = (
    b"HTTP/1.1 431 Request Header Fields Too Large\r\nconnection: close\r\ncontent-type: text/plain\r\n"
    b"content-length: %d\r\n\r\n%s" % (len(_TEXT), _TEXT)
)


class HttpProtocol(HttpToolsProtocol):
    """Refuses a request whose headers or trailers do not end."""

    _unfinished = 0

    def data_received(self, data: bytes) -> None:
        """Parse the next bytes of the connection."""
        self._unfinished += len(data)
        super().data_received(data)
        if self._unfinished > HEAD_CAP and not self.transport.is_closing():
            self.transport.write(_REFUSAL)
            self.transport.close()

    def on_headers_complete(self) -> None:
        """Begin a request."""
        self._unfinished = 0
        super().on_headers_complete()

    def on_body(self, body: bytes) -> None:
        """Pass on a piece of the body, which has the limit of its route."""
        self._unfinished = 0
        super().on_body(body)
