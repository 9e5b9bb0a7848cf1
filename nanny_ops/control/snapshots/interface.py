"""The functions and records of the private modules of ``snapshots`` that other packages use."""

from nanny_ops.control.snapshots.forecast_rollback import rollback_warnings
from nanny_ops.control.snapshots.forecast_room import room_obstacle
from nanny_ops.control.snapshots.guest_disks import (
    snapshot_series,
    snapshot_stalls,
    storage_setups,
    temporary_backup_copy,
    thin_pools_in,
    zfs_claims,
)
from nanny_ops.control.snapshots.served_storages import (
    describe_served_storages,
    served_storage_warnings,
    with_served_storages,
)
from nanny_ops.control.snapshots.snapshot_retention import (
    allows_prune,
    retention_hours,
    retention_warnings,
    with_snapshot_limits,
)
from nanny_ops.control.snapshots.snapshot_update import let_snapshot_expire, remember_snapshots
from nanny_ops.control.snapshots.store.prune_store import is_pruning_switched_off

__all__ = [
    "allows_prune",
    "describe_served_storages",
    "is_pruning_switched_off",
    "let_snapshot_expire",
    "remember_snapshots",
    "retention_hours",
    "retention_warnings",
    "rollback_warnings",
    "room_obstacle",
    "served_storage_warnings",
    "snapshot_series",
    "snapshot_stalls",
    "storage_setups",
    "temporary_backup_copy",
    "thin_pools_in",
    "with_served_storages",
    "with_snapshot_limits",
    "zfs_claims",
]
