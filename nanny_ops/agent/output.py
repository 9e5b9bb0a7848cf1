"""Live output of a running script: best effort, bounded, and never blocking the result."""

import codecs
import logging
from collections.abc import Sequence
from pathlib import Path
from typing import Literal

from nanny_ops.agent.client import ApiClient
from nanny_ops.errors import AgentError, Rejected
from nanny_ops.protocol.operation import OutputChunk
from nanny_ops.protocol.patch_report import Step
from nanny_ops.protocol.text.redaction import masked_piece
from nanny_ops.protocol.watch import JobSteps

log = logging.getLogger(__name__)
#: Maximum bytes per request, and per stream in total.
CHUNK, LIVE_CAP = 32 * 1024, 1024 * 1024
#: Rounds skipped after a failed one.
PAUSE = 15
#: A longer word at the end of a growing file is sent without waiting for its end.
MAX_WORD = 512


class OutputFeed:
    """Sends what was appended to the two output files since the last round."""

    def __init__(self, client: ApiClient, operation_id: str) -> None:
        """Store the operation without sending anything."""
        self._client, self._order = client, f"/api/operations/{operation_id}"
        self._path = f"{self._order}/output"
        self._offsets: dict[Literal["stdout", "stderr"], int] = {"stdout": 0, "stderr": 0}
        self._pause = 0
        self._has_ended = False
        self._steps: list[Step] = []

    async def push(self, stdout_path: str, stderr_path: str, steps: Sequence[Step] = ()) -> None:
        """Send at most one chunk of each file, and the job's steps if changed; failures are retried later."""
        if self._pause:
            self._pause -= 1
            return
        try:
            await self._report(list(steps))
            await self._stream("stdout", stdout_path)
            await self._stream("stderr", stderr_path)
        except AgentError as error:
            self._pause = PAUSE
            log.info("event=output_held path=%s reason=%r", self._path, error.message)

    async def finish(self, stdout_path: str, stderr_path: str) -> None:
        """Send what is left of both files, up to the limit of each."""
        self._has_ended = True
        for _ in range(LIVE_CAP // CHUNK):
            before = dict(self._offsets)
            await self.push(stdout_path, stderr_path)
            if self._offsets == before:
                return

    async def _report(self, steps: list[Step]) -> None:
        if steps == self._steps:
            return
        try:
            await self._client.request("POST", f"{self._order}/steps", body=JobSteps(steps=steps), tries=1)
        except Rejected as error:  # a control plane that does not know of steps, or the order has ended there
            log.info("event=steps_refused path=%s reason=%r", self._order, error.message)
        self._steps = steps

    async def _stream(self, stream: Literal["stdout", "stderr"], path: str) -> None:
        offset = self._offsets[stream]
        chunk = _read(path, offset) if path and offset < LIVE_CAP else b""
        if len(chunk) < CHUNK and not self._has_ended:
            chunk = _whole_words(chunk)
        text, used = decode(chunk)
        if used:
            body = OutputChunk(stream=stream, offset=offset, text=text)
            await self._client.request("POST", self._path, body=body, tries=1)
            self._offsets[stream] = offset + used


def _limit_steps(error: UnicodeError) -> tuple[str, int]:
    if not isinstance(error, UnicodeDecodeError):
        raise error
    return "?" * (error.end - error.start), error.end


#: Replaces each undecodable byte with a question mark, which preserves offsets in the output.
codecs.register_error("as-many", _limit_steps)


def decode(chunk: bytes) -> tuple[str, int]:
    """Return the text of ``chunk`` and the bytes consumed; an incomplete last character is left for later."""
    text, used = codecs.utf_8_decode(chunk, "as-many", False)
    return text, used


def _whole_words(chunk: bytes) -> bytes:
    """Return a chunk without its unfinished last word, which may still turn out to be a secret."""
    end = max(chunk.rfind(space) for space in b" \t\r\n") + 1
    return chunk[:end] if len(chunk) - end <= MAX_WORD else chunk


def _read(path: str, offset: int) -> bytes:
    try:
        with Path(path).open("rb") as file:
            return masked_piece(file, offset, CHUNK)
    except OSError:
        return b""
