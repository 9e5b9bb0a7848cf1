"""When a search waits instead of taking its next step, and which of its tests count."""

from datetime import timedelta
from types import SimpleNamespace
from typing import Any

import pytest

from nanny_ops.control.downgrades.progress import SearchProgress
from nanny_ops.control.downgrades.search import failures, waiting
from nanny_ops.protocol.downgrade_run import SearchStep
from nanny_ops.protocol.logic import silence
from tests.unit.control.downgrades.stored_guest import Guest
from tests.unit.protocol.test_downgrade import NOW

pytestmark = pytest.mark.safeguard


def searched(*tests: tuple[Any, int | None]) -> SearchProgress:
    """Return the search for a delayed failure after tests with these results and seconds."""
    steps = [SearchStep(downgraded=[str(index)], result=result) for index, (result, _) in enumerate(tests)]
    durations = {str(index): seconds for index, (_, seconds) in enumerate(tests) if seconds is not None}
    return SearchProgress(delayed=["cart"], steps=steps, durations=durations)


@pytest.mark.parametrize(
    ("outcome", "end", "changed", "is_out_of_reach"),
    [
        ("target_stopped", "failed_unchanged", False, True),
        ("target_stopped", "failed", None, False),
        ("target_lost", "moved", False, True),
        ("blocked", "locked", False, True),
        ("script_failed", "no_network", False, True),
        ("script_failed", "failed_unchanged", False, False),
        ("unprotected", "no_way_back", False, False),
        ("target_lost", "interrupted", None, False),
    ],
)
def test_a_step_is_repeated_only_if_it_changed_nothing_for_a_passing_reason(
    guest: Guest, outcome: str, end: str, changed: bool | None, is_out_of_reach: bool
) -> None:
    step = guest.orders.add("step", {"end": end}, outcome=outcome, verdict={"level": "failed", "changed": changed})
    assert waiting.was_out_of_reach(None, step) is is_out_of_reach


def test_each_pause_lasts_its_own_time_and_none_follows_the_last() -> None:
    search, run = SearchProgress(), SimpleNamespace(now=NOW, wait=lambda *_: None)
    assert not waiting.is_paused(run, search)
    for length in waiting.PAUSES:
        assert waiting.pause(run, search, "")
        end = run.now + length
        run.now = end - timedelta(seconds=1)
        assert (waiting.is_paused(run, search), run.due_at) == (True, end)
        run.now = end
        assert not waiting.is_paused(run, search)
    assert not waiting.pause(run, search, "")


def test_the_slowest_failure_decides_which_passed_tests_were_too_short() -> None:
    needed = int(silence.required(timedelta(seconds=100)).total_seconds())
    passed = ("works", needed - 1), ("works", needed), ("works", None)
    search = searched(("fails", 10), *passed, ("fails", 100), ("fails", 20), ("unclear", 300))
    assert waiting.valid_steps(search) == [search.steps[0], *search.steps[2:]]


def test_no_pass_proves_anything_until_a_delayed_failure_has_returned() -> None:
    search = searched(("fails", None), ("works", 9000))
    assert (waiting.has_seen_failure(search), waiting.is_too_rare(search)) == (False, False)
    assert waiting.required(search) == silence.MINIMUM
    assert waiting.required(search, has_all_updates=True) == failures.PATIENCE
    assert waiting.has_seen_failure(searched(("works", 9000), ("fails", 0)))
    assert waiting.has_seen_failure(SearchProgress())


def test_a_failure_is_too_rare_once_any_test_has_waited_too_long_for_it() -> None:
    assert not waiting.is_too_rare(searched(("fails", 10), ("fails", 212)))
    assert waiting.is_too_rare(searched(("fails", 10), ("fails", 213)))
