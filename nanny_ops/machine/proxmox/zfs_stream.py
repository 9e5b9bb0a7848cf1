"""Save what a ZFS volume has changed since a snapshot in a file, and leave no newer snapshot behind.

ZFS rolls back only to its newest snapshot, and a clone would keep a snapshot from its removal. A file blocks nothing.
It lies in the storage's own dataset, so it has the encryption of the volumes, and does not fill the node's root.
"""

import sys
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from nanny_ops.errors import MachineError, ProxmoxError
from nanny_ops.machine.proxmox import zfs
from nanny_ops.machine.run import ProcessResult, run, run_to_files
from nanny_ops.machine.system import atomic_file
from nanny_ops.protocol.kept_state import is_kept_state
from nanny_ops.protocol.logic.package_list import plain

#: The folder of the streams, in the dataset of a storage.
FOLDER = "nanny-kept"
#: The file that a stream's folder has until the stream is complete.
LOG = "send.log"
#: Seconds for a command that waits for one transaction of the pool, and for a stream.
SECONDS, SEND_SECONDS = 300, 4 * 3600


@dataclass(frozen=True)
class Source:
    """The dataset of a volume, and the folder in which its storage is mounted."""

    dataset: str
    mount_point: Path

    def folder(self, name: str) -> Path:
        """Return the folder of a kept state."""
        return self.mount_point / FOLDER / name

    def file(self, name: str) -> Path:
        """Return the file with this volume's part of a kept state."""
        return self.folder(name) / f"{self.dataset.rpartition('/')[2]}.zfs"


def mount_point(pool: str) -> Path:
    """Return where the dataset of a storage is mounted. Raises ProxmoxError if it is not."""
    path = _get(pool, "mountpoint")
    if _get(pool, "mounted") != "yes" or not path.startswith("/"):
        raise ProxmoxError(f"The ZFS dataset {pool} is not mounted, so it cannot hold a file.")
    return Path(path)


def available(pool: str) -> int:
    """Return the bytes that a dataset may still take. Raises ProxmoxError."""
    return _number(pool, "available")


def written_since(dataset: str, base: str) -> int:
    """Return the bytes that a dataset has written since a snapshot. Raises ProxmoxError."""
    return _number(dataset, f"written@{base}")


def save(sources: Sequence[Source], base: str, name: str) -> None:
    """Write the changes since ``base`` to disk. Raises ProxmoxError, OSError; the caller then removes the folders."""
    by_pool = defaultdict(list)
    for source in sources:
        by_pool[source.dataset.partition("/")[0]].append(f"{source.dataset}@{name}")
    try:
        for snapshots in by_pool.values():  # one command takes all at the same instant, but only within a pool
            _zfs("snapshot", *snapshots)
        for source in sources:
            _send(source, base, name)
    finally:
        for source in sources:
            remove_leftovers(source.dataset)


def remove_leftovers(dataset: str) -> None:
    """Destroy the snapshots from which streams were written, also those of a killed job. Raises ProxmoxError."""
    for snapshot in zfs.list_snapshots(dataset):
        if zfs.is_stream_source(snapshot.name):
            _zfs("destroy", f"{dataset}@{snapshot.name}")


def is_folder(path: Path) -> bool:
    """Return whether a path has the form of the folder of a kept state."""
    return path.is_absolute() and path.parent.name == FOLDER and is_kept_state(path.name)


def _send(source: Source, base: str, name: str) -> None:
    file, log = source.file(name), source.folder(name) / LOG
    for folder in (file.parent.parent, file.parent):  # the stream has all secrets of the guest
        folder.mkdir(mode=0o700, exist_ok=True)
    # Without -L, a dataset with large blocks refuses its own stream. With -c, the file is as small as the data on disk.
    argv = ["zfs", "send", "-L", "-c", "-i", f"{source.dataset}@{base}", f"{source.dataset}@{name}"]
    try:
        result = run_to_files(
            argv, timeout=SEND_SECONDS, stdout=file, stderr=log, cap=sys.maxsize, stopping=lambda: False
        )
    except MachineError as error:
        raise ProxmoxError(error.message) from error
    _check(result)
    log.unlink()
    for folder in (file.parent, file.parent.parent, source.mount_point):
        atomic_file.sync_folder(folder)


def _get(dataset: str, name: str) -> str:
    return _zfs("get", "-H", "-p", "-o", "value", name, dataset)


def _number(dataset: str, name: str) -> int:
    if not (value := _get(dataset, name)).isdecimal():
        raise ProxmoxError(f"ZFS reports no value of {name} for {dataset}.")
    return int(value)


def _zfs(*words: str) -> str:
    try:
        result = run(["zfs", *words], timeout=SECONDS)
    except MachineError as error:
        raise ProxmoxError(error.message) from error
    _check(result)
    return result.stdout.decode("utf-8", "replace").strip()


def _check(result: ProcessResult) -> None:
    if result.exit_code != 0 or result.write_error:
        said = result.write_error or plain(result.stderr.decode("utf-8", "replace").strip()[:200])
        raise ProxmoxError(f"'zfs {result.argv[1]}' failed: {said.rstrip('.') or 'it did not end in time'}.")
