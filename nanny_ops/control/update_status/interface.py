"""The functions and records of the private modules of ``update_status`` that other packages use."""

from nanny_ops.control.update_status.announcement import (
    announce_waiting_fixes,
    describe_waiting_fixes,
    find_teams_with_new_fixes,
    waiting_fixes,
)
from nanny_ops.control.update_status.offered import describe_version_limit, remember_offered_versions
from nanny_ops.control.update_status.store.announcement_store import announced_fixes
from nanny_ops.control.update_status.store.review_store import (
    SharedChange,
    shared_changes,
    skipped_packages,
    waiting_updates,
)

__all__ = [
    "SharedChange",
    "announce_waiting_fixes",
    "announced_fixes",
    "describe_version_limit",
    "describe_waiting_fixes",
    "find_teams_with_new_fixes",
    "remember_offered_versions",
    "shared_changes",
    "skipped_packages",
    "waiting_fixes",
    "waiting_updates",
]
