"""What the node remembers of each target's pins, in a folder beside the jobs.

``TARGET.txt`` has the pins that were last seen, which :mod:`nanny_ops.machine.remains` lists at an uninstall.
``TARGET.known`` also has the earlier ones, which an order may restore after a rollback has removed them.
``TARGET.json`` has what to pin if an order rolls the last patches back, so that such an order names no version.
"""

from collections.abc import Sequence
from pathlib import Path

import msgspec

from nanny_ops.machine.procedure.pins.pin_file import Content
from nanny_ops.machine.system import atomic_file
from nanny_ops.protocol.pins import MAX_PINS, is_exact

FOLDER = "pins"
MAX_PATCHES = 20


class Record:
    """The record of one target."""

    def __init__(self, jobs_dir: Path, vmid: int | None) -> None:
        """Use the files of a guest, or without a VMID those of the host."""
        self._seen = jobs_dir.with_name(FOLDER) / f"{vmid or 'host'}.txt"
        self._patches = self._seen.with_suffix(".json")
        self._known = self._seen.with_suffix(".known")

    def seen(self) -> list[str]:
        """Return the pins of versions that the target had at the last look."""
        return _pins_in(self._seen)

    def known(self) -> list[str]:
        """Return those together with its earlier pins, the newest first."""
        return list(dict.fromkeys([*self.seen(), *_pins_in(self._known)]))[:MAX_PINS]

    def note_seen(self, pins: Sequence[str]) -> None:
        """Store the pins that the target has. Raises OSError."""
        if not set(pins).issuperset(self.seen()):
            _write(self._known, " ".join(self.known()).encode())
        if pins:
            _write(self._seen, " ".join(pins).encode())
        else:
            self._seen.unlink(missing_ok=True)

    def add_patch(self, job_id: str, after_rollback: Content) -> None:
        """Store what to pin after the rollback of a patch. Raises OSError."""
        patches = [*self._read(), (job_id, after_rollback)]
        _write(self._patches, msgspec.json.encode(patches[-MAX_PATCHES:]))

    def after_rollback(self, job_id: str) -> Content | None:
        """Return what to pin once a patch and all later ones are undone; None if that patch is not recorded."""
        patches = self._read()
        ids = [key for key, _ in patches]
        if job_id not in ids:
            return None
        undone = [content for _, content in patches[ids.index(job_id) :]]
        return Content(
            add=[pin for content in undone for pin in content.add],
            keep=undone[-1].keep,
            offered=[pin for content in undone for pin in content.offered],
        )

    def _read(self) -> list[tuple[str, Content]]:
        try:
            return msgspec.json.decode(self._patches.read_bytes(), type=list[tuple[str, Content]])
        except (OSError, msgspec.DecodeError):  # the next patch then brings the pins
            return []


def _pins_in(path: Path) -> list[str]:
    try:
        return list(filter(is_exact, path.read_text(errors="replace").split()))
    except OSError:  # the next patch then brings the pins
        return []


def _write(path: Path, content: bytes) -> None:
    path.parent.mkdir(mode=0o700, exist_ok=True)
    atomic_file.replace(path, content)
