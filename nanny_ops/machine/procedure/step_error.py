"""The exception with which a step ends its job."""

from typing import NamedTuple

from nanny_ops.errors import (
    DiskFull,
    GuestLocked,
    GuestStopped,
    MachineError,
    NoQuorum,
    ProxmoxGone,
    ProxmoxUnreachable,
)
from nanny_ops.machine.targets.target import Problem
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome


class _Meaning(NamedTuple):
    """What an error means for a job. Its end applies only before the script, when nothing is changed yet."""

    error: type[MachineError]
    #: None leaves the outcome to the caller.
    outcome: Outcome | None
    end: StepEnd | None


_MEANINGS = (
    _Meaning(GuestLocked, Outcome.BLOCKED, StepEnd.LOCKED),
    _Meaning(NoQuorum, Outcome.BLOCKED, StepEnd.NODE_NOT_READY),
    _Meaning(ProxmoxUnreachable, None, StepEnd.NODE_NOT_READY),
    _Meaning(GuestStopped, Outcome.TARGET_STOPPED, StepEnd.NOT_RUNNING),
    _Meaning(ProxmoxGone, Outcome.TARGET_UNKNOWN, StepEnd.MOVED),
    _Meaning(DiskFull, Outcome.DISK_FULL, None),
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
    """Convert an error to the matching outcome and end."""
    for meaning in _MEANINGS:
        if isinstance(error, meaning.error):
            return StepFailed(meaning.outcome or otherwise, error.message, end=meaning.end)
    return StepFailed(otherwise, error.message)
