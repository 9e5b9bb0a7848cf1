"""Script output: chunks from the agent while a script runs, and downloads for authorized users."""

import asyncio
import os
from typing import Annotated, Any, BinaryIO

from fastapi import Header, Query, Response

from nanny_ops.control.http.caller import AsAgent, AsPerson
from nanny_ops.control.http.file_part import FilePart, parse_range
from nanny_ops.control.http.problem import FLAT
from nanny_ops.control.http.router import Router
from nanny_ops.control.orders import output
from nanny_ops.control.orders.store.output_store import Outputs, Stream
from nanny_ops.control.patching import result
from nanny_ops.control.state import Control, outputs_of
from nanny_ops.errors import Conflict, NotFound
from nanny_ops.protocol.operation import ENDED, OutputChunk, Status
from nanny_ops.protocol.text.clock import stamp_optional

router = Router(tags=["output"])
HEADERS = {
    # The text comes from a machine that may be compromised: a browser must only display it.
    "X-Content-Type-Options": "nosniff",
    "Content-Security-Policy": "sandbox; default-src 'none'",
    "Cache-Control": "no-store",
    "Accept-Ranges": "bytes",
}
TEXT: dict[int | str, dict[str, Any]] = {
    200: {"content": {"text/plain": {"schema": {"type": "string"}}}, "description": "The output, from offset on"},
    206: {"content": {"text/plain": {"schema": {"type": "string"}}}, "description": "The requested range"},
    403: {"description": "Only operators of the team and the user who started the task may read its output"},
    404: {"description": "No such task, or it ended without any output"},
    416: {"description": "The range starts beyond the end"},
}
Offset = Annotated[int, Query(ge=0, le=2**53, description="Bytes to skip, to follow a growing output.")]
Range = Annotated[str | None, Header(max_length=128)]


@router.get("/api/patches/{operation_id}/stdout", response_class=Response, responses=TEXT)
async def get_patch_stdout(
    operation_id: str,
    person: AsPerson,
    control: Control,
    offset: Offset = 0,
    range: Range = None,  # noqa: A002
) -> Response:
    """Show the script's standard output; while it runs, the output so far."""
    return await _show(operation_id, person, control, "stdout", _window(offset, range))


@router.get("/api/patches/{operation_id}/stderr", response_class=Response, responses=TEXT)
async def get_patch_stderr(
    operation_id: str,
    person: AsPerson,
    control: Control,
    offset: Offset = 0,
    range: Range = None,  # noqa: A002
) -> Response:
    """Show the script's standard error; while it runs, the output so far."""
    return await _show(operation_id, person, control, "stderr", _window(offset, range))


@router.post(
    "/api/operations/{operation_id}/output",
    status_code=204,
    response_class=Response,
    responses={
        **FLAT,
        403: {"description": "Another agent's task"},
        404: {"description": "No such task"},
        409: {"description": "The task has ended, or the chunk leaves a gap; details.expected is the offset"},
        503: {"description": "It cannot be stored now; see Retry-After"},
    },
)
async def append_operation_output(operation_id: str, body: OutputChunk, agent: AsAgent, control: Control) -> Response:
    """Store a chunk of a running script's output; a repeated chunk is stored once."""
    order = await control.database.read(lambda tx: result.with_script(tx, agent, operation_id))
    if Status(order.status) in ENDED:
        raise Conflict(f"The task is {order.status}.", status=order.status)
    size = await asyncio.to_thread(_append, outputs_of(control), order.id, body)
    await control.database.write(
        lambda tx: result.report_output(tx, agent, order.id, body.stream, size, control.clock()), durable=False
    )
    return Response(status_code=204)


def _append(outputs: Outputs, operation_id: str, chunk: OutputChunk) -> int:
    """Store a chunk and return the number of bytes that are now final."""
    outputs.append(operation_id, chunk.stream, chunk.offset, chunk.text.encode("utf-8", "replace"))
    return outputs.stable_size(operation_id, chunk.stream)


Window = tuple[int, int | None, bool]


async def _show(operation_id: str, person: AsPerson, control: Control, stream: Stream, window: Window) -> Response:
    order = await control.database.read(
        lambda tx: output.readable(tx, person, operation_id, "patch", stream, control.clock())
    )
    receipt = order.receipt
    file = await asyncio.to_thread(outputs_of(control).open, order.id, receipt, stream)
    headers = {**HEADERS, "X-Operation-Status": order.status}
    if file is None:
        if order.outputs_dropped_at is not None:
            raise NotFound(f"What the script printed was deleted on {stamp_optional(order.outputs_dropped_at)}.")
        if Status(order.status) in ENDED:
            raise NotFound(f"The task is {order.status} and left no {stream}.")
        return Response(b"", media_type="text/plain", headers=headers)
    return await asyncio.to_thread(_answer, file, window, headers)


def _window(offset: int, range_header: str | None) -> Window:
    """Return the first byte, the last byte if there is one, and whether a range was requested (RFC 9110, 14)."""
    wanted = parse_range(range_header)
    if wanted is None or wanted.first is None:  # an output that grows has no fixed end for a suffix
        return offset, None, False
    if wanted.last is not None and wanted.last < wanted.first:  # an invalid range is ignored, as the RFC says
        return offset, None, False
    return wanted.first, wanted.last, True


def _answer(file: BinaryIO, window: Window, headers: dict[str, str]) -> Response:
    size = file.seek(0, os.SEEK_END)
    start, last, partial = window
    headers["X-Output-Size"] = str(size)
    if partial and start >= size:
        file.close()
        return Response(status_code=416, headers={**headers, "Content-Range": f"bytes */{size}"})
    start = min(start, size)
    end = size if last is None else min(size, last + 1)
    if partial:
        headers["Content-Range"] = f"bytes {start}-{end - 1}/{size}"
    return FilePart(file, start, end, 206 if partial else 200, headers, "text/plain")
