"""A response with a part of an open file, which may be on the disk or in the database."""

import asyncio
import os
import re
from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass
from typing import BinaryIO

from starlette.responses import Response, StreamingResponse
from starlette.types import Receive, Scope, Send

#: Bytes read at once.
PIECE = 256 * 1024
_RANGE = re.compile(r"bytes=(?:(\d{1,18})-(\d{1,18})?|-(\d{1,18}))")


@dataclass(frozen=True)
class ByteRange:
    """The one range of a Range header (RFC 9110, 14): from ``first`` to ``last`` or the end, or else a ``suffix``."""

    first: int | None = None
    last: int | None = None
    #: The number of bytes at the end.
    suffix: int = 0


def parse_range(header: str | None) -> ByteRange | None:
    """Return the range of a header; None unless it is one range of bytes, since a server may ignore any other."""
    match = _RANGE.fullmatch((header or "").strip().replace(" ", ""))
    if match is None:
        return None
    first, last, suffix = match.groups()
    if first is None:
        return ByteRange(suffix=int(suffix))
    return ByteRange(int(first), None if last is None else int(last))


class FilePart(StreamingResponse):
    """Sends the bytes between two offsets, even if the file grows meanwhile, and closes it."""

    def __init__(
        self, file: BinaryIO, start: int, end: int, status: int, headers: Mapping[str, str], media_type: str
    ) -> None:
        """Read nothing yet."""
        self._file = file
        super().__init__(self._read(start, end), status, {**headers, "Content-Length": str(end - start)}, media_type)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Send it; the client may leave before the first byte is read."""
        with self._file:
            await super().__call__(scope, receive, send)

    async def _read(self, start: int, end: int) -> AsyncIterator[bytes]:
        with self._file as file:
            file.seek(start)
            while start < end and (piece := await asyncio.to_thread(file.read, min(PIECE, end - start))):
                start += len(piece)
                yield piece


def download(file: BinaryIO, range_header: str, headers: Mapping[str, str], media_type: str) -> Response:
    """Return a file that never changes, or the one range of it that a Range header asks for; others get all of it."""
    size, headers = file.seek(0, os.SEEK_END), {**headers, "Accept-Ranges": "bytes"}
    if (wanted := parse_range(range_header)) is None:
        return FilePart(file, 0, size, 200, headers, media_type)
    start = max(0, size - wanted.suffix) if wanted.first is None else wanted.first
    end = size if wanted.last is None else min(size, wanted.last + 1)
    if start >= end:
        file.close()
        return Response(status_code=416, headers={"Content-Range": f"bytes */{size}"})
    return FilePart(file, start, end, 206, {**headers, "Content-Range": f"bytes {start}-{end - 1}/{size}"}, media_type)
