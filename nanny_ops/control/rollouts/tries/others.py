"""What the failure of one target means for the others: whether they wait, and whether it costs the error budget."""

from datetime import timedelta

from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patching.failure import failure_history
from nanny_ops.control.patching.store import package_store
from nanny_ops.control.rollouts import ring as rollout_ring
from nanny_ops.control.rollouts import verdict as rollout_verdict
from nanny_ops.control.rollouts import window
from nanny_ops.control.rollouts.state import OpenSearch, Run
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.rollouts.tries import progress
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.updater import is_application

#: Targets of a ring that may end without any update at no cost. More of them suggest a fault that no hold keeps away.
MAX_EXCUSED = 3
#: The rollbacks of such a target: its failure, and the try that has confirmed it.
_EXPLAINED_WITHIN = 2
#: With so little of the window left, no target waits for the search of another.
LAST_CALL = timedelta(hours=1)


def may_put_off_halt(run: Run) -> bool:
    """Return whether tries on clones alone may take a failure out of its ring's count, which would halt the rollout.

    That is safe for a canary, since later rings wait for its search, and then get only what it has passed with. For
    any other target, the failure must be within the error budget, or no target is left that a halt would spare.
    """
    if _is_canary_ring(run) or len(run.failures()) <= rollout_ring.bearable(run.ring):
        return True
    if any(ring > run.progress.ring for ring in rollout_store.counts(run.tx, run.order.id)):
        return False
    waiting = rollout_store.in_state(run.tx, run.progress, "pending")
    return not any(target.step == "patch" and not target.orders.rounds for target in waiting)


def account(run: Run, target: Target) -> None:
    """Take a target that has ended out of the error budget, if its failure was undone and its cause is held."""
    if target.state != "failed" or not run.request.continues:
        return
    verdict, ring = rollout_verdict.of(target), run.ring
    if _is_explained(target) and run.request.tries_on_guest and ring.excused < MAX_EXCUSED:
        ring.excused += 1
        if _is_canary_ring(run) and not run.ring_counts()["succeeded"]:  # it has tested nothing
            ring.accepted_failed = max(ring.accepted_failed, ring.excused)
            ring.has_spare = True
    elif target.outcome == Outcome.ROLLED_BACK and verdict.breakage and is_application(verdict.breakage.package):
        ring.excused += 1


def wait_reason(run: Run, target: Target, machine: Candidate) -> str:
    """Return why a target does not begin while another is searched; empty if it may.

    It might get the guilty version, or go without an innocent suspect.
    """
    is_searched = progress.record_of(target).is_search
    if not run.request.tries_on_guest or target.step != "patch" or is_searched or machine.agent is None:
        return ""
    if run.searches is None:
        run.searches = _open_searches(run)
    if not run.searches:
        return ""
    unexplained = [search for search in run.searches if not search.has_passed]
    if unexplained and len(run.failures()) + len(unexplained) > rollout_ring.bearable(run.ring):
        return f"The cause of the failure on {unexplained[0].name} is not known yet."
    current, _ = window.current_and_next(run.tx, run.progress, run.now)
    if current is None or current.end - run.now < LAST_CALL:
        return ""
    rows = package_store.pending_of(run.tx, machine.agent.id, target_key.parse(target.target).in_order)
    for search in run.searches:
        if any((row.name, row.candidate) in search.unproven for row in rows):
            return (
                f"One of this target's updates may have broken {search.name}, where the search for the cause is still "
                "running."
            )
    return ""


def _open_searches(run: Run) -> list[OpenSearch]:
    found = []
    for target in rollout_store.with_rounds(run.tx, run.progress):
        record = progress.record_of(target)
        first = order_store.find(run.tx, record.first.order_id) if record.is_search else None
        if first is None or not progress.is_open(target) or target.awaited_lock:
            continue
        versions = {(one.name, one.version) for one in failure_history.tried(run.tx, first)}
        unproven = versions - failure_history.proven(run.tx, target.team_id, versions, target.place)
        found.append(OpenSearch(target.name, unproven, has_passed=bool(record.kept)))
    return found


def _is_explained(target: Target) -> bool:
    record = progress.record_of(target)
    is_undone = target.outcome in {Outcome.ROLLED_BACK, Outcome.REHEARSAL_FAILED}
    is_held = bool(record.held) and all(one.proof != "undecided" for one in record.held)
    return is_undone and is_held and record.rollbacks <= _EXPLAINED_WITHIN


def _is_canary_ring(run: Run) -> bool:
    return run.progress.ring == 0 and not run.is_last_ring
