"""The steps of a named downgrade: the updates are downgraded together, and then a check looks for the symptoms."""

from collections.abc import Sequence

from nanny_ops.control.downgrades import ending, facts, parent_order, symptoms
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.downgrades.parent_order import ParentOrder
from nanny_ops.control.downgrades.progress import Step
from nanny_ops.control.failures import failure_history, recent_updates
from nanny_ops.control.failures.interface import Downgraded, not_restarted, services_awaiting_restart
from nanny_ops.control.observation.interface import confirm_faulty_updates
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import downgrade as patch_downgrade
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.errors import Conflict
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.patch_report import StaleService
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.verdict import DOWN


def advance(run: ParentOrder) -> None:
    """Read the result of the last child order, and then place the next child or end."""
    if run.child is not None and run.progress.step == "downgrade":  # first, since the target may be gone by now
        run.progress.has_changed |= patch_verdict.of(run.child).changed is not False
    try:
        if (machine := run.read_machine()) is None:
            _stop(run, Outcome.TARGET_LOST, parent_order.AGENT_LEFT)
        else:
            _Course(run, machine).follow()
    except parent_order.REFUSALS as error:
        _stop(run, run.outcome_of_refusal(), f"the next step was refused: {error.message}")


class _Course:
    def __init__(self, run: ParentOrder, machine: Machine) -> None:
        self._run, self._tx, self._progress, self._machine = run, run.tx, run.progress, machine
        self._drafts = run.drafts(machine)

    def follow(self) -> None:
        step, self._progress.step, last = self._progress.step, "", self._run.child
        if last is not None and step == "check":
            self._after_check(last)
        elif last is not None:
            self._after_downgrade(last)
        elif self._progress.waiting:
            self._downgrade(self._progress.waiting)
        else:
            self._check()

    def _downgrade(self, sources: list[str]) -> None:
        updates = [one for one in self._machine.updates if one.source in sources]
        if not updates:
            raise Conflict(f"The update of {sources[0]} is no longer installed.")
        self._place("downgrade", self._drafts.downgrade(updates), f"Downgrading {facts.sources(updates)}.")

    def _after_downgrade(self, patch: StoredOrder) -> None:
        progress, verdict = self._progress, patch_verdict.of(patch)
        report = patch_store.read_report(self._tx, patch.id)
        progress.on_trial = [] if report.rolled_back else report.downgraded
        progress.has_changed |= bool(progress.on_trial)
        progress.needs_reboot, progress.restarted = bool(report.reboot_required), report.restarted
        progress.not_restarted = [one.name for one in not_restarted(report, progress.on_trial)]
        if progress.on_trial:
            progress.changed_at, progress.symptom = patch_downgrade.ended_at(patch, self._run.now), "unknown"
        if progress.on_trial and patch.outcome in GOOD and verdict.level not in DOWN:
            self._check()
        else:
            self._fail(patch)

    def _check(self) -> None:
        if self._progress.symptoms:
            self._place("check", self._drafts.check(self._progress.symptoms), "Testing for the failure.")
        elif services := self._note_restarts():
            self._succeed(ending.not_in_effect(self._machine, self._progress, services))
        else:
            self._succeed(ending.untested(self._machine, self._progress))

    def _judged(self) -> list[Downgraded]:
        """Return the downgrades that a check judges; for a repeated request, the earlier ones of its packages."""
        done = recent_updates.record_of(self._machine.status).downgraded
        names = [entry.partition("=")[0] for entry in self._run.spec.packages]
        return [one for one in done if one.update in self._progress.on_trial or any(map(one.update.has, names))]

    def _note_restarts(self) -> list[StaleService]:
        """Record and return the services whose restart the downgrade waits for."""
        services = services_awaiting_restart(self._machine.status, self._judged())
        self._progress.waits_for = [one.name for one in services]
        return services

    def _after_check(self, check: StoredOrder) -> None:
        progress, machine = self._progress, self._machine
        progress.changed_at = max([progress.changed_at, *(one.at for one in self._judged())])
        states = symptoms.read(self._tx, machine, check, progress.symptoms, progress.changed_at)
        progress.symptoms = [key for key, state in states.items() if state != "ended"]
        progress.symptom = "stays" if "stays" in states.values() else "unknown"
        if ended := [key for key, state in states.items() if state == "ended"]:
            self._confirm(ended)
            progress.guilty, progress.on_trial = progress.downgraded, []
        if not progress.symptoms:
            progress.symptom = "ended"
            self._succeed(ending.fixed(machine, progress))
        elif services := self._note_restarts():
            progress.symptom = "unknown"
            self._end(Outcome.PARTIAL, ending.not_in_effect(machine, progress, services))
        elif progress.symptom == "stays":
            self._end(Outcome.UNHEALTHY, ending.not_fixed(machine, progress))
        else:
            unread = symptoms.unread_probe(self._tx, check, progress.symptoms)
            self._succeed(ending.unverified(machine, progress, check, unread))

    def _confirm(self, ended: Sequence[str]) -> None:
        """Record the cause of the symptoms that have ended.

        Of several downgraded updates, none is confirmed. Neither does a probe confirm one: it was not seen failing.
        """
        updates, place = self._progress.on_trial, self._machine.place
        if symptoms.DAMAGE in ended and updates:
            guilty, others = (recent_updates.versions_of(*part) for part in (updates, self._machine.updates))
            failure_history.blame_downgraded(self._tx, place, guilty, others)
        reported = [key for key in ended if key not in (symptoms.DAMAGE, symptoms.PROBES)]
        if reported and len({one.source for one in updates}) == 1:
            confirm_faulty_updates(self._tx, place, updates, reported, self._run.now)

    def _place(self, step: Step, draft: StoredOrder, activity: str) -> None:
        if self._progress.is_cancelled:
            self._end(Outcome.CANCELLED, ending.cancelled(self._progress))
        else:
            self._run.place(step, draft, activity)

    def _succeed(self, result: ResultRecord) -> None:
        self._end(Outcome.OK if self._progress.downgraded else Outcome.NOTHING_TO_DO, result)

    def _fail(self, patch: StoredOrder) -> None:
        outcome = parent_order.outcome_of_failed(patch)
        if patch.outcome in GOOD and patch_verdict.of(patch).level == "unknown":
            outcome = Outcome.UNKNOWN
        elif patch.outcome in GOOD and symptoms.needs_repair(self._machine):
            outcome = Outcome.UNHEALTHY
        self._end(outcome, ending.failed(self._tx, self._progress, patch))

    def _end(self, outcome: Outcome, result: ResultRecord) -> None:
        self._run.finish(outcome, ending.complete(self._machine, self._progress, outcome, result))


def _stop(run: ParentOrder, outcome: Outcome, why: str) -> None:
    run.finish(outcome, ending.complete(None, run.progress, outcome, ending.stopped(run.progress, why)))
