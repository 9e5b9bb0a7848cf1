"""What the failure of one target means for the others: whether they wait, and whether it costs the error budget."""

from nanny_ops.control.rollouts import ring as rollout_ring
from nanny_ops.control.rollouts import verdict as rollout_verdict
from nanny_ops.control.rollouts.repeat import progress
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.updater import is_application

#: Targets of a ring that may end without any update at no cost. More of them suggest a fault that no hold keeps away.
MAX_EXCUSED = 3


def account(run: Run, target: Target) -> None:
    """Take a target that has ended out of the error budget, if its failure was undone and its cause is held."""
    if target.state != "failed" or not run.request.continues:
        return
    verdict, ring = rollout_verdict.of(target), run.ring
    if _is_explained(target) and ring.excused < MAX_EXCUSED:
        ring.excused += 1
        if _is_canary_ring(run) and not run.ring_counts()["succeeded"]:  # it has tested nothing
            ring.accepted_failed = max(ring.accepted_failed, ring.excused)
            ring.has_spare = True
    elif target.outcome == Outcome.ROLLED_BACK and verdict.breakage and is_application(verdict.breakage.package):
        ring.excused += 1


def wait_reason(run: Run, target: Target) -> str:
    """Return why a target does not begin: failures that still get another try may exceed the error budget."""
    if not run.request.continues or target.step != "patch" or progress.record_of(target).is_search:
        return ""
    if run.undecided is None:
        records = ((one, progress.record_of(one)) for one in rollout_store.with_rounds(run.tx, run.progress))
        run.undecided = [
            one.name
            for one, record in records
            if record.is_search and not record.kept and progress.is_open(one) and not one.awaited_lock
        ]
    if run.undecided and len(run.failures()) + len(run.undecided) > rollout_ring.bearable(run.ring):
        return f"The cause of the failure on {run.undecided[0]} is not known yet."
    return ""


def _is_explained(target: Target) -> bool:
    record = progress.record_of(target)
    is_undone = target.outcome in {Outcome.ROLLED_BACK, Outcome.REHEARSAL_FAILED}
    is_held = bool(record.held) and all(one.proof != "undecided" for one in record.held)
    # Its reboot has applied pending changes, which the other guests do not have.
    has_own_cause = not record.held and rollout_verdict.of(target).reason("pending_discarded") is not None
    return is_undone and (is_held or has_own_cause) and record.failures == 1


def _is_canary_ring(run: Run) -> bool:
    return run.progress.ring == 0 and not run.is_last_ring
