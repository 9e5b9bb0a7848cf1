"""The result of a named downgrade, as a record."""

from collections.abc import Sequence

from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades import facts
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.downgrades.progress import Progress
from nanny_ops.control.failure_details import downgrade_offer
from nanny_ops.control.failures import failure_history
from nanny_ops.control.failures.interface import restart_step, still_running_clause
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.protocol import result_record
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.patch_report import StaleService
from nanny_ops.protocol.regression import Regression
from nanny_ops.protocol.result_record import ResultRecord

_BEFORE = "before the downgrade: "
#: By the signal of a failure: why no check can verify the fix yet, and what the admin can do about that.
_UNVERIFIED = {
    "request": ("nobody has requested {} since the downgrade", "repeat the failed request once"),
    "job": ("the job {} has not run since the downgrade", "start the failed job once"),
}
_NOT_SEEN = ("nanny-ops has seen neither a failure nor a success since the downgrade", "repeat the action that failed")


def complete(machine: Machine | None, progress: Progress, outcome: str | None, result: ResultRecord) -> ResultRecord:
    """Return a result with the packages that the target has now; ``machine`` is None if the target is gone."""
    had_rollback = outcome in (Outcome.ROLLED_BACK, Outcome.ROLLBACK_FAILED)
    if not progress.downgraded:
        return result if progress.has_changed or had_rollback else result.adding(note=facts.UNCHANGED)
    restarts = facts.of_restarts(machine, progress) if machine else None
    record = result_record.merged(result, facts.of_downgraded(progress, progress.downgraded), restarts)
    return record if had_rollback else record.adding(note=facts.DATA_KEPT)


def cancelled(progress: Progress) -> ResultRecord:
    """Return the result of a cancelled downgrade."""
    if not progress.downgraded:
        return result_record.of("downgrade cancelled")
    return result_record.of(f"{_done(progress)}; cancelled before the fix was verified")


def stopped(progress: Progress, why: str) -> ResultRecord:
    """Return the result of a downgrade whose next task could not be started."""
    if progress.downgraded:
        return result_record.of(f"{_done(progress)}; fix not verified", failure=why)
    headline = "downgrade ended; result not verified" if progress.has_changed else "downgrade could not be started"
    return result_record.of(headline, failure=why)


def failed(tx: Tx, progress: Progress, patch: StoredOrder) -> ResultRecord:
    """Return the result of a downgrade whose patch failed."""
    record = facts.of_failed_patch(tx, patch, "the downgrade")
    if patch.outcome == Outcome.ROLLED_BACK:
        status = "the rollback restored the state before the downgrade, with the newer versions"
        return record.replacing("downgrade failed and was rolled back", status=status)
    if patch.outcome == Outcome.ROLLBACK_FAILED:
        return record.replacing("downgrade failed, and its rollback failed too")
    if progress.downgraded and patch.outcome in GOOD:
        return record.replacing(f"{_done(progress)}, but the health check did not pass")
    is_refused = patch.outcome in (Outcome.REFUSED, Outcome.UNPROTECTED)
    return record.replacing("downgrade refused" if is_refused else "downgrade failed")


def untested(machine: Machine, progress: Progress) -> ResultRecord:
    """Return the result for a target without a known failure."""
    if not progress.downgraded:
        return result_record.of("nothing to downgrade", status="none of the named versions is installed")
    return result_record.of(
        f"{_done(progress)}; result not tested",
        status="nanny-ops knows of no failure, so it cannot test whether the downgrade helped",
        action=[f"test {machine.name} yourself", _if_in_vain(machine, progress)],
    )


def not_in_effect(machine: Machine, progress: Progress, services: Sequence[StaleService]) -> ResultRecord:
    """Return the result of a downgrade that waits for the restart of some services."""
    step = downgrade_offer.verify_step(machine.named)
    verify = Advice.of("after the restart, ", step) if progress.symptoms else f"then test {machine.name} yourself"
    return result_record.of(
        f"{_done(progress)}; not yet in effect",
        status=still_running_clause([one.name for one in services]),
        failure=facts.failures(progress, progress.symptoms),
        action=[restart_step(services, machine.place.key, machine.named), verify],
    )


def unverified(machine: Machine, progress: Progress, check: StoredOrder, unread_probe: str) -> ResultRecord:
    """Return the result after a check that showed neither the failure nor its end."""
    action = downgrade_offer.verify_step(machine.named)
    if unread_probe:
        why = unread_probe
    elif check.outcome in (*GOOD, Outcome.PARTIAL):
        symptom = _symptom(machine, progress.symptoms[0])
        why, first = _UNVERIFIED.get(symptom.signal, _NOT_SEEN) if symptom else _NOT_SEEN
        why, action = (
            why.format(symptom and (symptom.example or symptom.subject)),
            Advice.of(f"{first}, and then ", action),
        )
    else:
        why = f"the test after the downgrade did not finish. {check.reason}".strip()
    return result_record.of(
        f"{_done(progress)}; fix not verified yet",
        status=f"not verified, because {why}",
        failure=facts.failures(progress, progress.symptoms, _BEFORE),
        action=[action, _if_in_vain(machine, progress)],
    )


def fixed(machine: Machine, progress: Progress) -> ResultRecord:
    """Return the result once no failure is left."""
    if not progress.guilty:
        return result_record.of("nothing to downgrade", status="the failure no longer occurs")
    record = result_record.of(
        f"{_done(progress)}; the failure is fixed",
        status="the failure no longer occurs",
        failure=facts.failures(progress, list(progress.descriptions), _BEFORE),
    )
    return result_record.merged(record, facts.of_earlier_downgrades(machine, progress))


def not_fixed(machine: Machine, progress: Progress) -> ResultRecord:
    """Return the result of a downgrade after which a failure continues."""
    partly = "the downgrade fixed one failure, but another failure continues"
    listing = Advice.of("to list the other recent updates, run ", Action.DOWNGRADE(machine.named))
    return result_record.of(
        f"{_done(progress)}, but the failure continues",
        status=partly if progress.guilty else "the downgrade did not fix the failure",
        failure=facts.failures(progress, progress.symptoms),
        action=[
            facts.undo(machine, progress.on_trial) if progress.on_trial else "",
            listing if machine.updates else "",
        ],
    )


def _done(progress: Progress) -> str:
    return f"{facts.sources(progress.downgraded) or 'nothing'} downgraded"


def _if_in_vain(machine: Machine, progress: Progress) -> Advice | None:
    if not progress.on_trial:
        return None
    return Advice.of("if the downgrade did not help, ", facts.undo(machine, progress.on_trial))


def _symptom(machine: Machine, key: str) -> Regression | None:
    return next((one.symptom for one in failure_history.of(machine.status).regressions if one.symptom.key == key), None)
