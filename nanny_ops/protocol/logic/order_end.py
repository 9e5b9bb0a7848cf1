"""Name the end of an order from its result, for the table in ``step_end``.

An agent names the end itself where the outcome is not enough. Otherwise the end follows from the outcome.
"""

from nanny_ops.protocol.logic import step_end
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.patch_report import PatchReport

#: Proxmox VE's name for the lock of a backup.
BACKUP = "backup"
#: The ends of an order whose guest was not there to be changed.
_ABSENT: dict[str, StepEnd] = {Outcome.TARGET_LOST: StepEnd.MOVED, Outcome.TARGET_STOPPED: StepEnd.NOT_RUNNING}
_AS_ITS_OUTCOME = frozenset({StepEnd.DONE, StepEnd.NOTHING_TO_DO, StepEnd.FAILED, StepEnd.FAILED_UNCHANGED})
_AFTER_ROLLBACK: dict[str, StepEnd] = {
    Outcome.ROLLED_BACK: StepEnd.ROLLED_BACK,
    Outcome.ROLLBACK_FAILED: StepEnd.ROLLBACK_FAILED,
}
_OF_ROLLBACK: dict[str, StepEnd] = {
    Outcome.OK: StepEnd.ROLLED_BACK_UNCHECKED,
    # It is rolled back, and its node goes on trying to start it.
    Outcome.TARGET_STOPPED: StepEnd.ROLLED_BACK_UNCHECKED,
    Outcome.TARGET_LOST: StepEnd.MOVED,
    Outcome.BLOCKED: StepEnd.NODE_NOT_READY,
    Outcome.REFUSED: StepEnd.FAILED,
}


def of_patch(outcome: str, report: PatchReport) -> StepEnd:
    """Return the end of a patch or a dry run."""
    failed_at_preflight = any(step.name == "preflight" and step.outcome == "failed" for step in report.steps)
    if failed_at_preflight and report.end == StepEnd.NO_WAY_BACK:
        return StepEnd.STORAGE_FULL
    if named := _named(report.end):
        return named
    if outcome in GOOD:
        return StepEnd.DONE
    if failed_at_preflight and outcome in _ABSENT:
        return _ABSENT[outcome]
    if report.end == StepEnd.FAILED_UNCHANGED:
        return StepEnd.FAILED_UNCHANGED
    return _AFTER_ROLLBACK.get(outcome, StepEnd.FAILED)


def of_reboot(outcome: str, end: str) -> StepEnd:
    """Return the end of a reboot.

    A failure without a named end is no firm evidence, since a storage that is down also keeps a guest from starting.
    """
    if named := _named(end):
        return named
    if outcome in GOOD:
        return StepEnd.DONE
    return StepEnd.FAILED


def of_rollback(outcome: str) -> StepEnd:
    """Return the end of a rollback that was an order of its own."""
    return _OF_ROLLBACK.get(outcome, StepEnd.ROLLBACK_FAILED)


def of_unbegun(outcome: str) -> StepEnd:
    """Return the end of an order that no agent has begun."""
    if outcome == Outcome.CANCELLED:
        return StepEnd.CANCELLED
    if outcome == Outcome.EXPIRED:
        return StepEnd.NOT_FETCHED
    return StepEnd.MOVED if outcome == Outcome.TARGET_LOST else StepEnd.FAILED


def _named(value: str) -> StepEnd | None:
    """Return the end that an agent has named, unless that says no more than the outcome.

    The control plane may have made the outcome worse since, as for a patch that has left its CVE open.
    """
    end = step_end.named(value)
    return None if end in _AS_ITS_OUTCOME or end is StepEnd.INCOMPLETE else end
