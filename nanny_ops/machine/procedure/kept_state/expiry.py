"""Remove kept states from a node, and spare the snapshots that they need.

Only the control plane knows whether a state is still needed, so a node removes a readable one only on its order.
"""

import shutil
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path

from nanny_ops.errors import SnapshotHeld
from nanny_ops.machine.procedure.snapshot_record import KEPT_STATES, Record, Records
from nanny_ops.machine.proxmox import pending, zfs, zfs_stream
from nanny_ops.protocol.kept_state import LIFETIME


def check_not_needed(jobs_dir: Path, vmid: int, name: str) -> None:
    """Raise SnapshotHeld if a stream can only be read together with this snapshot, or if that is unknown."""
    records = Records(jobs_dir, KEPT_STATES)
    for record in records.of(vmid):
        if record.base == name and not all(_was_removed(Path(folder)) for folder in record.folders):
            raise SnapshotHeld(f"Snapshot {name} stays for now, since the kept state {record.name} needs it.")
    for kept, path in records.unreadable(vmid).items():
        if zfs.is_stream_source(kept):
            raise SnapshotHeld(f"Snapshot {name} stays, since a kept state may need it. {why_unknown(kept, path)}")


def why_unknown(name: str, record: Path) -> str:
    """Return what an admin does about a stream whose record cannot be read."""
    return (
        f"The record {record} cannot be read. When you no longer need that kept state, delete the record, "
        f"and the folder {zfs_stream.FOLDER}/{name} on the guest's storages."
    )


def _was_removed(folder: Path) -> bool:
    """Return whether a stream's folder is known to be gone; its parent is missing too if a dataset is not mounted."""
    try:
        return folder not in folder.parent.iterdir()
    except OSError:
        return False


def remove_stream(records: Records, record: Record) -> None:
    """Delete the files of a stream, and its record. Raises OSError."""
    for folder in filter(zfs_stream.is_folder, map(Path, record.folders)):
        with suppress(FileNotFoundError):
            shutil.rmtree(folder)
    records.remove(record)


def remove_unreadable_streams(jobs_dir: Path, vmids: Collection[int] | None, now: float) -> None:
    """Delete the old streams that a killed job has left incomplete, and those of destroyed guests. Raises OSError.

    ``vmids`` are those of the cluster, None if unknown. A stream cannot be read without the snapshot of its guest.
    """
    records = Records(jobs_dir, KEPT_STATES)
    for record in records.of(None):
        is_incomplete = any((Path(folder) / zfs_stream.LOG).exists() for folder in record.folders)
        is_orphan = vmids is not None and record.vmid not in vmids
        if record.folders and (is_incomplete or is_orphan) and now - record.made > LIFETIME.total_seconds():
            remove_stream(records, record)


def remove_old_pending_changes(jobs_dir: Path, now: float) -> None:
    """Delete the old values of pending changes that rollbacks have saved, for all guests. Raises OSError.

    Those of a guest stay while the node has the record of one of its kept states.
    """
    keeping = {str(record.vmid) for record in Records(jobs_dir, KEPT_STATES).of(None)}
    for file in (jobs_dir.parent / pending.FOLDER).glob("*.json"):
        with suppress(FileNotFoundError):  # another job has removed the file
            if file.name.partition(".")[0] not in keeping and now - file.stat().st_mtime > LIFETIME.total_seconds():
                file.unlink()
