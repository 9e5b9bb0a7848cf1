"""Records of the snapshots that nanny-ops created: one file each, written before the request to Proxmox VE.

Only recorded snapshots are ever removed; a matching name alone is not enough.
"""

import json
import re
from dataclasses import asdict, dataclass, field
from pathlib import Path

import msgspec

from nanny_ops.machine.system import atomic_file

_NAME = re.compile(r"[A-Za-z][A-Za-z0-9_-]{1,39}")
#: The folders of the records of snapshots, of backups, and of kept states, which no count of snapshots includes.
FOLDER, BACKUPS, KEPT_STATES = "snapshots", "backups", "kept-states"


@dataclass(frozen=True, kw_only=True)
class Record:
    """A snapshot that nanny-ops requested; ``made`` is the time of the request in seconds since the epoch."""

    vmid: int
    name: str
    job_id: str
    made: float
    #: True until its patch has succeeded. Later jobs leave such a snapshot: it may be the only way back.
    #: Of a backup: whether the last patch that made one was told that this one is needed.
    pinned: bool = False
    #: The size and time of each file with state outside the snapshot, and the node's mount of each bind mount's source.
    stamps: dict[str, str] = field(default_factory=dict)
    sources: dict[str, str] = field(default_factory=dict)
    #: Of a kept state in ZFS streams: the snapshot from which its changes count, and the folders of its files.
    base: str = ""
    folders: list[str] = field(default_factory=list)


class Records:
    """All records, in a folder beside the jobs folder, so that they outlive their jobs."""

    def __init__(self, jobs_dir: Path, folder: str = FOLDER) -> None:
        """Use the folder beside ``jobs_dir``."""
        self._folder = jobs_dir.parent / folder

    def add(self, record: Record) -> None:
        """Write a record to disk. Raises OSError."""
        self._folder.mkdir(mode=0o700, exist_ok=True)
        # After an upgrade is undone, the earlier agent skips a record with a field that it does not know.
        fields = {name: value for name, value in asdict(record).items() if value not in ({}, [], "")}
        atomic_file.replace(self._path(record), json.dumps(fields).encode())

    def remove(self, record: Record) -> None:
        """Delete the record of a snapshot that does not exist any more. Raises OSError."""
        self._path(record).unlink(missing_ok=True)

    def of(self, vmid: int | None) -> list[Record]:
        """Return the records of a guest, or of all, oldest first, without the :meth:`unreadable` ones."""
        records = filter(None, map(_read, self._folder.glob(f"{vmid or '*'}.*.json")))
        valid = (record for record in records if vmid in (record.vmid, None) and _NAME.fullmatch(record.name))
        return sorted(valid, key=lambda record: (record.made, record.name))

    def unreadable(self, vmid: int) -> dict[str, Path]:
        """Return the files of a guest's records that cannot be read, by the names of their snapshots."""
        paths = sorted(self._folder.glob(f"{vmid}.*.json"))
        return {path.stem.partition(".")[2]: path for path in paths if _read(path) is None}

    def named(self, vmid: int, name: str) -> Record | None:
        """Return the record of one snapshot; None if another node has made it."""
        return next((record for record in self.of(vmid) if record.name == name), None)

    def _path(self, record: Record) -> Path:
        return self._folder / f"{record.vmid}.{record.name}.json"


def _read(path: Path) -> Record | None:
    try:
        return msgspec.json.decode(path.read_bytes(), type=Record)
    except (OSError, ValueError):
        return None
