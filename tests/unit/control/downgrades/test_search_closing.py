"""Which holds the end of a search keeps, and when it leaves the guest in need of repair."""

from collections import defaultdict
from typing import Any

import pytest

from nanny_ops.control.downgrades import symptoms
from nanny_ops.control.downgrades.parent_order import ParentOrder
from nanny_ops.control.downgrades.progress import Ending, Progress, SearchProgress
from nanny_ops.control.downgrades.search import closing, results
from nanny_ops.control.downgrades.search.bisection import Conclusion
from nanny_ops.control.failures import failure_history, repair_check
from nanny_ops.protocol.downgrade_run import SearchStep
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.result_record import ResultRecord
from tests.unit.control.downgrades.stored_guest import APP, PLACE, TLS, Guest

pytestmark = pytest.mark.safeguard
Calls = dict[str, list[tuple[Any, ...]]]


@pytest.fixture
def calls(monkeypatch: pytest.MonkeyPatch) -> Calls:
    """Return the arguments after the first, by the name of each function that would store something."""
    found: Calls = defaultdict(list)
    for owner, names in (
        (closing, "release_after_search remember_interrupted_search confirm_faulty_updates"),
        (failure_history, "blame_downgraded record_test"),
        (repair_check, "reopen"),
        (ParentOrder, "finish"),
    ):
        for name in names.split():
            monkeypatch.setattr(owner, name, lambda _first, *rest, name=name, **_: found[name].append(rest))
    for name in ("found", "after_repair", "without_cause"):
        monkeypatch.setattr(results, name, lambda *_, **__: ResultRecord())
    return found


@pytest.mark.parametrize(
    ("symptom", "keeps_holds", "is_released", "outcome"),
    [
        ("ended", False, True, Outcome.CANCELLED),
        ("ended", True, False, Outcome.CANCELLED),
        ("stays", False, False, Outcome.UNHEALTHY),
        ("unknown", False, True, Outcome.UNKNOWN),
    ],
)
def test_an_automatic_search_without_a_cause_releases_nothing_on_a_broken_guest_and_hides_no_doubt(
    guest: Guest, calls: Calls, symptom: str, keeps_holds: bool, is_released: bool, outcome: Outcome
) -> None:
    progress = Progress(symptom=symptom, on_trial=[TLS], search=SearchProgress(candidates=[APP, TLS]))
    run = guest.run(progress, repaired_by="repair")
    end = Ending(Outcome.CANCELLED, ResultRecord(), keeps_holds=keeps_holds)
    closing.without_cause(run, run.progress.search, end, guest.machine)
    assert calls["release_after_search"] == [(PLACE, [TLS])] * is_released
    assert (calls["finish"][0][0], bool(calls["reopen"])) == (outcome, symptom != "ended")


@pytest.mark.parametrize(
    ("on_trial", "is_gone", "unfinished", "outcome"),
    [([], False, "", Outcome.UNKNOWN), ([APP], False, "app", Outcome.PARTIAL), ([APP], True, "", Outcome.UNKNOWN)],
)
def test_a_requested_search_tells_of_updates_that_it_leaves_downgraded_or_half_installed(
    guest: Guest, calls: Calls, on_trial: list[Any], is_gone: bool, unfinished: str, outcome: Outcome
) -> None:
    run, end = guest.run(Progress(on_trial=on_trial)), Ending(Outcome.UNKNOWN, ResultRecord())
    closing.without_cause(run, SearchProgress(unfinished=unfinished), end, None if is_gone else guest.machine)
    assert (calls["finish"][0][0], bool(calls["remember_interrupted_search"])) == (outcome, bool(unfinished))


@pytest.mark.parametrize(
    ("tests", "ask", "stored"),
    [
        ("works fails unclear", True, [True]),
        ("fails works", True, [False]),
        ("unclear", True, []),
        ("fails", False, []),
    ],
)
def test_only_the_last_clear_result_of_an_own_test_with_all_updates_is_stored(
    guest: Guest, calls: Calls, tests: str, ask: bool, stored: list[bool]
) -> None:
    steps = [SearchStep(downgraded=[], result=result) for result in tests.split()]
    search = SearchProgress(steps=[*steps, SearchStep(downgraded=["app"], result="works")])
    closing.without_cause(guest.run(Progress(), ask=ask), search, Ending(Outcome.UNKNOWN, ResultRecord()), None)
    assert [failed is not None for _, failed in calls["record_test"]] == stored


@pytest.mark.parametrize(
    ("keys", "ask", "is_blamed", "is_confirmed"),
    [
        ([symptoms.HEALTH], False, True, False),
        ([symptoms.DAMAGE], False, True, False),
        (["cart", symptoms.DAMAGE], False, True, True),
        (["cart"], False, False, True),
        ([symptoms.DAMAGE], True, False, True),
    ],
)
def test_only_the_faulty_update_is_blamed_and_not_one_that_went_back_with_it(
    guest: Guest, calls: Calls, keys: list[str], ask: bool, is_blamed: bool, is_confirmed: bool
) -> None:
    run = guest.run(Progress(on_trial=[TLS, APP], waiting=["app", "tls", "vim"], symptoms=keys), ask=ask)
    conclusion = Conclusion("found", frozenset({"app", "tls"}), frozenset({"app"}))
    closing.found(run, SearchProgress(), conclusion, guest.machine)
    assert [call[1] for call in calls["blame_downgraded"]] == [[("app", "2")]] * is_blamed
    assert [call[1] for call in calls["confirm_faulty_updates"]] == [[APP]] * is_confirmed
    assert (run.progress.guilty, run.progress.cleared) == ([TLS, APP], ["vim"])
