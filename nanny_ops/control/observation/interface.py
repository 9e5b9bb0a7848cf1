"""The functions and records of the private modules of ``observation`` that other packages use."""

from nanny_ops.control.observation.checks import (
    REGRESSION_CHECK_INTERVAL,
    find_due_regression_checks,
    place_regression_check,
)
from nanny_ops.control.observation.confirmation import confirm_faulty_updates
from nanny_ops.control.observation.failure_events import FailingTarget, FailureFound, RegressionFound
from nanny_ops.control.observation.news import announce_failures, find_teams_with_new_failures
from nanny_ops.control.observation.period import regression_check_for
from nanny_ops.control.observation.progress import observe_failed_check, observe_result
from nanny_ops.control.observation.regressions import open_regressions_at
from nanny_ops.control.observation.store.observation_store import unwatched_parts

__all__ = [
    "REGRESSION_CHECK_INTERVAL",
    "FailingTarget",
    "FailureFound",
    "RegressionFound",
    "announce_failures",
    "confirm_faulty_updates",
    "find_due_regression_checks",
    "find_teams_with_new_failures",
    "observe_failed_check",
    "observe_result",
    "open_regressions_at",
    "place_regression_check",
    "regression_check_for",
    "unwatched_parts",
]
