"""The functions and records of the private modules of ``failures`` that other packages use."""

from nanny_ops.control.failures.boot_failure import name_boot_suspects, note_applied_changes
from nanny_ops.control.failures.carried_baseline import baseline_for_check, baseline_to_keep, can_check_baseline
from nanny_ops.control.failures.downgrade_effect import (
    MAX_NAMED_SERVICES,
    Downgraded,
    corrected_symptom,
    not_restarted,
    restart_step,
    services_awaiting_restart,
    still_running_clause,
)
from nanny_ops.control.failures.failed_versions import source_names
from nanny_ops.control.failures.harm import Harm
from nanny_ops.control.failures.known_regression import (
    CRASH,
    ERROR_LINE,
    KnownRegression,
    sharing_announcements,
    versions_of_updates,
)
from nanny_ops.control.failures.left_broken import broken_targets, condition_of_order, is_broken_despite_success
from nanny_ops.control.failures.outside_rollbacks import (
    OutsideRollback,
    outside_rollbacks_of,
    outside_rollbacks_of_teams,
)
from nanny_ops.control.failures.search_step import (
    release_after_search,
    remember_interrupted_search,
    remember_search_step,
)
from nanny_ops.control.failures.store.failure_history_store import FAILURE_HISTORY_KEY, put_versions, undone_patch_ids
from nanny_ops.control.failures.suspect_ranking import SuspectRanking
from nanny_ops.control.failures.target_damage import Damage
from nanny_ops.control.failures.undone_downgrade import reopen_after_check, reopen_after_rollback
from nanny_ops.control.failures.undone_patch import (
    after_restore,
    ask_for_rollbacks,
    hold_downgraded_versions,
    hold_rolled_back_versions,
    installed_since,
    may_be_undone,
    notice_undone_patches,
    presumably_undone_versions,
    undone_versions,
)
from nanny_ops.control.failures.unverified_downgrades import wake_unverified_downgrades

__all__ = [
    "CRASH",
    "ERROR_LINE",
    "FAILURE_HISTORY_KEY",
    "MAX_NAMED_SERVICES",
    "Damage",
    "Downgraded",
    "Harm",
    "KnownRegression",
    "OutsideRollback",
    "SuspectRanking",
    "after_restore",
    "ask_for_rollbacks",
    "baseline_for_check",
    "baseline_to_keep",
    "broken_targets",
    "can_check_baseline",
    "condition_of_order",
    "corrected_symptom",
    "hold_downgraded_versions",
    "hold_rolled_back_versions",
    "installed_since",
    "is_broken_despite_success",
    "may_be_undone",
    "name_boot_suspects",
    "not_restarted",
    "note_applied_changes",
    "notice_undone_patches",
    "outside_rollbacks_of",
    "outside_rollbacks_of_teams",
    "presumably_undone_versions",
    "put_versions",
    "release_after_search",
    "remember_interrupted_search",
    "remember_search_step",
    "reopen_after_check",
    "reopen_after_rollback",
    "restart_step",
    "services_awaiting_restart",
    "sharing_announcements",
    "source_names",
    "still_running_clause",
    "undone_patch_ids",
    "undone_versions",
    "versions_of_updates",
    "wake_unverified_downgrades",
]
