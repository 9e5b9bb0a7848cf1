"""What an evacuation has changed, written down before each change.

A restoration undoes this and nothing else. So a flag that an admin had set stays set, and the local policy can allow
restorations at any time.
"""

import threading
from pathlib import Path

import msgspec

from nanny_ops.errors import MachineError
from nanny_ops.machine import atomic_file

NAME = "drain.json"
NOOUT, HA_MODE = "noout", "ha-mode"
#: Prefixes of a guest's ID: it belongs on this node; it ran when its unfinished migration began.
HOME, MOVING = "home:", "moving:"


class Journal:
    """The entries of one maintenance; those of an earlier one are dropped. Thread-safe."""

    def __init__(self, jobs_dir: Path, maintenance_id: str) -> None:
        """Read the file. Raises MachineError, OSError."""
        self._path, self._id, self._lock = jobs_dir.parent / NAME, maintenance_id, threading.Lock()
        try:
            stored = msgspec.json.decode(self._path.read_bytes(), type=dict[str, frozenset[str]])
        except FileNotFoundError:
            stored = {}
        except msgspec.DecodeError as error:
            raise MachineError(f"{self._path} is damaged; restore the node by hand and delete it.") from error
        self.entries = stored.get(maintenance_id, frozenset())

    @property
    def guests(self) -> list[int]:
        """Return the guests that belong on this node."""
        return sorted(int(entry.removeprefix(HOME)) for entry in self.entries if entry.startswith(HOME))

    def add(self, *entries: str) -> None:
        """Add entries durably. Raises OSError."""
        with self._lock:
            self._write(self.entries.union(entries))

    def remove(self, *entries: str) -> None:
        """Remove entries durably. Raises OSError."""
        with self._lock:
            self._write(self.entries.difference(entries))

    def _write(self, entries: frozenset[str]) -> None:
        if entries != self.entries:
            atomic_file.replace(self._path, msgspec.json.encode({self._id: sorted(entries)}))
            self.entries = entries
