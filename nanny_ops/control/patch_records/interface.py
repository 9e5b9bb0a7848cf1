"""The functions and records of the private modules of ``patch_records`` that other packages use."""

from nanny_ops.control.patch_records.release_upgrade import (
    UpgradePatch,
    is_release_upgrade,
    rollback_undoes_upgrade,
    upgrade_keeps_snapshot,
)
from nanny_ops.control.patch_records.repair_wait import (
    decide_repair_wait,
    record_repair_wait,
    refuse_if_upgrade_waits,
    repair_wait_of,
    waiting_upgrades,
)
from nanny_ops.control.patch_records.store.release_upgrade_store import IS_UPGRADE, ended_upgrades

__all__ = [
    "IS_UPGRADE",
    "UpgradePatch",
    "decide_repair_wait",
    "ended_upgrades",
    "is_release_upgrade",
    "record_repair_wait",
    "refuse_if_upgrade_waits",
    "repair_wait_of",
    "rollback_undoes_upgrade",
    "upgrade_keeps_snapshot",
    "waiting_upgrades",
]
