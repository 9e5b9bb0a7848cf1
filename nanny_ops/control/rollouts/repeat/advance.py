"""From one try to the next: take a target back to its patch after a round, and end it as its tries have left it.

The functions return changed copies of a target, which ``transition`` writes.
"""

from dataclasses import replace

from nanny_ops.control.failures import failure_history
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.rollouts import repair_result, target_end, verification, version_limit
from nanny_ops.control.rollouts import verdict as rollout_verdict
from nanny_ops.control.rollouts.repeat import others, progress, snapshots
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.rollouts.store.target_orders import TargetOrders
from nanny_ops.control.update_status.store.offered_store import Version
from nanny_ops.protocol.logic import health, judge
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.search import HeldVersion, Proof, SearchRecord, Try, TryResult
from nanny_ops.protocol.text.clock import age_seconds
from nanny_ops.protocol.text.plural import counted
from nanny_ops.protocol.verdict import DOWN, PASSED, Breakage, TargetVerdict


def after_round(run: Run, target: Target) -> Target:
    """Return a target whose steps have just ended: unchanged without tries, ready for the next one, or at their end."""
    record = progress.record_of(target)
    patch = order_store.find(run.tx, target.orders.patch) if run.request.continues else None
    if patch is None or record.try_of(patch.id) or verification.is_late(run, target):
        return target
    verdict = rollout_verdict.of(target)
    result = _result(run, target, verdict)
    breakage = verdict.breakage
    if result == "loss_stays":
        breakage = _record_lasting_failure(run, target, breakage)
    done = _as_try(run, target, patch, result)
    if not record.tries and result in {"passed", "inconclusive"} and not done.is_incomplete:
        return target
    run.suspects = None
    if breakage and (not record.symptom or result == "loss_stays"):
        record = replace(
            record, symptom=breakage.symptom.splitlines(), log_line=breakage.line, log_source=breakage.subject
        )
    record = replace(record, tries=[*record.tries, done], stop="", detail="")
    if not _may_go_on(run, target, record):
        return _with_end(run, progress.with_record(target, record), "obstacle", "")
    orders = TargetOrders(rounds=(*target.orders.rounds, replace(target.orders, rounds=())))
    again = replace(target, state="pending", step="patch", outcome=None, reason="", orders=orders)
    return progress.with_record(again, record)


def close(run: Run, target: Target, stop: str, detail: str) -> Target:
    """Return a target between two tries as ended, with the orders of the round that tells how it is now."""
    rounds = target.orders.rounds
    decisive = _decisive(progress.record_of(target), rounds)
    orders = next(one for one in rounds if one.patch == decisive.order_id)
    target = replace(target, orders=replace(orders, rounds=rounds[:-1] if orders is rounds[-1] else rounds))
    target = _with_end(run, replace(target, waiting_since=None, awaited_lock=None), stop, detail)
    if decisive.result == "passed" and (patch := order_store.find(run.tx, orders.patch)):
        passed = replace(target, state="succeeded", outcome=patch.outcome, reason=_reason(target, patch))
        return replace(passed, step="probe", reason="") if orders.reboot or orders.probe else passed
    target = replace(target, state="failed", step="probe" if orders.rollback_check else "patch")
    failure = _ending(run, target)
    return replace(target, outcome=failure.outcome, reason=failure.reason)


def after_end(run: Run, target: Target) -> None:
    """Do what follows the end of a target, once that is written."""
    if target.ring == run.progress.ring:
        others.account(run, target)
    if not target.orders.rounds or verification.is_late(run, target) or rollout_verdict.of(target).level in DOWN:
        return
    snapshots.after_tries(run, target)
    if (target.state == "succeeded" or target.is_incomplete) and (
        patch := order_store.find(run.tx, target.orders.patch)
    ):
        version_limit.record(run, target, patch)  # a later round may have passed its patch, and failed at its reboot
        run.tested = None


def _record_lasting_failure(run: Run, target: Target, breakage: Breakage | None) -> Breakage | None:
    """Record the part of a round's breakage that has outlasted its rollback, and return that part."""
    orders = target.orders
    broken = patch_store.read_report(run.tx, orders.failed_check or orders.patch)
    restored = patch_store.read_report(run.tx, orders.rollback_check or orders.patch)
    if not health.blames_updates(broken, restored):
        failure_history.acquit(run.tx, target.place, orders.patch, breakage.what if breakage else "")
        return breakage
    symptom = judge.what_is_unwell(restored)[: judge.MAX_DETAIL]
    failure_history.set_failure_apart(run.tx, target.place, orders.patch, symptom)
    return Breakage(what=symptom)


def _reason(target: Target, patch: StoredOrder) -> str:
    """Return the reason of a target that has succeeded; that of its last patch counts only the updates of that one."""
    record = progress.record_of(target)
    if patch.outcome not in GOOD or all(one.order_id == patch.id for one in record.kept):
        return patch.reason
    return f"{counted(record.installed, 'update')} in {counted(len(record.kept), 'patch', 'patches')}."


def _may_go_on(run: Run, target: Target, record: SearchRecord) -> bool:
    """Return whether the last round has left its guest in a known state, on which another can build."""
    last = record.tries[-1]
    if last.result == "passed":
        lacks_reboot = run.request.reboot != "never" and rollout_verdict.of(target).reason("reboot_required")
        return target.state == "succeeded" and not (last.updates and lacks_reboot)
    return last.result != "inconclusive"


def _result(run: Run, target: Target, verdict: TargetVerdict) -> TryResult:
    if verdict.level in PASSED:
        return "passed"
    if target.state != "failed":
        if _end_of_patch(run, target) is not StepEnd.INCOMPLETE:
            return "inconclusive"
        is_repaired = patch_store.read_report(run.tx, target.orders.patch).end == StepEnd.INSTALLATION_REPAIRED
        return "repaired" if is_repaired and verdict.level not in DOWN else "passed"
    end = _ending(run, target).end
    if end is StepEnd.LOSS_STAYS:
        return "loss_stays"
    if verdict.level in DOWN:
        return "inconclusive"
    return "failed" if verdict.reason(Outcome.ROLLED_BACK, Outcome.REHEARSAL_FAILED) else "inconclusive"


def _end_of_patch(run: Run, target: Target) -> StepEnd:
    patch = order_store.find(run.tx, target.orders.patch)
    return target_end.of(run, replace(target, step="patch"), patch).end if patch else StepEnd.FAILED


def _ending(run: Run, target: Target) -> target_end.Ending:
    """Return the end of a failed round: that of the check after its ordered rollback, or else of its patch."""
    check = target.orders.rollback_check
    last = order_store.find(run.tx, check or target.orders.patch)
    if last is None:
        return target_end.Ending(StepEnd.FAILED, Outcome.UNKNOWN, "The task no longer exists.")
    return target_end.of(run, replace(target, step="probe" if check else "patch"), last)


def _as_try(run: Run, target: Target, patch: StoredOrder, result: TryResult) -> Try:
    is_kept = result in {"passed", "repaired"}
    refused = {one.name for one in patch_store.read_report(run.tx, patch.id).failed_packages() if is_kept}
    changes = failure_history.tried(run.tx, patch) if patch.spec.mode == "apply" else []
    if is_kept and (target.orders.undo or target.orders.bisection):
        changes = repair_result.changes(run.tx, target.orders)
    ended_at = max(verification.ended_at(run, key) for key in replace(target.orders, rounds=()).ids())
    verdict = rollout_verdict.of(target)
    return Try(
        order_id=patch.id,
        result=result,
        on_clone=patch.outcome == Outcome.REHEARSAL_FAILED,
        is_incomplete=result == "passed" and _end_of_patch(run, target) is StepEnd.INCOMPLETE,
        updates=sum(one.name not in refused for one in changes),
        seconds=age_seconds(patch.started_at or ended_at, ended_at),
        discarded_seconds=verdict.discarded_seconds,
        discarded_from=verdict.discarded_from,
        repair=verdict.repair,
        kept_states=verdict.kept_states,
    )


def _decisive(record: SearchRecord, rounds: tuple[TargetOrders, ...]) -> Try:
    """Return the last round that has installed something; the later ones were undone, or have changed nothing."""
    ended = [done for one in rounds if (done := record.try_of(one.patch))]
    passed = [one for one in ended if one.result == "passed"]
    if installing := [one for one in passed if one.updates]:
        # Only the last one knows whether updates are still left out.
        return installing[-1] if installing[-1].is_incomplete == passed[-1].is_incomplete else passed[-1]
    failed = [one for one in ended if one.result == "failed"]
    return failed[-1] if failed and not record.kept else ended[-1]


def _with_end(run: Run, target: Target, stop: str, detail: str) -> Target:
    record, own = progress.record_of(target), progress.history(run, target)
    reports = {one.order_id: patch_store.read_report(run.tx, one.order_id) for one in record.tries}
    refused = {(one.name, one.version) for report in reports.values() for one in report.failed_packages()}
    patches = order_store.get_many(run.tx, [one.order_id for one in record.tries]).values()
    tried = {(one.name, one.version) for patch in patches for one in failure_history.tried(run.tx, patch)}
    versions = [version for version in own.suspects if version in tried]  # those of earlier runs have no part in it
    held = [HeldVersion(name=one[0], version=one[1], proof=_proof(own, one, refused)) for one in versions]
    way_back = snapshots.way_back(run, target) if record.kept else None
    snapshot = way_back.name if way_back else ""
    ended = replace(record, stop=stop, detail=detail, held=held, is_final=True, snapshot=snapshot)
    return progress.with_record(target, ended)


def _proof(own: FailureHistory, version: Version, refused: set[Version]) -> Proof:
    """Return the proof of a suspect; the history keeps a refusal by dpkg only if that has done no harm."""
    return "installation" if version in refused else own.proof_of(version)
