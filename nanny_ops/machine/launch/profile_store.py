"""The profiles of this host and its guests: one file for each target, beside the jobs folder.

They are kept on the node, so that a check writes nothing in a guest, and a guest with a full disk keeps its history.
"""

import contextlib
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from nanny_ops.diagnosis import profile_history
from nanny_ops.diagnosis.profile import Profile
from nanny_ops.diagnosis.profile_history import KEPT, History
from nanny_ops.machine.system import atomic_file
from nanny_ops.machine.trust.policy import HOST

FOLDER = "profiles"


@dataclass(frozen=True)
class ProfileStore:
    """The histories below a state directory."""

    state_dir: Path

    def read(self, vmid: int | None) -> History | None:
        """Return the history of a target; None if it has none or it is damaged. Raises OSError."""
        try:
            return profile_history.from_text(self._path(vmid).read_text("ascii", "replace"))
        except FileNotFoundError:
            return None

    def add(self, vmid: int | None, profiles: Sequence[tuple[Profile, datetime]]) -> None:
        """Add profiles with their times, and remove the files of guests that have gone. Raises OSError."""
        history, path = self.read(vmid), self._path(vmid)
        for taken, at in profiles:
            history = profile_history.updated(history, taken, at)
        if history is None:
            return
        path.parent.mkdir(mode=0o700, exist_ok=True)
        atomic_file.replace(path, profile_history.to_text(history).encode())
        oldest = path.stat().st_mtime - KEPT.total_seconds()
        for other in path.parent.iterdir():
            with contextlib.suppress(FileNotFoundError):  # the job of another target is at work too
                if other.stat().st_mtime < oldest:
                    other.unlink()

    def note_repair(self, vmid: int | None) -> None:
        """Record that packages were changed back, which explains the return of a missing service. Raises OSError."""
        if (history := self.read(vmid)) is not None:
            atomic_file.replace(
                self._path(vmid), profile_history.to_text(profile_history.after_repair(history)).encode()
            )

    def _path(self, vmid: int | None) -> Path:
        return self.state_dir / FOLDER / (HOST if vmid is None else str(vmid))
