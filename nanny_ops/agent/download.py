"""Resumable download of a large file over an unreliable link.

There is no total timeout. Instead, it requires a minimum of bytes per minute and limits attempts without progress.
"""

import hashlib
import logging
import shutil
from collections.abc import AsyncIterator, Awaitable, Callable
from datetime import datetime, timedelta
from pathlib import Path
from typing import BinaryIO

from nanny_ops.agent import backoff
from nanny_ops.agent.client import ApiClient
from nanny_ops.agent.order import Refused
from nanny_ops.errors import ForeignHost, Rejected, Unreachable
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.release import ARCHIVE_CAP

log = logging.getLogger(__name__)
#: Minimum bytes per window and per attempt: 12 MB then take at most seven hours.
MIN_BYTES, WINDOW = 32 * 1024, timedelta(seconds=60)
#: Consecutive attempts below that minimum before giving up.
TRIES = 8
#: HTTP status for a range that starts at the end of the file.
RANGE_NOT_SATISFIABLE = 416
#: Bytes of disk space to leave free.
RESERVE = 32 * 2**20


class Download:
    """Downloads one file of known size and checksum; a partial file survives restarts."""

    def __init__(
        self,
        client: ApiClient,
        *,
        now: Callable[[], datetime],
        sleep: Callable[[float], Awaitable[None]],
        random: backoff.Random = lambda: 0.5,
        free: Callable[[Path], int] = lambda folder: shutil.disk_usage(folder).free,
    ) -> None:
        """Store the client and the clock."""
        self._client, self._now, self._sleep, self._random, self._free = client, now, sleep, random, free

    async def fetch(self, url: str, target: Path, size: int, sha256: str) -> None:
        """Download the file to ``target``. Raises Refused with an outcome, AgentRevoked."""
        if not 0 < size <= ARCHIVE_CAP:
            raise Refused(Outcome.REFUSED, f"An archive of {size} bytes is not fetched.")
        have, problem, empty, retry_after = _size(target), "", 0, 0.0
        if self._free(target.parent) < size - have + RESERVE:
            raise Refused(Outcome.DISK_FULL, f"{target.parent} has no space for {size} bytes.")
        while have < size and empty < TRIES:
            if empty or problem:
                await self._sleep(max(retry_after, backoff.delay(empty, self._random)))
            retry_after = 0.0
            try:
                await self._resume(url, target, have, size)
            except Unreachable as error:
                problem = error.message
            except (Rejected, ForeignHost) as error:
                if error.details.get("status") == RANGE_NOT_SATISFIABLE:
                    raise _too_short(target, have, size) from error
                problem, retry_after = self._check_retryable(error), error.details.get("retry_after") or 0.0
            except OSError as error:
                raise Refused(Outcome.DISK_FULL, f"The release cannot be written: {error}") from error
            grown = _size(target)
            empty, have = (0 if grown - have >= MIN_BYTES else empty + 1), grown
            log.info("event=download have=%d of=%d reason=%r", have, size, problem)
        if have < size:
            raise Refused(Outcome.TIMED_OUT, f"The download stalled after {have} of {size} bytes: {problem}")
        _check(target, sha256)

    def _check_retryable(self, error: Rejected | ForeignHost) -> str:
        """Return why this attempt failed. Raises Refused if a retry would not help."""
        status = error.details.get("status")
        if isinstance(status, int) and backoff.is_retryable(status):
            return error.message
        raise Refused(Outcome.REFUSED, error.message) from error

    async def _resume(self, url: str, target: Path, have: int, size: int) -> None:
        async with self._client.download(url, have) as (status, chunks):
            with target.open("ab") as file:
                if status == 200:  # the server does not support ranges and starts over
                    have = file.truncate(0)
                await self._receive(file, chunks, have, size)

    async def _receive(self, file: BinaryIO, chunks: AsyncIterator[bytes], have: int, size: int) -> None:
        since, mark = self._now(), have
        async for chunk in chunks:
            have += len(chunk)
            if have > size:
                file.truncate(0)
                raise Refused(Outcome.CHECKSUM_MISMATCH, f"Received more than the {size} bytes expected.")
            file.write(chunk)
            if self._now() - since >= WINDOW:
                if have - mark < MIN_BYTES:
                    raise Unreachable(f"Only {have - mark} bytes were received in {WINDOW.seconds} s.")
                since, mark = self._now(), have


def _size(target: Path) -> int:
    try:
        return target.stat().st_size
    except FileNotFoundError:
        return 0


def _too_short(target: Path, have: int, size: int) -> Refused:
    """Delete an archive that is shorter than announced, and return the error."""
    target.unlink(missing_ok=True)
    message = f"The archive ends after {have} of the {size} bytes expected; it was not unpacked."
    return Refused(Outcome.CHECKSUM_MISMATCH, message)


def _check(target: Path, sha256: str) -> None:
    with target.open("rb") as file:
        digest = hashlib.file_digest(file, "sha256").hexdigest()
    if digest != sha256:
        target.unlink()
        message = f"The archive's SHA-256 is {digest}, but {sha256[:64]} was requested; it was not unpacked."
        raise Refused(Outcome.CHECKSUM_MISMATCH, message)
