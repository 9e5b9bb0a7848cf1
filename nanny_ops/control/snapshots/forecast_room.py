"""Why the job will refuse a guest before its patch: a nearly full storage, or HA that would not roll it back.

The job decides that in ``machine/procedure/storage_room.py`` and ``preflight.py``, by the same rules.
"""

from collections.abc import Mapping

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.fleet.store.storage_store import Storage
from nanny_ops.control.snapshots import forecast_protection, guest_disks
from nanny_ops.protocol.patch_order import PatchOptions
from nanny_ops.protocol.pve import protection
from nanny_ops.protocol.pve.protection import HA_STANDSTILL, StorageSetup
from nanny_ops.protocol.pve.volume import storages_of


def room_obstacle(
    tx: Tx, options: PatchOptions, guest: Guest, storages: Mapping[str, Storage], *, bind_snapshots: bool
) -> str:
    """Return the first obstacle that the last reports show, with its remedy; empty if they show none."""
    has_snapshot = False
    if options.protect.endswith("snapshot"):
        has_snapshot = (
            forecast_protection.of_disks(guest.body, storages, bind_snapshots=bind_snapshots).kind == "snapshot"
        )
    written = protection.system_storages(guest.kind, guest.body)
    setups, pools = guest_disks.storage_setups(tx, guest), guest_disks.thin_pools(tx, guest)
    for name in storages_of(guest.body):
        storage = storages.get(name)
        if storage and storage.total and storage.used is not None:
            setup = setups.get(name) or StorageSetup(name=name, type=storage.kind)
            needed = setup.room_for_patch(
                guest.kind, storage.total, is_written=name in written, has_snapshot=has_snapshot
            )
            if lack := forecast_protection.lack_of_room(storage, needed, "patch"):
                return lack
        pool = pools.get(name)
        if pool and pool.metadata_stops_patch(is_written=name in written, has_snapshot=has_snapshot):
            return f"On {guest.node}: {pool.metadata_level} {pool.metadata_remedy}"
    state = guest.body.get("ha_state") or ""
    if has_snapshot and options.rollback == "auto" and state in HA_STANDSTILL:
        return f"The guest could not be rolled back while its HA state is '{state}'. {HA_STANDSTILL[state]}"
    return ""
