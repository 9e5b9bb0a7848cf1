"""The functions and records of the private modules of ``package_history`` that other packages use."""

from nanny_ops.control.package_history.recording import record_earlier_patch, record_patch, record_rollback
from nanny_ops.control.package_history.store.package_history_store import (
    HistoryFilter,
    compared_package_sets,
    delete_old_history,
)

__all__ = [
    "HistoryFilter",
    "compared_package_sets",
    "delete_old_history",
    "record_earlier_patch",
    "record_patch",
    "record_rollback",
]
