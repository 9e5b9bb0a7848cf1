"""Read the LVM-thin pools of a guest, to keep a rollback from destroying its disks; nothing is changed.

Proxmox VE rolls a thin volume back with ``lvremove`` and then ``lvcreate``. If LVM refuses the second, the guest is
left without its disk.

``disks/lvmthin`` needs Sys.Audit on ``/``, which the tokens of jobs have with the role PVEAuditor. What a narrower
token may not read is read with ``pvesh``, since jobs run as root.
"""

import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any

from nanny_ops.errors import ProgramMissing, ProxmoxError, ProxmoxForbidden
from nanny_ops.machine.proxmox import snapshot
from nanny_ops.machine.proxmox.guest import to_int
from nanny_ops.machine.proxmox.guest_location import Guest
from nanny_ops.machine.proxmox.node import thin_pools
from nanny_ops.machine.proxmox.pvesh import Pvesh
from nanny_ops.machine.proxmox.task import Api
from nanny_ops.machine.run import run
from nanny_ops.protocol.pve.thin_pool import MIB, ThinPool, pool_name

#: Seconds for ``lvmconfig``.
SECONDS = 30
#: Free data that a rollback needs: a pool that runs out of it while the guest stops refuses new volumes.
MIN_DATA = 64 * MIB
#: The value of ``thin_pool_autoextend_threshold`` that sets no limit, which is LVM's default.
NO_THRESHOLD = 100

Row = Mapping[str, Any]


def rollback_obstacle(api: Api, guest: Guest) -> str:
    """Return why a rollback could destroy a volume of the guest or fail on it, and the remedy; empty if it is safe.

    Raises ProxmoxError if that cannot be read.
    """
    for pool in pools_of(api, guest):
        if shortage := _shortage(pool):
            return f"A rollback removes a thin volume before it creates the new one, which may fail now. {shortage}"
    return ""


def lost_volume_advice(api: Api, guest: Guest, snapshot_name: str) -> str:
    """Return the commands that bring back the thin volumes which a failed rollback has removed; empty if none is gone.

    If the volumes cannot be listed, the advice says how to look. Raises ProxmoxError if the guest cannot be read.
    """
    storages = _thin_storages(api, guest)
    if not storages:
        return ""
    sentences = []
    for disk in snapshot.disks_of(guest, api.get(f"{guest.path}/snapshot/{snapshot_name}/config") or {}):
        storage, _, volume = disk.partition(",")[0].partition(":")
        if storage not in storages:
            continue
        group = storages[storage]["vgname"]
        command = f"lvcreate -kn -n {volume} -s {group}/snap_{volume}_{snapshot_name}"
        try:
            if not _exists(api, guest, storage, volume):
                sentences.append(f"Volume {group}/{volume} is gone; '{command}' creates it again from the snapshot.")
        except ProxmoxError:
            sentences.append(f"If 'lvs {group}/{volume}' finds no volume, '{command}' creates it from the snapshot.")
    if sentences:
        with suppress(ProxmoxError):  # the commands matter more than the state of the pool
            shortages = [shortage for pool in pools_of(api, guest) if (shortage := _shortage(pool))]
            if shortages:
                sentences += ["The pool needs room before that.", *shortages]
    return " ".join(sentences)


def pools_of(api: Api, guest: Guest) -> list[ThinPool]:
    """Return the thin pools that hold disks of a guest. Raises ProxmoxError, also if LVM does not list one of them."""
    storages = _thin_storages(api, guest)
    if not storages:
        return []
    pools = thin_pools(storages.values(), _get(api, f"nodes/{guest.node}/disks/lvmthin") or [])
    listed = {pool.storage for pool in pools}
    for name, row in storages.items():
        if name not in listed:
            raise ProxmoxError(f"LVM does not list thin pool {pool_name(row)} of storage {name}; see 'lvs -a'.")
    return pools


def autoextend_threshold() -> int:
    """Return the percentage of data or metadata above which LVM on this node refuses new volumes.

    LVM tries to enlarge a pool at that level, but cannot once the volume group is full. A profile of a single pool is
    not read. Raises ProxmoxError.
    """
    argv = ["lvmconfig", "--typeconfig", "full", "activation/thin_pool_autoextend_threshold"]
    try:
        result = run(argv, timeout=SECONDS)
    except ProgramMissing:  # only in the lab, since Proxmox VE depends on LVM
        return NO_THRESHOLD
    found = re.search(rb"^thin_pool_autoextend_threshold=(\d+)$", result.stdout, re.MULTILINE)
    if found is None:
        raise ProxmoxError(f"LVM's limit for thin pools cannot be read; try '{' '.join(argv)}'.")
    return min(int(found[1]), NO_THRESHOLD)


def threshold_shortage(pool: ThinPool, more_data: int = 0) -> str:
    """Return a sentence and a remedy if the pool, with ``more_data`` bytes, is above the threshold of ``lvm.conf``.

    Raises ProxmoxError.
    """
    threshold = autoextend_threshold()
    if threshold == NO_THRESHOLD:
        return ""
    limit = f"LVM refuses new volumes above {threshold} % (thin_pool_autoextend_threshold in /etc/lvm/lvm.conf)."
    if (pool.used + more_data) * 100 > pool.size * threshold:
        level = f"Thin pool {pool.name} (storage {pool.storage}) is {pool.used * 100 / pool.size:.1f} % full"
        return f"{level}, and {limit} {pool.data_remedy}"
    if pool.metadata_used * 100 > pool.metadata_size * threshold:
        level = f"The metadata of thin pool {pool.name} is {pool.metadata_used * 100 / pool.metadata_size:.1f} % full"
        return f"{level}, and {limit} {pool.metadata_remedy}"
    return ""


def can_grow(api: Api, guest: Guest, pool: ThinPool, by: int) -> bool:
    """Return whether the volume group of a pool has ``by`` bytes free. Raises ProxmoxError."""
    groups = (_get(api, f"nodes/{guest.node}/disks/lvm") or {}).get("children") or []
    return any(group.get("name") == pool.volume_group and to_int(group.get("free")) >= by for group in groups)


def _shortage(pool: ThinPool) -> str:
    """Return why LVM may refuse a new volume in the pool within the next minutes, and the remedy."""
    if not pool.has_metadata_for_rollback:
        return f"{pool.metadata_level} {pool.metadata_remedy}"
    if pool.size - pool.used < MIN_DATA:
        return f"Thin pool {pool.name} (storage {pool.storage}) is full. {pool.data_remedy}"
    return threshold_shortage(pool, MIN_DATA)


def _thin_storages(api: Api, guest: Guest) -> dict[str, Row]:
    """Return the rows of ``/storage`` for the thin storages of a guest's disks, by name."""
    used = snapshot.storages_of(guest, api.get(f"{guest.path}/config") or {})
    rows = _by_name(api.get("storage") or [])
    if any(name not in rows for name in used):  # the API leaves out those on which the token lacks Datastore.Audit
        rows = _by_name(Pvesh().get("storage") or [])
    return {name: row for name, row in rows.items() if name in used and pool_name(row)}


def _by_name(rows: Iterable[Row]) -> dict[str, Row]:
    return {str(row["storage"]): row for row in rows}


def _exists(api: Api, guest: Guest, storage: str, volume: str) -> bool:
    """Return whether a storage has a volume; only root's list proves that it has not, since a token's is filtered."""
    for reader in (api, Pvesh()):
        with suppress(ProxmoxForbidden):
            # The filter 'vmid' goes by a volume's name, and would hide a disk that was taken over from another guest.
            rows = reader.get(f"nodes/{guest.node}/storage/{storage}/content") or []
            if any(row.get("volid") == f"{storage}:{volume}" for row in rows):
                return True
    return False


def _get(api: Api, path: str) -> Any:
    try:
        return api.get(path)
    except ProxmoxForbidden:
        return Pvesh().get(path)
