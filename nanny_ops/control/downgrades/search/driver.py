"""Advance a search: read the last result, and then place the change or the test that the bisection asks for.

Every end without a faulty update goes through ``SearchProgress.ending``. An admin's search then installs all updates
again, as it found them. An automatic search found a working guest, and returns to a state that works.
"""

from collections.abc import Collection
from dataclasses import replace
from datetime import timedelta

from nanny_ops.control.downgrades import data_result, facts, parent_order, symptoms
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.downgrades.parent_order import ParentOrder
from nanny_ops.control.downgrades.progress import Ending, SearchProgress
from nanny_ops.control.downgrades.search import bisection, closing, failures, results, texts, waiting
from nanny_ops.control.downgrades.search.bisection import Conclusion, Trial
from nanny_ops.control.downgrades.search.changes import Changes
from nanny_ops.control.downgrades.search.trials import Trials
from nanny_ops.control.failures import recent_updates
from nanny_ops.control.failures.interface import services_awaiting_restart
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.protocol import result_record
from nanny_ops.protocol.downgrade_run import SearchStep
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.result_record import ResultRecord

#: No test begins later than this after the start of the search.
DEADLINE = timedelta(hours=6)
#: The outcomes with which apt declines a set of packages, for example because of a dependency.
_DECLINED = (*GOOD, Outcome.PARTIAL, Outcome.REFUSED, Outcome.SCRIPT_FAILED)


def advance(run: ParentOrder) -> None:
    """Take the next step of a search."""
    search = run.progress.search = run.progress.search or SearchProgress()
    if waiting.is_paused(run, search):
        return
    try:
        machine = run.read_machine()
    except parent_order.REFUSALS as error:
        if not waiting.pause(run, search, error.message):  # as during a migration, the guest may be on no node
            _lose_target(run, search, run.outcome_of_refusal(), error.message)
        return
    if machine is None:
        _lose_target(run, search, Outcome.TARGET_LOST, parent_order.AGENT_LEFT)
        return
    if _Driver(run, search, machine).read_result():
        # The result may have recorded or reopened the damage of a patch, on which the next order depends.
        _Driver(run, search, machine.refreshed(run.tx)).proceed()


def _lose_target(run: ParentOrder, search: SearchProgress, outcome: Outcome, why: str) -> None:
    """End a search that can place no order any more. The result of its last step is unread, so it is uncertain."""
    progress = run.progress
    if progress.step in ("downgrade", "reinstall"):
        sources = {*search.expected, *(one.source for one in progress.on_trial)}
        progress.on_trial = [one for one in search.candidates if one.source in sources] or progress.on_trial
        progress.has_changed = search.is_uncertain = True
    if progress.has_changed or not run.spec.repaired_by:
        progress.symptom = "unknown"
    end = Ending(outcome, results.failed(result_record.of(failure=f"the search cannot continue: {why}")))
    closing.without_cause(run, search, end, None)


class _Driver:
    def __init__(self, run: ParentOrder, search: SearchProgress, machine: Machine) -> None:
        self._run, self._progress, self._search, self._machine = run, run.progress, search, machine
        self._changes, self._trials = Changes(run, search, machine), Trials(run, search, machine)

    def read_result(self) -> bool:
        """Store the result of the last order or the last answer. Return False if the search now waits."""
        run, search, step, self._progress.step = self._run, self._search, self._progress.step, ""
        if run.child is not None and waiting.was_out_of_reach(run.tx, run.child):
            if self._pause(run.child, step):
                return False
            self._fail(run.child)
        if run.child is not None and step != "check":
            return self._after_change(run.child, is_last=search.ending is not None and search.is_ending_placed)
        if search.ending is not None or self._progress.is_cancelled:
            if run.child is not None and run.spec.repaired_by:
                self._trials.read_last_check(run.child)
        elif self._changes.is_disturbed():
            self._give_up(Outcome.UNKNOWN, results.disturbed(self._machine), self._changes.downgraded)
        elif run.child is None:
            self._trials.read_answer()
        elif not self._trials.read_check(run.child):
            why = texts.WAITING_FOR_FAILURE if run.spec.repaired_by else texts.WAITING_FOR_CLIENT
            run.wait(run.now + failures.CHECK_INTERVAL, why)
            return False
        return True

    def proceed(self) -> None:
        """Place the next order, ask the next question, or end."""
        search = self._search
        self._changes.leave_out_migrated()
        if self._progress.is_cancelled:
            self._give_up(Outcome.CANCELLED, results.cancelled(self._machine))
        if search.ending is None:
            try:
                self._follow(self._next_step())
            except parent_order.REFUSALS as error:
                if error.details.get("forbidden_by"):
                    # Without the holds, the next run would break the guest again, and stop at the same point again.
                    record = results.forbidden(self._machine, error.message)
                    self._give_up(Outcome.CANCELLED, record, keeps_holds=True)
                else:
                    refusal = result_record.of(failure=f"the next step was refused: {error.message}")
                    self._give_up(self._run.outcome_of_refusal(), results.failed(refusal))
        if search.ending is not None:
            self._restore(search.ending)

    def _next_step(self) -> Trial | Conclusion:
        search = self._search
        groups, steps = bisection.without(search.groups, waiting.valid_steps(search), search.migrated)
        step = bisection.next_step(groups, steps, search.refused, search.suspect) if groups else None
        if search.migrated and (step is None or (isinstance(step, Conclusion) and step.finding != "found")):
            return Conclusion("undecided", sources=frozenset(search.migrated))
        return step or Conclusion("undecided")

    def _pause(self, child: StoredOrder, step: str) -> bool:
        """Wait for a target that an order could not reach; return False once the search has waited long enough."""
        search = self._search
        is_first = not search.pauses
        if not waiting.pause(self._run, search, child.reason):
            return False
        search.testing_since = None
        last = SearchStep(downgraded=sorted(self._changes.downgraded), result="fails")
        # The admin's test cannot tell the failure from a guest that is off.
        if is_first and self._run.spec.ask and step != "check" and search.steps[-1:] == [last]:
            search.steps[-1], search.why_unclear = replace(last, result="unclear"), texts.WAS_OFF
            search.ending = None if search.ending and search.ending.is_finding else search.ending
        return True

    def _after_change(self, patch: StoredOrder, *, is_last: bool) -> bool:
        """Store the result of a step, and return False if the search now waits."""
        search = self._search
        has_arrived = self._changes.read(patch)
        if data_result.destroyed(self._run.reports()[-1:]):
            self._give_up(Outcome.UNHEALTHY, results.DESTROYED)
        if has_arrived:
            search.pauses = 0
            return True
        if self._changes.leave_out_migrated() or (not is_last and self._trials.read_failed_installation(patch)):
            return True
        if not is_last and self._is_repeated(patch):
            return False
        are_needs_unknown = any(one.needs is None for one in search.candidates)
        is_declined = patch.outcome in _DECLINED and not search.is_uncertain
        if is_last:
            failure = facts.of_failed_patch(self._run.tx, patch, "the last step")
            return not self._retry(failure, patch.reason, is_final=patch.outcome == Outcome.REFUSED)
        if self._progress.is_cancelled:
            self._give_up(Outcome.CANCELLED, results.cancelled(self._machine))
        elif are_needs_unknown and is_declined and self._may_skip:
            search.refused.append(search.wanted)
        else:
            self._fail(patch)
        return True

    def _is_repeated(self, step: StoredOrder) -> bool:
        """Begin a pause after a step that a stop or a migration of the guest has interrupted; False after any other."""
        is_cut_off = step.outcome == Outcome.TARGET_LOST and not self._progress.is_cancelled
        return is_cut_off and waiting.pause(self._run, self._search, step.reason)

    def _fail(self, child: StoredOrder) -> None:
        outcome = parent_order.outcome_of_failed(child)
        outcome = self._run.outcome_of_refusal() if outcome is Outcome.REFUSED else outcome
        self._give_up(outcome, results.failed(facts.of_failed_patch(self._run.tx, child, "a step of the search")))

    @property
    def _may_skip(self) -> bool:
        """Return whether the search can continue without the state that apt has just declined."""
        search = self._search
        return bool(search.wanted) and set(search.wanted) != {one.source for one in search.candidates}

    def _retry(self, failure: ResultRecord, why: str, *, is_final: bool = False) -> bool:
        """Store why the last step has failed, and return whether it is tried again after a pause."""
        self._search.restore_failure = failure
        if not is_final and waiting.pause(self._run, self._search, why):
            return True
        self._search.has_given_up = True
        return False

    def _follow(self, step: Trial | Conclusion) -> None:
        if isinstance(step, Conclusion) and step.finding != "found":
            self._conclude(step)
        elif isinstance(step, Trial) and self._trials.is_unanswered:
            self._give_up(Outcome.UNKNOWN, results.unanswered(self._machine, self._search))
        elif isinstance(step, Trial) and self._is_overdue:
            self._give_up(Outcome.UNKNOWN, results.overdue(self._machine, DEADLINE))
        elif isinstance(step, Trial) and waiting.is_too_rare(self._search):
            self._search.why_unclear = symptoms.TOO_RARE
            self._conclude(Conclusion("undecided"))
        elif sorted(step.downgraded) in self._search.refused:  # apt has accepted this state before, and now refuses it
            self._conclude(Conclusion("undecided", sources=step.downgraded))
        elif step.downgraded != self._changes.downgraded or self._search.is_uncertain:
            self._changes.place(step.downgraded)
        elif isinstance(step, Trial):
            self._trials.begin()
        elif self._trials.needs_last_check:
            self._trials.check("Checking the final state.")
        else:
            closing.found(self._run, self._search, step, self._machine)

    @property
    def _is_overdue(self) -> bool:
        return self._search.testing_since is None and self._run.now >= self._run.order.created_at + DEADLINE

    def _conclude(self, conclusion: Conclusion) -> None:
        """End the tests with a finding that names no faulty update."""
        is_gone = conclusion.finding == "not_returned" and not self._search.delayed
        if is_gone and self._run.spec.repaired_by:
            self._search.ending = Ending(Outcome.NOTHING_TO_DO, results.WORKS_WITH_ALL, is_finding=True)
            return
        state = self._last_state(are_tests_valid=conclusion.finding == "undecided")
        end = replace(self._without_cause(conclusion), downgraded=state, is_finding=True)
        self._search.ending = replace(end, keeps_holds=conclusion.finding in ("not_returned", "undecided"))

    def _last_state(self, *, are_tests_valid: bool = True) -> list[str]:
        """Return the sources that stay downgraded if the search ends now."""
        search = self._search
        if not self._run.spec.repaired_by:
            return []
        is_proven = are_tests_valid and waiting.has_seen_failure(search)
        state = bisection.smallest_working(waiting.valid_steps(search)) if is_proven else None
        return sorted(state or {one.source for one in search.candidates})

    def _without_cause(self, conclusion: Conclusion) -> Ending:
        machine, search = self._machine, self._search
        if conclusion.finding == "not_fixed":
            return self._not_fixed()
        if conclusion.finding == "not_failing":
            return Ending(Outcome.NOTHING_TO_DO, results.NOT_FAILING, "ended")
        if search.migrated:
            return Ending(Outcome.UNKNOWN, results.migrated(search.migrated))
        if conclusion.finding == "undecided":
            return Ending(Outcome.UNKNOWN, results.undecided(machine, search, conclusion.sources))
        if conclusion.finding == "not_returned":
            return Ending(Outcome.UNKNOWN, results.not_returned(machine))
        return Ending(Outcome.UNKNOWN, results.unreliable(machine))

    def _not_fixed(self) -> Ending:
        """Clear the candidates, except those whose newer version was still running during the test."""
        machine, present = self._machine, self._changes.downgraded
        if self._search.not_started:  # a service that stays down fails the test with any versions
            return Ending(Outcome.UNKNOWN, results.not_started(machine, self._search.not_started))
        done = [one for one in recent_updates.record_of(machine.status).downgraded if one.update.source in present]
        running = {one.update.source: services_awaiting_restart(machine.status, [one]) for one in done}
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

    def _give_up(
        self, outcome: Outcome, record: ResultRecord, state: Collection[str] | None = None, *, keeps_holds: bool = False
    ) -> None:
        search = self._search
        if search.ending is None:
            wanted = sorted(state) if state is not None and self._run.spec.repaired_by else self._last_state()
            search.ending, search.pauses = Ending(outcome, record, downgraded=wanted, keeps_holds=keeps_holds), 0

    def _restore(self, end: Ending) -> None:
        """Bring the target into its last state, and end the search when that is done or has failed too often."""
        run, search = self._run, self._search
        search.question = search.answer = search.testing_since = None
        if run.spec.repaired_by and self._has_failed_in(end.downgraded):
            end = search.ending = replace(end, downgraded=self._last_state(are_tests_valid=False))
        wanted = set(end.downgraded).difference(search.migrated)
        try:
            if (wanted != self._changes.downgraded or search.is_uncertain) and self._may_place(wanted):
                search.is_ending_placed = True
                self._changes.place(wanted)
                return
            if run.spec.repaired_by and not search.is_checked:
                self._trials.check("Checking the final state.")
                return
        except parent_order.REFUSALS as error:
            if self._retry(result_record.of(failure=f"the last step was refused: {error.message}"), error.message):
                return
        closing.without_cause(run, search, end, self._machine)

    def _has_failed_in(self, state: Collection[str]) -> bool:
        """Return whether the target has this state, and has failed its last check."""
        is_present = self._changes.downgraded == set(state).difference(self._search.migrated)
        return is_present and self._search.is_checked and self._progress.symptom == "stays"

    def _may_place(self, wanted: Collection[str]) -> bool:
        return not self._search.has_given_up and bool(wanted or self._progress.on_trial)
