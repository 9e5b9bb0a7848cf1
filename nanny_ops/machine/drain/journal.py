"""What an evacuation has changed, written down before each change.

A restoration undoes this and nothing else. So a flag that an admin had set stays set, and the local policy can allow
restorations at any time.
"""

import threading
from pathlib import Path

import msgspec

from nanny_ops.errors import MachineError
from nanny_ops.machine.system import atomic_file
from nanny_ops.protocol.logic import drain_changes

NAME = "drain.json"
#: Prefixes of a guest's ID: it belongs on this node; it ran when its unfinished migration began.
HOME, MOVING = "home:", "moving:"
#: Prefixes of a guest's ID and times: when its unfinished migration began; from when to when a failed one left it down.
_SINCE, _DOWN = "since:", "down:"
#: The prefixes of the entries that are settings of the cluster.
_SETTINGS = tuple(drain_changes.SETTINGS)


class Journal:
    """The entries of one maintenance. Thread-safe.

    It takes over the settings that an earlier one has not undone, because it was aborted by force or the control plane
    has lost it. Otherwise they would count as an admin's, and stay for ever. That one's guests stay where they are.
    """

    def __init__(self, jobs_dir: Path, maintenance_id: str) -> None:
        """Read the file. Raises MachineError, OSError."""
        self._path, self._id, self._lock = jobs_dir.parent / NAME, maintenance_id, threading.Lock()
        try:
            stored = msgspec.json.decode(self._path.read_bytes(), type=dict[str, frozenset[str]])
        except FileNotFoundError:
            stored = {}
        except msgspec.DecodeError as error:
            raise MachineError(f"{self._path} is damaged; restore the node by hand and delete it.") from error
        earlier = (entry for key, entries in stored.items() if key != maintenance_id for entry in entries)
        inherited = sorted(entry for entry in earlier if entry.startswith(_SETTINGS))
        self.entries = stored.get(maintenance_id, frozenset(inherited))
        #: Names of the settings that were taken over; empty once this maintenance has written the file.
        self.inherited = drain_changes.names(inherited)

    @property
    def settings(self) -> list[str]:
        """Return the entries that are settings of the cluster."""
        return sorted(entry for entry in self.entries if entry.startswith(_SETTINGS))

    @property
    def guests(self) -> list[int]:
        """Return the guests that belong on this node."""
        return self.vmids(HOME)

    def values(self, prefix: str) -> list[str]:
        """Return what follows a prefix in the entries that have it."""
        return sorted(entry.removeprefix(prefix) for entry in self.entries if entry.startswith(prefix))

    def vmids(self, prefix: str) -> list[int]:
        """Return the guests that have an entry with a prefix."""
        return sorted(map(int, self.values(prefix)))

    def begin_move(self, vmid: int, now: float) -> None:
        """Note that a running guest is about to move, at a time in seconds since the epoch. Raises OSError."""
        self.add(f"{MOVING}{vmid}", f"{_SINCE}{vmid}:{now:.0f}")

    def end_move(self, vmid: int, up_since: float = 0) -> None:
        """Close the entry of a move; if it has failed, ``up_since`` is when its guest last started. Raises OSError."""
        began = self.values(f"{_SINCE}{vmid}:")
        self.add(*(f"{_DOWN}{vmid}:{since}-{up_since:.0f}" for since in began if up_since > int(since)))
        self.remove(f"{MOVING}{vmid}", *(f"{_SINCE}{vmid}:{since}" for since in began))

    def downtime(self, vmid: int, up_since: float) -> int:
        """Return the seconds for which failed moves have left a guest down; one that is down is up since now."""
        spans = [span.split("-") for span in self.values(f"{_DOWN}{vmid}:")]
        unfinished = sum(max(0, int(up_since) - int(since)) for since in self.values(f"{_SINCE}{vmid}:"))
        return unfinished + sum(int(end) - int(start) for start, end in spans)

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
