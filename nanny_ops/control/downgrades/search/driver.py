"""Advance a search: read the last result, and then place the change or the test that the bisection asks for.

Every end without a faulty update goes through ``SearchProgress.ending``, which first installs all updates again.
"""

from datetime import timedelta

from nanny_ops.control.downgrades import facts, parent_order, symptoms
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.downgrades.parent_order import ParentOrder
from nanny_ops.control.downgrades.progress import Ending, SearchProgress
from nanny_ops.control.downgrades.search import bisection, failures, results, texts
from nanny_ops.control.downgrades.search.bisection import Conclusion, Trial
from nanny_ops.control.downgrades.search.changes import Changes
from nanny_ops.control.downgrades.search.trials import Trials
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching.failure import confirmation, downgrade_effect, failure_history, recent_updates
from nanny_ops.control.patching.failure.failure_history import FailedTest
from nanny_ops.protocol import result_record
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.result_record import ResultRecord

#: No test begins later than this after the start of the search.
DEADLINE = timedelta(hours=6)
#: The attempts to install all updates again, and the pause after one that the control plane refused.
MAX_RESTORES, RESTORE_PAUSE = 3, timedelta(minutes=1)
#: The outcomes with which apt declines a set of packages, for example because of a dependency.
_DECLINED = (*GOOD, Outcome.PARTIAL, Outcome.REFUSED, Outcome.SCRIPT_FAILED)


def advance(run: ParentOrder) -> None:
    """Take the next step of a search."""
    try:
        machine = run.read_machine()
    except parent_order.REFUSALS as error:
        _lose_target(run, run.outcome_of_refusal(), error.message)
        return
    if machine is None:
        _lose_target(run, Outcome.TARGET_LOST, parent_order.AGENT_LEFT)
        return
    search = run.progress.search = run.progress.search or SearchProgress()
    if _Driver(run, search, machine).read_result():
        # The result may have recorded or reopened the damage of a patch, on which the next order depends.
        _Driver(run, search, machine.refreshed(run.tx)).proceed()


def _lose_target(run: ParentOrder, outcome: Outcome, why: str) -> None:
    """End a search that can place no order any more. The result of its last step is unread, so it is uncertain."""
    progress = run.progress
    search = progress.search = progress.search or SearchProgress()
    if progress.step in ("downgrade", "reinstall"):
        sources = {*search.expected, *(one.source for one in progress.on_trial)}
        progress.on_trial = [one for one in search.candidates if one.source in sources] or progress.on_trial
        progress.has_changed = search.is_uncertain = True
    search.question, progress.symptom = None, "unknown"
    end = results.failed(result_record.of(failure=f"the search cannot continue: {why}"))
    run.finish(
        outcome, results.without_cause(progress, search, end, run.spec.name, is_excluded=run.spec.ignore_exclusion)
    )


class _Driver:
    def __init__(self, run: ParentOrder, search: SearchProgress, machine: Machine) -> None:
        self._run, self._progress, self._search, self._machine = run, run.progress, search, machine
        self._changes, self._trials = Changes(run, search, machine), Trials(run, search, machine)

    def read_result(self) -> bool:
        """Store the result of the last order or the last answer. Return False if the search now waits."""
        run, step, self._progress.step = self._run, self._progress.step, ""
        if run.child is not None and step != "check":
            self._after_change(run.child, is_restore=self._search.ending is not None and step == "reinstall")
        elif self._search.ending is not None or self._progress.is_cancelled:
            return True
        elif self._changes.is_disturbed():
            self._give_up(Outcome.UNKNOWN, results.disturbed(self._machine))
        elif run.child is None:
            self._trials.read_answer()
        elif not self._trials.read_check(run.child):
            run.wait(run.now + failures.CHECK_INTERVAL, texts.WAITING_FOR_CLIENT)
            return False
        return True

    def proceed(self) -> None:
        """Place the next order, ask the next question, or end."""
        if self._progress.is_cancelled:
            self._give_up(Outcome.CANCELLED, results.cancelled(self._machine))
        if self._search.ending is None:
            try:
                self._follow(bisection.next_step(self._search.groups, self._search.steps, self._search.refused))
            except parent_order.REFUSALS as error:
                refusal = result_record.of(failure=f"the next step was refused: {error.message}")
                self._give_up(self._run.outcome_of_refusal(), results.failed(refusal))
        if self._search.ending is not None:
            self._restore(self._search.ending)

    def _after_change(self, patch: StoredOrder, *, is_restore: bool) -> None:
        search = self._search
        if self._changes.read(patch):
            return
        are_needs_unknown = any(one.needs is None for one in search.candidates)
        is_declined = patch.outcome in _DECLINED and not search.is_uncertain
        if is_restore:
            search.failed_restores += 1
            search.restore_failure = facts.of_failed_patch(self._run.tx, patch, "the reinstallation")
        elif self._progress.is_cancelled:
            self._give_up(Outcome.CANCELLED, results.cancelled(self._machine))
        elif are_needs_unknown and is_declined and self._progress.has_changed and search.wanted:
            search.refused.append(search.wanted)
        else:
            outcome = parent_order.outcome_of_failed(patch)
            outcome = self._run.outcome_of_refusal() if outcome is Outcome.REFUSED else outcome
            self._give_up(outcome, results.failed(facts.of_failed_patch(self._run.tx, patch, "a step of the search")))

    def _follow(self, step: Trial | Conclusion) -> None:
        if isinstance(step, Conclusion) and step.finding != "found":
            self._search.ending = self._without_cause(step)
        elif isinstance(step, Trial) and self._trials.is_unanswered:
            self._give_up(Outcome.UNKNOWN, results.unanswered(self._machine, self._search))
        elif isinstance(step, Trial) and self._is_overdue:
            self._give_up(Outcome.UNKNOWN, results.overdue(self._machine, DEADLINE))
        elif sorted(step.downgraded) in self._search.refused:  # apt has accepted this state before, and now refuses it
            self._search.ending = self._without_cause(Conclusion("undecided", sources=step.downgraded))
        elif step.downgraded != self._changes.downgraded:
            self._changes.place(step.downgraded)
        elif isinstance(step, Trial):
            self._trials.begin()
        elif self._trials.needs_last_check:
            self._trials.check("Checking the final state.")
        else:
            self._succeed(step)

    @property
    def _is_overdue(self) -> bool:
        return self._search.testing_since is None and self._run.now >= self._run.order.created_at + DEADLINE

    def _without_cause(self, conclusion: Conclusion) -> Ending:
        machine, search = self._machine, self._search
        if conclusion.finding == "not_fixed":
            return self._not_fixed()
        if conclusion.finding == "not_failing":
            return Ending(Outcome.NOTHING_TO_DO, results.NOT_FAILING, "ended")
        if conclusion.finding == "undecided":
            return Ending(Outcome.UNKNOWN, results.undecided(machine, search, conclusion.sources))
        has_stopped = conclusion.finding == "not_returned"
        return Ending(Outcome.UNKNOWN, results.NOT_RETURNED if has_stopped else results.unreliable(machine))

    def _not_fixed(self) -> Ending:
        """Clear the candidates, except those whose newer version was still running during the test."""
        machine, present = self._machine, self._changes.downgraded
        if self._search.not_started:  # a service that stays down fails the test with any versions
            return Ending(Outcome.UNKNOWN, results.not_started(machine, self._search.not_started))
        done = [one for one in recent_updates.record_of(machine.status).downgraded if one.update.source in present]
        running = {one.update.source: downgrade_effect.waiting(machine.status, [one]) for one in done}
        untested = [source for source, services in running.items() if services]
        cleared = [source for source in self._progress.waiting if source not in untested]
        if untested:
            services = list(dict.fromkeys(one.name for source in untested for one in running[source]))
            return Ending(Outcome.UNKNOWN, results.not_in_effect(machine, untested, services), "unknown", cleared)
        # The admin's test may be about another failure than the reported one, or be wrong.
        if not self._run.spec.has_own_test:
            for source in cleared:
                recent_updates.remember_try(self._run.tx, machine.place, source, self._run.now)
        return Ending(Outcome.UNHEALTHY, results.not_fixed(machine, self._search, cleared), "stays", cleared)

    def _give_up(self, outcome: Outcome, record: ResultRecord) -> None:
        self._search.ending = self._search.ending or Ending(outcome, record)

    def _restore(self, end: Ending) -> None:
        """Install all updates again, and end the search when that is done or has failed too often."""
        run, progress, search = self._run, self._progress, self._search
        search.question = search.answer = None
        if progress.on_trial and search.failed_restores < MAX_RESTORES:
            try:
                self._changes.place(bisection.ALL_INSTALLED)
            except parent_order.REFUSALS as error:
                search.failed_restores += 1
                search.restore_failure = result_record.of(failure=f"the reinstallation was refused: {error.message}")
                run.wait(run.now + RESTORE_PAUSE, f"The reinstallation was refused: {error.message}")
            return
        progress.symptom, progress.cleared, progress.waits_for = end.symptom, end.cleared, []
        self._remember_test()
        outcome = Outcome.PARTIAL if progress.on_trial else end.outcome
        named, is_excluded = self._machine.named, self._machine.is_excluded
        run.finish(outcome, results.without_cause(progress, search, end.record, named, is_excluded=is_excluded))

    def _remember_test(self) -> None:
        """Store the last clear result of the admin's own test with all updates installed, for the target's story."""
        steps = [one for one in self._search.steps if not one.downgraded and one.result != "unclear"]
        if self._run.spec.has_own_test and steps:
            failed = FailedTest(search_id=self._run.order.id, at=self._run.now, detail=steps[-1].detail)
            failure_history.record_test(
                self._run.tx, self._machine.place, failed if steps[-1].result == "fails" else None
            )

    def _succeed(self, found: Conclusion) -> None:
        run, progress, search, place = self._run, self._progress, self._search, self._machine.place
        progress.guilty, progress.on_trial, progress.symptom = progress.on_trial, [], "ended"
        progress.cleared = [source for source in progress.waiting if source not in found.downgraded]
        search.faulty = sorted(found.sources)
        faulty = [one for one in progress.guilty if one.source in found.sources]
        keys = search.ended if self._run.spec.has_own_test else progress.symptoms
        if symptoms.DAMAGE in keys:
            guilty, others = (recent_updates.versions_of(*part) for part in (faulty, self._machine.updates))
            failure_history.blame_downgraded(run.tx, place, guilty, others, is_confirmed=True)
        if keys != [symptoms.DAMAGE]:
            confirmation.confirm(run.tx, place, faulty, keys, run.now)
        run.finish(Outcome.OK, results.found(self._machine, progress, search))
