"""Large bodies, which a route streams into a file."""

import asyncio
import hashlib
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, BinaryIO

from fastapi import Request
from starlette.requests import ClientDisconnect

from nanny_ops.control.http.services import Services
from nanny_ops.errors import BadRequest, TooLarge, Unavailable

#: Seconds that one upload may take.
UPLOAD_TIMEOUT = 1800
#: For ``openapi_extra``.
BODY: dict[str, Any] = {
    "requestBody": {
        "required": True,
        "content": {"application/octet-stream": {"schema": {"type": "string", "format": "binary"}}},
    }
}


@contextmanager
def scratch_file(control: Services, noun: str) -> Iterator[BinaryIO]:
    """Yield a file for an upload; on a full disk, creating, writing and closing it may fail."""
    try:
        with tempfile.TemporaryFile(dir=control.settings.data_dir) as file:
            yield file
    except OSError as error:
        raise Unavailable(f"The {noun} cannot be stored: {error.strerror}.") from error


async def receive(request: Request, file: BinaryIO, cap: int, noun: str) -> tuple[str, int]:
    """Write the body into a file; return its SHA-256 and its size. Raises TooLarge, BadRequest, Unavailable."""
    checksum, size = hashlib.sha256(), 0
    too_large = TooLarge(f"The {noun} is too large; at most {cap} bytes are allowed.", limit=cap)
    if int(request.headers.get("content-length", 0)) > cap:
        raise too_large
    try:
        async with asyncio.timeout(UPLOAD_TIMEOUT):
            async for chunk in request.stream():
                size += len(chunk)
                if size > cap:
                    raise too_large
                checksum.update(chunk)
                await asyncio.to_thread(file.write, chunk)
    except ClientDisconnect:
        raise BadRequest("The upload was interrupted; send it again.") from None
    except TimeoutError:
        raise Unavailable(f"The upload took longer than {UPLOAD_TIMEOUT} seconds.") from None
    return checksum.hexdigest(), size
