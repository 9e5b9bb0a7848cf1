"""When a check or an answer counts as a passed or a failed test of a search."""

from datetime import timedelta
from typing import Any

import pytest

from nanny_ops.control.downgrades import symptoms
from nanny_ops.control.downgrades.progress import Progress, SearchProgress
from nanny_ops.control.downgrades.search import failures, trials
from nanny_ops.control.orders import lifecycle
from nanny_ops.protocol.downgrade_run import SearchAnswer, SearchQuestion, SearchStep
from nanny_ops.protocol.logic import silence
from nanny_ops.protocol.patch_report import INSTALLATION
from tests.unit.control.downgrades.stored_guest import APP, TLS, Guest
from tests.unit.protocol.test_downgrade import NOW

pytestmark = pytest.mark.safeguard
SECOND = timedelta(seconds=1)
FAILED, PASSED, UNCLEAR = (SearchStep(downgraded=[], result=result) for result in ("fails", "works", "unclear"))
OVERDUE = {"testing_since": NOW - failures.PATIENCE}


class Searched(Guest):
    """A guest whose search has downgraded both updates, and has just begun to test that."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        super().__init__(monkeypatch)
        self._states: dict[str, str] = {}
        self.problem = ""
        monkeypatch.setattr(symptoms, "read", lambda _tx, _at, _check, keys, _since: {k: self._states[k] for k in keys})
        monkeypatch.setattr(symptoms, "unread_probe", lambda *_: self.problem)
        monkeypatch.setattr(lifecycle, "change", lambda *_, **_fields: None)

    def start(self, search: dict[str, Any], spec: dict[str, Any] | None = None, **progress: Any) -> trials.Trials:
        usual = {"symptoms": ["cart"], "on_trial": [TLS, APP], "has_changed": True}
        run = self.run(Progress(**usual | progress), search=True, **spec or {})
        self.progress, self.search = run.progress, SearchProgress(**{"testing_since": NOW} | search)
        self.search.steps = list(self.search.steps)
        self._trials = trials.Trials(run, self.search, self.machine)
        return self._trials

    def check(self, states: dict[str, str], report: dict[str, Any] | None = None, **fields: Any) -> str:
        """Return the result that a check adds; ``waits`` or ``none`` if it adds none."""
        self._states, count = states, len(self.search.steps)
        is_done = self._trials.read_check(self.orders.add("check", report, **fields))
        return "".join(one.result for one in self.search.steps[count:]) or ("none" if is_done else "waits")


@pytest.fixture
def searched(monkeypatch: pytest.MonkeyPatch) -> Searched:
    return Searched(monkeypatch)


@pytest.mark.parametrize(
    ("search", "state", "outcome", "problem", "result"),
    [
        ({}, "ended", "ok", "", "works"),
        ({}, "ended", "partial", "", "works"),
        ({}, "stays", "ok", "", "fails"),
        ({}, "ended", "unknown", "", "unclear"),
        ({}, "stays", "unknown", "", "unclear"),
        ({}, "unknown", "ok", "the probe has no result", "unclear"),
        ({"testing_since": NOW - failures.PATIENCE + SECOND}, "unknown", "ok", "", "waits"),
        (OVERDUE, "unknown", "ok", "", "unclear"),
        ({"stale": ["nginx"]}, "ended", "ok", "", "unclear"),
        ({"stale": ["nginx"]}, "stays", "ok", "", "fails"),
        ({"testing_since": None}, "stays", "ok", "", "fails"),
        ({"testing_since": None}, "ended", "ok", "", "none"),
        ({"testing_since": None}, "unknown", "ok", "", "none"),
    ],
)
def test_only_a_finished_check_of_the_installed_versions_passes_or_fails_a_test(
    searched: Searched, search: dict[str, Any], state: str, outcome: str, problem: str, result: str
) -> None:
    searched.problem = problem
    searched.start(search | {"pauses": 2})
    assert searched.check({"cart": state}, outcome=outcome) == result
    own = searched.search
    assert (own.is_checked, own.pauses, own.ended) == (True, 0, ["cart"] * (state == "ended"))
    assert (bool(own.why_unclear), own.testing_since is not None) == (result == "unclear", result == "waits")
    assert [one.downgraded for one in own.steps] in ([], [["app", "tls"]])


@pytest.mark.parametrize(
    ("steps", "result"), [([], "fails"), ([UNCLEAR], "fails"), ([UNCLEAR, FAILED], "works"), ([FAILED], "works")]
)
def test_the_first_clear_test_keeps_the_failures_that_stay_and_a_later_one_that_which_ends(
    searched: Searched, steps: list[SearchStep], result: str
) -> None:
    searched.start({"steps": steps}, symptoms=["cart", "login"])
    assert searched.check({"cart": "ended", "login": "stays"}) == result
    assert searched.progress.symptoms == ["login" if result == "fails" else "cart"]


@pytest.mark.parametrize(
    ("state", "report", "result"),
    [
        ("ended", {"watch": {}}, "works"),
        ("stays", {"watch": {}}, "fails"),
        ("ended", {}, "unclear"),
        ("unknown", {"watch": {}}, "unclear"),
    ],
)
def test_a_health_check_that_has_seen_the_guest_counts_although_its_script_has_failed(
    searched: Searched, state: str, report: dict[str, Any], result: str
) -> None:
    searched.start({}, {"repaired_by": "undo"}, symptoms=[symptoms.HEALTH])
    assert searched.check({symptoms.HEALTH: state}, report, outcome="unknown") == result
    assert searched.progress.symptom == state


@pytest.mark.parametrize(
    ("lasted", "progress", "result", "is_timed"),
    [
        (silence.MINIMUM, {}, "works", True),
        (silence.MINIMUM - SECOND, {}, "waits", False),
        (failures.PATIENCE, {"on_trial": []}, "works", True),
        (failures.PATIENCE - SECOND, {"on_trial": []}, "waits", False),
        (SECOND, {"has_changed": False}, "works", False),
    ],
)
def test_a_delayed_failure_has_ended_only_after_the_whole_silence(
    searched: Searched, lasted: timedelta, progress: dict[str, Any], result: str, is_timed: bool
) -> None:
    searched.start({"delayed": ["other", "cart"], "testing_since": NOW - lasted, "steps": [FAILED]}, **progress)
    assert searched.check({"cart": "ended"}, created_at=NOW - 5 * SECOND) == result
    assert searched.search.durations == ({"1": lasted.total_seconds()} if is_timed else {})


@pytest.mark.parametrize(
    ("delayed", "has_changed", "result"), [(["cart"], True, "fails"), (["cart"], False, "works"), ([], True, "works")]
)
def test_any_crash_since_the_change_fails_the_test_of_a_delayed_failure(
    searched: Searched, delayed: list[str], has_changed: bool, result: str
) -> None:
    search = {"delayed": delayed, "crashes": ["php", "cron"], "testing_since": NOW - 30 * SECOND}
    searched.start(search, has_changed=has_changed)
    assert searched.check({"cart": "ended", "php": "ended", "cron": "stays"}, created_at=NOW - 10 * SECOND) == result
    assert searched.search.durations == ({"0": 20} if result == "fails" else {})


@pytest.mark.parametrize(
    ("steps", "state", "restarts"), [([FAILED], "ended", ["php"]), ([FAILED, PASSED], "ended", []), ([], "stays", [])]
)
def test_the_restarts_before_the_first_passed_test_are_repeated_in_later_steps(
    searched: Searched, steps: list[SearchStep], state: str, restarts: list[str]
) -> None:
    searched.start({"steps": steps}, restarted=["php"])
    searched.check({"cart": state})
    assert searched.search.restarts == restarts


def test_an_answer_counts_once_and_also_with_stale_services(searched: Searched) -> None:
    own = searched.start({"stale": ["nginx"], "answer": SearchAnswer(step=1, result="works")}, {"ask": True})
    own.read_answer()
    own.read_answer()
    assert searched.search.steps == [SearchStep(downgraded=["app", "tls"], result="works")]


@pytest.mark.parametrize(("is_open", "seconds_left"), [(True, 0), (True, 1), (False, 0)])
def test_an_open_question_expires_at_the_end_of_its_time(searched: Searched, is_open: bool, seconds_left: int) -> None:
    question = SearchQuestion(step=1, text="", expires_at="") if is_open else None
    own = searched.start({"question": question, "testing_since": NOW - trials.ANSWER_TIME + seconds_left * SECOND})
    assert own.is_unanswered is (is_open and not seconds_left)


@pytest.mark.parametrize(
    ("run_timeout", "seconds", "waits_for"), [(0, 70, "person"), (10, 69, "command"), (10, 70, "lost_command")]
)
def test_a_test_command_is_lost_after_its_time_and_that_of_the_delivery(
    searched: Searched, run_timeout: int, seconds: int, waits_for: str
) -> None:
    search = {"candidates": [APP, TLS], "testing_since": NOW - seconds * SECOND}
    searched.start(search, {"ask": True, "run_timeout": run_timeout}).begin()
    assert searched.search.question.waits_for == waits_for


@pytest.mark.parametrize(
    ("search", "ask", "is_needed"),
    [
        ({}, False, False),
        ({"crashes": ["php"]}, False, True),
        ({"crashes": ["php"], "is_checked": True}, False, False),
        ({"reported": ["cart"]}, False, False),
        ({"reported": ["cart"]}, True, True),
    ],
)
def test_a_last_check_follows_a_change_if_it_has_something_to_read(
    searched: Searched, search: dict[str, Any], ask: bool, is_needed: bool
) -> None:
    assert searched.start(search, {"ask": ask}, symptoms=[]).needs_last_check is is_needed


@pytest.mark.parametrize(
    ("why", "order", "has_failed"),
    [
        (INSTALLATION, {"is_unattended": True, "restore": ["app"]}, True),
        ("unit", {"is_unattended": True, "restore": ["app"]}, False),
        (INSTALLATION, {"restore": ["app"]}, False),
        (INSTALLATION, {"is_unattended": True}, False),
        (INSTALLATION, None, False),
    ],
)
def test_a_failure_of_dpkg_is_a_failed_test_only_if_an_automatic_search_installs_an_update(
    searched: Searched, why: str, order: dict[str, Any] | None, has_failed: bool
) -> None:
    request = {"downgrade": order and {"packages": []} | order}
    step = searched.orders.add("step", {"suspects": [{"name": "app", "why": why}]}, request=request)
    assert searched.start({"wanted": ["tls"]}).read_failed_installation(step) is has_failed
    assert [(one.downgraded, one.result) for one in searched.search.steps] == [(["tls"], "fails")] * has_failed
