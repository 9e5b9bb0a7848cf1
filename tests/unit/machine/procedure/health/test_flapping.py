"""A good answer does not erase a bad one, unless a start or another machine explains that."""

from collections.abc import Callable, Iterable
from dataclasses import replace
from itertools import cycle

import pytest

from nanny_ops.machine.procedure.health import fetching
from nanny_ops.machine.procedure.health.baseline import Baseline
from nanny_ops.machine.procedure.health.fetching import Checked
from nanny_ops.machine.procedure.health.judgement import Judgement
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_history import Course, begin_course
from tests.unit.machine.procedure.health.test_judgement import URL, look

pytestmark = pytest.mark.safeguard


def page(at: float, status: int) -> Sample:
    return look(at, page=f"{status},text/html")


def watch(results: Iterable[int], guest: Callable[[float, int], Sample] = page, rows: Iterable[str] = ()) -> Judgement:
    """Watch a guest that gives these results, and then stays at the last one."""
    judgement = Judgement(Course(look(pid=1, since=-86_400, rows=rows)), 0, undoes_losses=True)
    return finish(judgement, results, guest)


def finish(judgement: Judgement, results: Iterable[int], guest: Callable[[float, int], Sample]) -> Judgement:
    at, result, coming = 0.0, 0, iter(results)
    while not judgement.result:
        result = next(coming, result)
        judgement.see(guest(at, result), at)
        at += judgement.pause
    return judgement


def test_one_bad_answer_between_good_ones_is_reported_and_rolls_nothing_back() -> None:
    judgement = watch([200, 502, 200])
    assert judgement.result == "degraded"
    assert "fails intermittently: it gave status 502 in 1 of " in judgement.reason


@pytest.mark.parametrize("statuses", [(200, 502), (502, 200), (200, 200, 500)])
def test_a_page_that_keeps_relapsing_is_a_lost_function(statuses: tuple[int, ...]) -> None:
    assert watch(cycle(statuses)).result == "broken"


@pytest.mark.parametrize("statuses", [(502, 502, 200), (200, 503, 200), (200, 429, 200)])
def test_a_start_and_a_maintenance_page_are_no_relapse(statuses: tuple[int, ...]) -> None:
    assert watch(statuses).result == "healthy"


def test_a_failure_behind_a_proxy_for_other_machines_is_no_relapse() -> None:
    assert watch([200, 502, 200], rows=["web\tremote"]).result == "healthy"


def test_a_failure_while_the_restarted_server_loads_is_no_relapse() -> None:
    assert watch([200, 502, 200], lambda at, status: look(at, cpu=at, page=f"{status},")).result == "healthy"


@pytest.mark.parametrize(("crashes", "result"), [(0, "healthy"), (1, "degraded")])
def test_an_orderly_restart_excuses_a_failure_and_a_crash_does_not(crashes: int, result: str) -> None:
    def guest(at: float, status: int) -> Sample:
        return look(at, pid=3, since=26, restarts=crashes) if at > 26 else page(at, status)

    assert watch([200, 502], guest).result == result


@pytest.mark.parametrize(("code", "result"), [(1, "healthy"), (2, "degraded")])
def test_a_check_that_is_critical_now_and_then_only_needs_attention(code: int, result: str) -> None:
    def guest(at: float, code: int) -> Sample:
        return look(at, rows=[f"plugin\tload\t{code}\t"])

    assert watch([0, code] * 4 + [0], guest, ["plugin\tload\t0\t"]).result == result


def checks(*statuses: list[int], restarts: bool = False, unsteady: Iterable[tuple[str, str]] = ()) -> list[str]:
    """Return the results of the checks of one patch; with ``restarts`` the server is restarted before each."""
    baseline, results = Baseline(order_id="op-1", before=look(pid=1, since=-86_400)), []
    for number, of_check in enumerate(statuses):
        pid = 2 + number if restarts else 2
        judgement = Judgement(begin_course(baseline, is_rolled_back=False), 0, set(unsteady), undoes_losses=True)
        finish(judgement, of_check, lambda at, status, pid=pid: look(at, pid=pid, page=f"{status},text/html"))
        baseline = replace(baseline, last=judgement.course.last, counts=judgement.relapses.counts)
        results.append(judgement.result)
    return results


def test_the_checks_of_a_patch_have_one_count_and_a_clean_one_shows_the_repair() -> None:
    results = checks([200, 503, 200], [502, 200], [502, 200], [502, 200], [200])
    assert results == ["healthy", "degraded", "degraded", "broken", "healthy"]


def test_a_page_that_fails_only_at_each_start_is_innocent() -> None:
    assert checks([502, 200], [502, 200], [502, 200], restarts=True) == ["healthy"] * 3


def test_a_restart_keeps_the_relapses_of_earlier_checks() -> None:
    assert checks(*[[200, 502, 200]] * 3, restarts=True) == ["degraded", "degraded", "broken"]


def test_a_page_that_was_unsteady_before_counts_only_when_it_stays_down() -> None:
    assert checks([200, 502, 200], [502, 200], [502], unsteady=[("page", URL)]) == ["healthy", "healthy", "broken"]


@pytest.mark.parametrize(("status", "found"), [(200, []), (429, []), (503, []), (502, [URL])])
def test_further_requests_before_the_patch_find_an_unsteady_page(monkeypatch, status: int, found: list[str]) -> None:
    replies = (Checked(problem="", page=f"page {URL} {one},text/html - -") for one in (200, status, 200))
    monkeypatch.setattr(fetching, "_request", lambda _context, chosen, _listens: [next(replies) for _ in chosen])
    assert fetching.unsteady_pages(None, look()) == found
