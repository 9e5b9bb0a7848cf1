"""The functions and records of the private modules of ``failure_details`` that other packages use."""

from nanny_ops.control.failure_details.downgrade_repair import (
    downgraded_packages,
    held_after_repair,
    repair_record,
    verdict_after_bisection,
    with_reinstalled,
)
from nanny_ops.control.failure_details.next_steps import (
    corrected_verdict,
    is_superseded,
    next_step_advice,
    remainder_of_patch,
)
from nanny_ops.control.failure_details.tries_details import Tries, details_of_tries

__all__ = [
    "Tries",
    "corrected_verdict",
    "details_of_tries",
    "downgraded_packages",
    "held_after_repair",
    "is_superseded",
    "next_step_advice",
    "remainder_of_patch",
    "repair_record",
    "verdict_after_bisection",
    "with_reinstalled",
]
