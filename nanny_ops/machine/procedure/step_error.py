"""The exception with which a step ends its job."""

from nanny_ops.errors import (
    DiskFull,
    GuestLocked,
    GuestStopped,
    MachineError,
    NoQuorum,
    ProxmoxGone,
)
from nanny_ops.machine.targets.target import Problem
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome

_OUTCOMES: tuple[tuple[type[MachineError], Outcome], ...] = (
    (GuestLocked, Outcome.BLOCKED),
    (NoQuorum, Outcome.BLOCKED),
    (GuestStopped, Outcome.TARGET_STOPPED),
    (ProxmoxGone, Outcome.TARGET_UNKNOWN),
    (DiskFull, Outcome.DISK_FULL),
)


class StepFailed(Exception):
    """A step has failed and the job must end."""

    def __init__(
        self, outcome: Outcome, reason: str, *, says_unchanged: bool = False, end: StepEnd | None = None
    ) -> None:
        """Store the outcome and the reason, which is a sentence and may say already that nothing was changed.

        ``end`` names the way of failing where the outcome alone does not.
        """
        self.end = end
        self.says_unchanged = says_unchanged
        self.problem = Problem(outcome, reason)
        super().__init__(reason)


def to_step_failed(error: MachineError, otherwise: Outcome = Outcome.AGENT_ERROR) -> StepFailed:
    """Convert an error to the matching outcome."""
    outcome = next((word for kind, word in _OUTCOMES if isinstance(error, kind)), otherwise)
    return StepFailed(outcome, error.message)
