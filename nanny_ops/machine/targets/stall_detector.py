"""Detect a stalled script: its output files have stopped growing.

While a stall lasts it is recorded in a small file of the job, so that users see it before the job ends.
"""

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from pathlib import Path

from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.text import clock
from nanny_ops.protocol.text.local_times import moment
from nanny_ops.protocol.text.redaction import MAX_LINE, masked_end

#: The file's name, bytes read from the end of each output, and how many last lines are reported.
NAME, TAIL, LINES = "silent", 4096, 3
#: Characters of one line, and bytes of the whole file.
LINE, CAP = 200, 4096


@dataclass
class StallDetector:
    """Watches files of at most ``cap`` bytes; ``limit`` and ``longest`` in seconds, a ``limit`` of 0 disables it."""

    files: Sequence[Path]
    limit: float
    cap: int
    on_stall: Callable[[float], None] = lambda _seconds: None
    #: Called when output resumes after a reported stall.
    over: Callable[[], None] = lambda: None
    tick: Callable[[], float] = time.monotonic
    longest: float = 0.0
    _sizes: tuple[int, ...] = ()
    _since: float | None = field(default=None)
    _reported: bool = False

    def poll(self) -> None:
        """Compare with the last poll; report each stall that exceeds the limit once."""
        now, sizes = self.tick(), tuple(_size(file) for file in self.files)
        if self._since is None or sizes != self._sizes or any(size >= self.cap for size in sizes):
            if self._reported:
                self.over()
            self._sizes, self._since, self._reported = sizes, now, False
            return
        silent = now - self._since
        self.longest = max(self.longest, silent)
        if self.limit and silent >= self.limit and not self._reported:
            self._reported = True
            self.on_stall(silent)


@dataclass(frozen=True)
class Notice:
    """Records stalls: the current one in the job's ``directory``, all of them in its ``notes``."""

    directory: Path
    notes: list[str]
    now: Callable[[], datetime] = clock.now
    log: Callable[[BaseException], None] = lambda _wrong: None

    def begun(self, seconds: float, prefix: str = "") -> None:
        """Record that a script has printed nothing for so long; ``prefix`` is that of its outputs' names."""
        try:
            message = write(self.directory, seconds, self.now(), prefix)
        except OSError as error:  # the script and its supervisor continue
            self.log(error)
            message = f"The script had printed nothing for {seconds:.0f} s."
        self.notes.append(f"stalled: {message}")

    def over(self) -> None:
        """Clear the stall: the script has printed something, or has ended."""
        try:
            (self.directory / NAME).unlink(missing_ok=True)
        except OSError as error:
            self.log(error)


def write(directory: Path, seconds: float, now: datetime, prefix: str = "") -> str:
    """Record a stall in a job's directory and return its message. Raises OSError."""
    since = moment(now - timedelta(seconds=seconds))
    last = [line for name in ("stdout", "stderr") for line in _last_lines(directory / f"{prefix}{name}")]
    suffix = f" Its last output: {' | '.join(last)}" if last else " It has printed nothing at all."
    subject = f"The script of {prefix.rstrip('.')}" if prefix else "The script"
    message = f"{subject} has printed nothing since {since}.{suffix}"
    (directory / NAME).write_text(message)
    return message


def read(directory: Path) -> str:
    """Return the message about a current stall; empty if there is none."""
    try:
        with (directory / NAME).open("rb") as file:
            return plain(file.read(CAP).decode("utf-8", "replace"))
    except FileNotFoundError:
        return ""


def _last_lines(file: Path) -> list[str]:
    try:
        with file.open("rb") as opened:
            opened.seek(max(0, _size(file) - TAIL - MAX_LINE))
            text = masked_end(opened.read(TAIL + MAX_LINE), TAIL).decode("utf-8", "replace")
    except FileNotFoundError:
        return []
    lines = [plain(line.strip()) for line in text.splitlines() if line.strip()]
    return [line[:LINE] for line in lines if not line.startswith("nanny-note ")][-LINES:]


def _size(file: Path) -> int:
    try:
        return file.stat().st_size
    except FileNotFoundError:
        return 0
