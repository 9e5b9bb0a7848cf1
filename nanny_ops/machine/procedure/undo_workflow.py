"""The job that applies the remedies to an earlier patch, whose failure has shown after its own job.

It installs no update, and leaves a rollback to a task of its own. The health check compares with the state before
that patch, which the job copies into its journal.
"""

from contextlib import suppress
from dataclasses import asdict, replace

from nanny_ops.machine.packages import note
from nanny_ops.machine.procedure import (
    checks,
    comparison,
    ending,
    guest_state,
    preflight,
    reachability,
    reason,
    rebalancing,
)
from nanny_ops.machine.procedure import remedy_state as state
from nanny_ops.machine.procedure.downgrade import automatic, reporting
from nanny_ops.machine.procedure.health import baseline_transfer, result
from nanny_ops.machine.procedure.pins import after_patch as pins
from nanny_ops.machine.procedure.regressions import start_period
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.procedure.workflow import Workflow
from nanny_ops.machine.run import ProcessResult
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import Outcome

_NO_BASELINE = "This node has no record of the services that ran before the patch, so it cannot check a downgrade."
_FOR_CLIENTS = "Guests that use this guest have failed since its patch."
_NOT_BROKEN = "The health check found no failure, so nothing was downgraded."
_WORKS = "The guest works since the downgrade that its patch has made."
_NEEDS_ROLLBACK = "Only a rollback can repair the guest."


class UndoWorkflow(Workflow):
    """The steps of a job that undoes an earlier patch."""

    def run(self) -> RunResult:
        """Check the guest, and downgrade if it is broken. Raises OSError if nothing has been changed yet."""
        try:
            if not self.context.journal.facts.ready:
                self._before()
        except StepFailed as error:
            return self._after(RunResult(error.problem.outcome, error.problem.reason, end=error.end))
        return self._finish(self._undo())

    def resume(self) -> RunResult:
        """Continue the job of a killed supervisor; each step can be repeated."""
        return self.run()

    def _before(self) -> None:
        context = self.context
        if not context.journal.facts.started_guest:  # else it would now be found running, and be left so
            context.step("preflight", lambda: preflight.check(context))
        rebalancing.pause(context)
        if context.journal.facts.was_stopped:
            self._step("start", lambda: guest_state.start(context))
        if (baseline := baseline_transfer.for_check(context, state.patch_id(context))) is not None:
            context.journal.note(baseline=asdict(baseline), changed_packages=baseline.packages)
        context.journal.note(ready=True)

    def _undo(self) -> RunResult:
        context, nothing = self.context, RunResult(Outcome.OK, "")
        failure = self._recorded_failure() or self._check()
        if why := self._why_out_of_sight(failure):
            reachability.void_check(context, why)
            return RunResult(Outcome.NOTHING_TO_DO, "Nothing was downgraded.", end=StepEnd.OUT_OF_SIGHT)
        if failure is None and ending.of_health_check(context) is StepEnd.DONE and automatic.adopt(context):
            return RunResult(Outcome.OK, _WORKS, end=StepEnd.DOWNGRADED)
        if failure is None:
            return RunResult(Outcome.NOTHING_TO_DO, _NOT_BROKEN, end=ending.of_health_check(context))
        return self._conclude(nothing, failure)

    def _check(self) -> RunResult | None:
        context = self.context
        context.remember(out_of_sight="")
        if context.journal.facts.baseline is None:
            return RunResult(Outcome.UNHEALTHY, _NO_BASELINE)
        return RunResult(Outcome.UNHEALTHY, _FOR_CLIENTS) if self._is_for_clients() else checks.health(context)

    def _is_for_clients(self) -> bool:
        return self.context.plan.undo is not None and self.context.plan.undo.for_clients

    def _can_recheck(self, failure: RunResult) -> bool:
        del failure
        return self.context.journal.facts.baseline is not None

    def _roll_back(self, run_result: RunResult, failure: RunResult) -> RunResult:
        del run_result
        automatic.show_first_failure(self.context)
        return replace(failure, reason=f"{failure.reason} {_NEEDS_ROLLBACK}")

    def _finish(self, run_result: RunResult) -> RunResult:
        """Record what the downgrades have changed; the output of the last one becomes that of the job."""
        context = self.context
        if stdout := automatic.last_output(context):
            done = ProcessResult(argv=(), exit_code=0, stdout=stdout, stderr=b"")
            run_result = replace(run_result, done=done)
            with suppress(OSError):
                (context.directory / "stdout").write_bytes(stdout)
            comparison.note_repair(context)
            pins.settle(context, note.read(stdout), ())
            start_period.after_undo(context, reporting.packages(context, ()), state.patch_id(context))
        if (changes := result.changes(context)) is not None and comparison.changes(context) is None:
            context.remember(service_changes=changes)
        run_result = self._with_end(run_result)
        restored = context.attempt("restore", lambda: guest_state.restore(context))
        rebalancing.resume(context)
        return replace(run_result, reason=reason.of_job(context, run_result, restored=restored))
