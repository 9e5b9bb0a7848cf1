"""Read the snapshots that ZFS has of guests' disks on this node; that needs root, and changes nothing.

ZFS rolls back only to its newest snapshot. Tools such as sanoid make snapshots that Proxmox VE does not list.
"""

import re
from collections import defaultdict
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from nanny_ops.errors import MachineError, ProxmoxError
from nanny_ops.machine.run import run
from nanny_ops.protocol.kept_state import STREAM, is_kept_state
from nanny_ops.protocol.pve.protection import MAX_SERIES, StorageSetup
from nanny_ops.protocol.snapshot import PREFIX

#: Seconds for a listing, and its bytes, which are enough for 300,000 snapshots.
SECONDS, MAX_OUTPUT = 30, 32 * 1024 * 1024
#: Seconds within which a tool must have made a snapshot to count as active; a weekly one does.
RECENT = 8 * 86_400
#: A name with this many digits has a date and a time of day, which people seldom type.
TIME_DIGITS = 10
#: The number of recent snapshots from which those with other numbers in their names count as a series.
MIN_SERIES = 3
#: Proxmox VE removes the snapshots of its replication itself before a rollback.
_REPLICATION = "__replicate_"
_DISK = re.compile(r"/(?:subvol|vm)-(\d+)-[^/]+$")


@dataclass(frozen=True)
class ZfsSnapshot:
    """A snapshot of a dataset; ``made`` in seconds since the epoch."""

    dataset: str
    name: str
    made: int


def pool_of(storage: Mapping[str, Any]) -> str:
    """Return the dataset that holds the disks of a row of ``/storage``; empty unless it is ZFS on the node itself."""
    return str(storage.get("pool") or "") if storage.get("type") == "zfspool" else ""


def dataset_of(pool: str, disk: str) -> str:
    """Return the dataset of a disk in a guest's configuration; the volume of a linked clone begins with its base."""
    volume = disk.partition(",")[0].partition(":")[2]
    return f"{pool}/{volume.rpartition('/')[2]}"


def list_snapshots(dataset: str, depth: int = 1) -> list[ZfsSnapshot]:
    """Return the snapshots of a dataset, with ``depth`` 2 also of its children, oldest first. Raises ProxmoxError."""
    return [ZfsSnapshot(owner, name, int(made)) for owner, name, made in _list(dataset, "creation", depth)]


def is_held(dataset: str, name: str) -> bool:
    """Return whether ``zfs hold`` keeps a snapshot from its removal, as replication tools do. Raises ProxmoxError."""
    return any(found == name and int(holds) > 0 for _, found, holds in _list(dataset, "userrefs", 1))


def snapshot_claims(storages: Iterable[Mapping[str, Any]]) -> dict[str, int]:
    """Return the bytes that a snapshot would reserve, for each volume of thick storages that ZFS can list.

    A thick volume keeps room to overwrite all of itself. What it has written since its last snapshot passes to the new
    one, and is reserved again.
    """
    claims = {}
    for row in storages:
        if not pool_of(row) or row.get("disable") or not StorageSetup.of(row).thick:
            continue
        with suppress(ProxmoxError):  # its volumes then count with their full size
            output = _zfs_list(pool_of(row), "-t", "volume", "-o", "name,written,refreservation", "-d", "1")
            for name, written, reserved in re.findall(r"([^/\n]+)\t(\d+)\t(\d+)$", output, re.MULTILINE):
                claims[f"{row['storage']}:{name}"] = min(int(written), int(reserved))
    return claims


def _list(dataset: str, column: str, depth: int) -> list[tuple[str, str, str]]:
    """Return dataset, name and one numeric property of each snapshot, oldest first. Raises ProxmoxError."""
    output = _zfs_list(dataset, "-t", "snapshot", "-o", f"name,{column}", "-s", "createtxg", "-d", str(depth))
    return re.findall(r"^([^@\n]+)@(.+)\t(\d+)$", output, re.MULTILINE)


def _zfs_list(dataset: str, *options: str) -> str:
    failure = f"The ZFS snapshots of {dataset} cannot be listed"
    try:
        result = run(["zfs", "list", "-H", "-p", *options, dataset], timeout=SECONDS, cap=MAX_OUTPUT)
    except MachineError as error:
        raise ProxmoxError(f"{failure}: {error.message}") from error
    said = result.stderr.decode("utf-8", "replace").strip()[:200]
    if said.endswith("dataset does not exist"):  # a storage of the cluster whose pool only other nodes have
        return ""
    if result.exit_code != 0 or result.stdout_truncated:
        raise ProxmoxError(f"{failure}: {said or 'there are too many, or zfs takes too long'}.")
    return result.stdout.decode("utf-8", "replace")


def newer_than(dataset: str, name: str) -> list[str]:
    """Return the names of the snapshots that keep a dataset from a rollback to ``name``. Raises ProxmoxError."""
    names = [snapshot.name for snapshot in list_snapshots(dataset)]
    newer = names[names.index(name) + 1 :] if name in names else []
    return [other for other in newer if not other.startswith(_REPLICATION) and not is_stream_source(other)]


def is_stream_source(name: str) -> bool:
    """Return whether a snapshot exists only while a stream is written; the next stream removes one that is left."""
    return is_kept_state(name) and name.endswith(STREAM)


def series_by_guest(storages: Iterable[Mapping[str, Any]], now: float) -> dict[str, list[str]]:
    """Return the patterns of the snapshots that other tools keep making, by VMID. Raises ProxmoxError.

    A pattern, such as ``autosnap_*``, stays the same from hour to hour, so that the node's report does too.
    """
    recent: dict[tuple[str, str], set[str]] = defaultdict(set)
    for pool in sorted({pool_of(row) for row in storages if not row.get("disable")} - {""}):
        for snapshot in list_snapshots(pool, depth=2):
            disk = _DISK.search(snapshot.dataset)
            if disk and now - snapshot.made <= RECENT and not snapshot.name.startswith((PREFIX, _REPLICATION)):
                recent[disk[1], _pattern(snapshot.name)].add(snapshot.name)
    found: dict[str, list[str]] = defaultdict(list)
    for (vmid, pattern), names in sorted(recent.items()):
        if len(names) >= MIN_SERIES or any(sum(map(str.isdigit, name)) >= TIME_DIGITS for name in names):
            found[vmid].append(pattern)
    return {vmid: patterns[:MAX_SERIES] for vmid, patterns in found.items()}


def _pattern(name: str) -> str:
    """Return a name up to its first digit; one that begins with a year keeps the century."""
    words = re.split(r"\d", name, maxsplit=1)[0]
    return f"{words[:64] or name[:2]}*"
