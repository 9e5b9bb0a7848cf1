"""Jobs that were started and then deleted, recorded so that none is started twice."""

import os
import threading
from pathlib import Path

from nanny_ops.errors import MachineError

#: Maximum number of IDs; the oldest are dropped.
CAP = 10_000


class CompletedJobs:
    """A file with one ID per line, replaced atomically."""

    def __init__(self, path: Path, cap: int = CAP) -> None:
        """Store the path without reading the file."""
        self._path, self._cap, self._lock = path, cap, threading.Lock()

    def __contains__(self, job_id: str) -> bool:
        """Return whether a job is recorded. Raises MachineError if the file cannot be read."""
        return job_id in self._read()

    def add(self, job_id: str) -> None:
        """Record a job and sync it to disk. Raises MachineError."""
        with self._lock:
            known = self._read()
            if job_id not in known:
                self._write([*known, job_id][-self._cap :])

    def _read(self) -> list[str]:
        try:
            return self._path.read_text("ascii").split()
        except FileNotFoundError:
            return []
        except (OSError, ValueError) as error:
            raise MachineError(f"{self._path} cannot be read: {error}") from error

    def _write(self, known: list[str]) -> None:
        draft = self._path.with_name(self._path.name + ".new")
        try:
            with draft.open("w") as file:
                file.write("\n".join(known) + "\n")
                file.flush()
                os.fsync(file.fileno())
            draft.replace(self._path)
        except OSError as error:
            raise MachineError(f"{self._path} cannot be written: {error.strerror}.") from error
