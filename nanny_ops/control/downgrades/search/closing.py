"""End a search, and store what it has shown about the target and its updates."""

from dataclasses import replace

from nanny_ops.control.downgrades import symptoms
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.downgrades.parent_order import ParentOrder
from nanny_ops.control.downgrades.progress import Ending, SearchProgress
from nanny_ops.control.downgrades.search import results
from nanny_ops.control.downgrades.search.bisection import Conclusion
from nanny_ops.control.failures import failure_history, recent_updates, repair_check
from nanny_ops.control.failures.failure_history import FailedTest
from nanny_ops.control.failures.interface import Damage, release_after_search, remember_interrupted_search
from nanny_ops.control.observation.interface import confirm_faulty_updates
from nanny_ops.control.orders import parent
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.verdict import TargetVerdict, VerdictReason


def found(run: ParentOrder, search: SearchProgress, conclusion: Conclusion, machine: Machine) -> None:
    """End a search that has confirmed the faulty update."""
    progress = run.progress
    progress.guilty, progress.on_trial, progress.symptom = progress.on_trial, [], "ended"
    progress.cleared = [source for source in progress.waiting if source not in conclusion.downgraded]
    search.left_out = {source: why for source, why in search.left_out.items() if source not in progress.cleared}
    search.faulty = sorted(conclusion.sources)
    faulty = [one for one in progress.guilty if one.source in conclusion.sources]
    keys = search.ended if run.spec.has_own_test else progress.symptoms
    if symptoms.DAMAGE in keys or symptoms.HEALTH in keys:
        guilty, others = (recent_updates.versions_of(*part) for part in (faulty, machine.updates))
        failure_history.blame_downgraded(run.tx, machine.place, guilty, others, is_confirmed=True)
    if keys not in ([symptoms.DAMAGE], [symptoms.HEALTH]):
        confirm_faulty_updates(run.tx, machine.place, faulty, keys, run.now)
    _finish(run, Outcome.OK, results.found(machine, progress, search))


def without_cause(run: ParentOrder, search: SearchProgress, end: Ending, machine: Machine | None) -> None:
    """End a search that has found no faulty update; ``machine`` is None if the target is gone."""
    progress, spec = run.progress, run.spec
    named, is_excluded = (machine.named, machine.is_excluded) if machine else (spec.name, spec.ignore_exclusion)
    search.question, progress.cleared, progress.waits_for = None, end.cleared, []
    if search.unfinished:
        remember_interrupted_search(run.tx, spec.place)
    if spec.repaired_by:
        search.is_held = end.keeps_holds or progress.symptom == "stays"
        if not search.is_held:  # the next patch installs them with a health check, and searches again if that fails
            release_after_search(run.tx, spec.place, progress.on_trial)
        record = results.after_repair(progress, search, end.record, named, is_excluded=is_excluded)
        _finish(run, end.outcome if progress.symptom == "ended" else _record_damage(run, record), record)
        return
    progress.symptom = end.symptom
    _remember_test(run, search)
    release_after_search(run.tx, spec.place, progress.on_trial)  # nothing speaks against them
    outcome = Outcome.PARTIAL if progress.on_trial and machine else end.outcome
    _finish(run, outcome, results.without_cause(progress, search, end.record, named, is_excluded=is_excluded))


def _record_damage(run: ParentOrder, record: ResultRecord) -> Outcome:
    """Record that an automatic search could not return to a working guest, and return its outcome."""
    is_broken = run.progress.symptom == "stays"
    reason = VerdictReason(code="unhealthy" if is_broken else "health_unknown")
    verdict = TargetVerdict(level=reason.entry.level, reasons=[reason])
    # The first report has what the guest loses with its faulty update, which a later check must see restored.
    keys = (run.spec.repaired_by, *run.progress.orders[-1:])
    first, *last = (patch_store.read_report(run.tx, key) for key in keys)
    patch_id = run.progress.search.candidates[0].patch_id if run.progress.search else run.spec.repaired_by
    damage = Damage.of(patch_id, verdict, [*last, first], run.spec.options.probes)
    repair_check.reopen(run.tx, run.spec.place, replace(damage, text=record.headline, since=run.now))
    return Outcome.UNHEALTHY if is_broken else Outcome.UNKNOWN


def _remember_test(run: ParentOrder, search: SearchProgress) -> None:
    """Store the last clear result of the admin's own test with all updates installed, for the failure details."""
    steps = [one for one in search.steps if not one.downgraded and one.result != "unclear"]
    if run.spec.has_own_test and steps:
        failed = FailedTest(search_id=run.order.id, at=run.now, detail=steps[-1].detail)
        failure_history.record_test(run.tx, run.spec.place, failed if steps[-1].result == "fails" else None)


def _finish(run: ParentOrder, outcome: Outcome, record: ResultRecord) -> None:
    run.finish(outcome, record)
    if run.spec.repaired_by and (repair := order_store.find(run.tx, run.spec.repaired_by)) is not None:
        parent.wake_parent(run.tx, repair, run.now)
