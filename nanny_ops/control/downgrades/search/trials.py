"""Run one test of a search, and store its result. The test is a check on the node, or a question to the admin."""

from datetime import timedelta

from nanny_ops.control.downgrades import symptoms
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.downgrades.parent_order import ParentOrder
from nanny_ops.control.downgrades.progress import SearchProgress
from nanny_ops.control.downgrades.search import failures, texts, waiting
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.protocol.downgrade_run import Answerer, SearchQuestion, SearchStep, SymptomState, TestResult
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.text.clock import stamp

#: How long a question waits for its answer.
ANSWER_TIME = timedelta(minutes=30)
#: How long a question and the result of a command may take on their ways.
DELIVERY_TIME = timedelta(minutes=1)
_WAITING: dict[Answerer, str] = {
    "person": "Waiting for your answer.",
    "command": "Waiting for your test command.",
    "lost_command": "Your test command has sent no result, so its terminal has probably gone.",
}


class Trials:
    """The tests of one search."""

    def __init__(self, run: ParentOrder, search: SearchProgress, machine: Machine) -> None:
        self._run, self._progress, self._search, self._machine = run, run.progress, search, machine

    @property
    def is_unanswered(self) -> bool:
        """Return whether the open question has expired."""
        since = self._search.testing_since
        return self._search.question is not None and since is not None and self._run.now >= since + ANSWER_TIME

    @property
    def needs_last_check(self) -> bool:
        """Return whether the stored state of the target is older than the last change, and a check can update it."""
        return not self._search.is_checked and bool(self._keys)

    def begin(self) -> None:
        """Test the present state, or continue that test. Raises as the draft of an order does."""
        run, search = self._run, self._search
        if search.pauses and run.spec.ask:
            self.check("Checking whether the target runs again.")
            return
        search.testing_since = search.testing_since or run.now
        number, state = len(search.steps) + 1, texts.state(self._progress, search)
        if not run.spec.ask:
            self.check(f"Test {number}: {state}.")
            return
        expires_at, text = search.testing_since + ANSWER_TIME, texts.question(self._machine.name, state)
        waits_for: Answerer = "person"
        until = expires_at
        if run.spec.run_timeout:
            lost_at = search.testing_since + timedelta(seconds=run.spec.run_timeout) + DELIVERY_TIME
            waits_for, until = ("command", lost_at) if run.now < lost_at else ("lost_command", expires_at)
        search.question = SearchQuestion(step=number, text=text, expires_at=stamp(expires_at), waits_for=waits_for)
        run.wait(until, f"Test {number}: {state}. {_WAITING[waits_for]}")

    def check(self, activity: str) -> None:
        """Place a check. Raises as the draft of an order does."""
        drafts, patch_id = self._run.drafts(self._machine), self._search.candidates[0].patch_id
        draft = drafts.health_check(patch_id) if self._run.spec.repaired_by else drafts.check(self._keys)
        self._run.place("check", draft, activity)

    def read_answer(self) -> None:
        """Store the admin's answer as the result of the test."""
        if (answer := self._search.answer) is not None:
            self._search.answer = None
            self._record(answer.result)

    def read_check(self, check: StoredOrder) -> bool:
        """Store the result of a check. Return False if the test must wait for a client or a job, and check again."""
        run, progress, search = self._run, self._progress, self._search
        found = symptoms.read(run.tx, self._machine, check, self._keys, progress.changed_at)
        search.is_checked, search.ended = True, [key for key, state in found.items() if state == "ended"]
        search.pauses = 0
        states: dict[str, SymptomState] = {key: found[key] for key in progress.symptoms}
        if progress.has_changed and any(found.get(key) == "stays" for key in search.crashes):
            states |= {key: "stays" for key in states if key in search.delayed}  # even if it was restarted since
        if run.spec.repaired_by:
            progress.symptom = states[symptoms.HEALTH]
        if search.testing_since is None:  # the last check is no test, but it must not contradict the tests
            if "stays" in states.values():
                self._record("fails", check)
            return True
        problem = symptoms.unread_probe(run.tx, check, progress.symptoms)
        # The health check comes before the script, which also fails for a repository that is down.
        is_judged = (
            bool(run.spec.repaired_by) and states[symptoms.HEALTH] != "unknown" and symptoms.was_seen(run.tx, check)
        )
        if not is_judged and check.outcome not in (*GOOD, Outcome.PARTIAL):
            problem, states = f"the test did not finish. {check.reason}".strip(), dict.fromkeys(states, "unknown")
        can_wait = not problem and run.now < search.testing_since + failures.PATIENCE
        is_first = all(one.result == "unclear" for one in search.steps)
        result, keys = (failures.first_result if is_first else failures.later_result)(states, can_wait=can_wait)
        if result == "unclear" and can_wait:
            return False
        if result != "unclear" and progress.has_changed and not set(keys).isdisjoint(search.delayed):
            # A check that fails also waits for a recovery, which is no part of the failure's delay.
            lasted = (run.now if result == "works" else check.created_at) - search.testing_since
            if result == "works" and lasted < waiting.required(search, has_all_updates=not progress.on_trial):
                return False
            search.durations[str(len(search.steps))] = int(lasted.total_seconds())
        if result == "unclear":
            search.why_unclear = problem or texts.NO_CLIENT
        progress.symptoms = keys
        self._record(result, check)
        return True

    def read_failed_installation(self, step: StoredOrder) -> bool:
        """Store a failed test if an update of an automatic search cannot be installed, and return whether it did."""
        failed = patch_store.read_report(self._run.tx, step.id).failed_packages()
        order = step.request_as(PatchSpec).downgrade
        if not (failed and order is not None and order.is_unattended and order.restore):
            return False
        detail = f"dpkg could not install {texts.names(one.name for one in failed)}"
        self._search.steps.append(SearchStep(downgraded=self._search.wanted, result="fails", detail=detail))
        return True

    def read_last_check(self, check: StoredOrder) -> None:
        """Store whether the guest of an automatic search works, by a check that is no test."""
        states = symptoms.read(self._run.tx, self._machine, check, self._keys, self._progress.changed_at)
        self._search.is_checked, self._progress.symptom = True, states[symptoms.HEALTH]

    @property
    def _keys(self) -> list[str]:
        """Return the symptoms to check. With the admin's own test, the reported failure is only observed."""
        observed = self._search.reported[:1] if self._run.spec.has_own_test else self._search.crashes
        return list(dict.fromkeys([*self._progress.symptoms, *observed]))

    def _record(self, result: TestResult, check: StoredOrder | None = None) -> None:
        search, is_asked = self._search, self._run.spec.ask
        has_probe_failed = result == "fails" and bool(self._run.spec.probes)
        detail = symptoms.failed_probes(self._run.tx, check) if check and has_probe_failed else ""
        downgraded = sorted({one.source for one in self._progress.on_trial})
        if result == "works" and search.stale and not is_asked:  # an admin who is asked can restart them
            result, search.why_unclear = "unclear", texts.not_restarted(search.stale)
        if result == "works" and all(one.result != "works" for one in search.steps):
            # One of these restarts may be what made the downgrade take effect, unknown to the node.
            search.restarts = list(self._progress.restarted)
        search.steps.append(SearchStep(downgraded=downgraded, result=result, detail=detail))
        search.testing_since = None
