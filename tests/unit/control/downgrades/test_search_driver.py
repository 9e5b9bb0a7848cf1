"""The state in which a search leaves its guest when it has to stop."""

from typing import Any

import pytest

from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.downgrades.parent_order import ParentOrder
from nanny_ops.control.downgrades.progress import Ending, Group, Progress, SearchProgress
from nanny_ops.control.downgrades.search import closing, driver, waiting
from nanny_ops.control.downgrades.search.changes import Changes
from nanny_ops.control.downgrades.search.trials import Trials
from nanny_ops.errors import Conflict
from nanny_ops.protocol.downgrade_run import SearchStep
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.result_record import ResultRecord
from tests.unit.control.downgrades.stored_guest import APP, TLS, Guest

pytestmark = pytest.mark.safeguard
BOTH = ["app", "tls"]
KNOWN = [SearchStep(downgraded=[], result="fails"), SearchStep(downgraded=BOTH, result="works")]
NARROWED = [*KNOWN, SearchStep(downgraded=["app"], result="works")]
STOPPED = Ending(Outcome.UNKNOWN, ResultRecord(), downgraded=["app"])


@pytest.fixture
def done(monkeypatch: pytest.MonkeyPatch) -> list[Any]:
    """Return what the search does: the sources to have downgraded, or a word."""
    found: list[Any] = []
    monkeypatch.setattr(Changes, "place", lambda _self, wanted: found.append(sorted(wanted)))
    monkeypatch.setattr(Changes, "leave_out_migrated", lambda _self: False)
    monkeypatch.setattr(Machine, "refreshed", lambda machine, _tx: machine)
    monkeypatch.setattr(Trials, "check", lambda *_: found.append("check"))
    monkeypatch.setattr(ParentOrder, "wait", lambda *_: found.append("wait"))
    monkeypatch.setattr(closing, "without_cause", lambda *_: found.append("end"))
    return found


def search(guest: Guest, progress: dict[str, Any], repaired_by: str = "repair", **fields: Any) -> ParentOrder:
    usual = {"candidates": [APP, TLS], "groups": [Group(["app"]), Group(["tls"])], "steps": KNOWN, "is_checked": True}
    state = Progress(search=SearchProgress(**usual | fields), **{"symptom": "ended"} | progress)
    return guest.run(state, search=True, repaired_by=repaired_by)


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({}, BOTH),
        ({"steps": NARROWED}, ["app"]),
        ({"steps": NARROWED, "delayed": ["cart"]}, BOTH),
        ({"steps": []}, BOTH),
        ({"migrated": ["app"]}, ["tls"]),
    ],
)
def test_a_cancelled_automatic_search_returns_to_a_proven_state_and_spares_migrated_data(
    guest: Guest, done: list[Any], fields: dict[str, Any], expected: list[str]
) -> None:
    driver.advance(search(guest, {"is_cancelled": True}, **fields))
    assert done == [expected]


@pytest.mark.parametrize(("on_trial", "expected"), [([APP], []), ([], "end")])
def test_a_cancelled_requested_search_leaves_nothing_downgraded(
    guest: Guest, done: list[Any], on_trial: list[Any], expected: Any
) -> None:
    driver.advance(search(guest, {"is_cancelled": True, "on_trial": on_trial}, "", steps=NARROWED))
    assert done == [expected]


@pytest.mark.parametrize(
    ("symptom", "fields", "expected"),
    [
        ("ended", {}, "end"),
        ("ended", {"is_checked": False}, "check"),
        ("ended", {"is_uncertain": True}, ["app"]),
        ("stays", {}, BOTH),
        ("stays", {"is_checked": False}, "check"),
        ("stays", {"has_given_up": True}, "end"),
    ],
)
def test_an_automatic_search_ends_only_after_a_check_and_takes_all_back_if_that_fails(
    guest: Guest, done: list[Any], symptom: str, fields: dict[str, Any], expected: Any
) -> None:
    driver.advance(search(guest, {"on_trial": [APP], "symptom": symptom}, steps=NARROWED, ending=STOPPED, **fields))
    assert done == [expected]


@pytest.mark.parametrize(("details", "keeps_holds"), [({"forbidden_by": "window"}, True), ({}, False)])
def test_a_forbidden_step_keeps_the_holds(
    guest: Guest, done: list[Any], monkeypatch: pytest.MonkeyPatch, details: dict[str, str], keeps_holds: bool
) -> None:
    def refuse(*_: Any) -> None:
        raise Conflict("Not now.", **details)

    monkeypatch.setattr(Changes, "place", refuse)
    run = search(guest, {"on_trial": [APP, TLS]})
    driver._Driver(run, run.progress.search, guest.machine).proceed()
    assert (done, run.progress.search.ending.keeps_holds) == (["end"], keeps_holds)


@pytest.mark.parametrize(("step", "is_uncertain"), [("downgrade", True), ("reinstall", True), ("check", False)])
def test_a_search_whose_guest_stays_away_counts_an_unread_step_as_done(
    guest: Guest, done: list[Any], monkeypatch: pytest.MonkeyPatch, step: str, is_uncertain: bool
) -> None:
    def refuse(*_: Any) -> None:
        raise Conflict("The guest is on no node.")

    monkeypatch.setattr(ParentOrder, "read_machine", refuse)
    progress = {"on_trial": [APP], "orders": ["last"], "step": step}
    for pauses in (0, len(waiting.PAUSES)):
        driver.advance(run := search(guest, progress, expected=["tls"], pauses=pauses))
    assert done == ["wait", "end"]
    assert (run.progress.on_trial, run.progress.symptom) == (
        ([APP, TLS], "unknown") if is_uncertain else ([APP], "ended")
    )
