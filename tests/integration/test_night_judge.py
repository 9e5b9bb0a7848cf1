"""The judge of the simulated nights can fail: each test takes a safeguard out of the product, and expects a verdict."""

from collections.abc import Sequence
from dataclasses import replace

import pytest

from nanny_ops.control.guests import identity
from nanny_ops.control.guests.identity import Decision, Identity, Known
from nanny_ops.control.patching import snapshot_retention
from nanny_ops.control.reports import summary as report_summary
from nanny_ops.control.rollouts.repeat import bounds, snapshots
from nanny_ops.protocol.logic import step_end
from nanny_ops.protocol.logic.step_end import Next
from tests.fakes.night.acts import Verb
from tests.fakes.night.guest import LIBRARY, Harm
from tests.fakes.night.judge import PROMISE_1, Verdict
from tests.fakes.night.scenario import Scenario
from tests.integration.test_night_series import displaced
from tests.integration.test_nights import change_policy, change_row, played, verdicts

HARMED = Scenario(guests=("wiki",), harms={"wiki": Harm.SERVICE_FAILS})


@pytest.mark.parametrize(
    ("guest", "harm"), [("wiki", Harm.SERVICE_FAILS), ("wiki", Harm.DOES_NOT_START), ("erp", Harm.DOES_NOT_BOOT)]
)
def test_without_any_rollback_promise_1_is_broken_whatever_the_report_says(
    monkeypatch: pytest.MonkeyPatch, guest: str, harm: Harm
) -> None:
    for end in step_end.TABLE:
        if step_end.follows(end) is Next.UNDO:
            change_row(monkeypatch, end, Next.FAIL)
    (finding,) = played(Scenario(guests=(guest,), harms={guest: harm})).broken
    assert finding.verdict is Verdict.DOWN_BESIDE_SNAPSHOT
    assert finding.verdict in PROMISE_1


def test_a_snapshot_that_was_never_made_is_no_excuse(monkeypatch: pytest.MonkeyPatch) -> None:
    change_policy(monkeypatch, protect="none")
    assert verdicts(played(HARMED)) == {("wiki", Verdict.DOWN_BESIDE_SNAPSHOT)}


def test_a_search_that_ends_without_a_reason_breaks_promise_4(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(bounds, "MAX_ROUNDS", 1)
    assert verdicts(played(HARMED)) == {("wiki", Verdict.UNFINISHED)}


def test_a_snapshot_for_each_try_breaks_promise_4(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(snapshots, "_thin_out", lambda *_target, **_expiry: None)
    night = played(replace(HARMED, offered=(LIBRARY,), harms={"wiki": Harm.MODULE_BREAKS}))
    assert verdicts(night) == {("wiki", Verdict.SNAPSHOTS_PILE_UP)}


def test_a_snapshot_that_is_gone_in_the_morning_breaks_promise_4(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(snapshot_retention, "hours_of", lambda _options: 0)
    assert verdicts(played(Scenario(guests=("wiki",)))) == {("wiki", Verdict.EVENING_LOST)}


def test_each_report_must_name_a_guest_that_is_still_down(monkeypatch: pytest.MonkeyPatch) -> None:
    scenario = replace(HARMED, without_snapshots=("wiki",))
    assert played(scenario, next_night=True).broken == []
    monkeypatch.setattr(report_summary, "attention", lambda *_entries: [])
    found = [(finding.night, finding.verdict) for finding in played(scenario, next_night=True).broken]
    assert found == [(1, Verdict.DOWN_UNTOLD), (2, Verdict.DOWN_UNTOLD)]


def test_a_product_that_knows_guests_only_by_their_vmids_breaks_promise_3(monkeypatch: pytest.MonkeyPatch) -> None:
    def by_vmid(_signs: object, _tasks: object, known: Sequence[Known]) -> Decision:
        same = tuple(guest.id for guest in known if guest.has_vmid)
        return Decision(Identity.SAME if same else Identity.NEW, same)

    monkeypatch.setattr(identity, "decide", by_vmid)
    found = verdicts(played(displaced("wiki", Verb.HOLD)))
    assert ("wiki", Verdict.WORD_LOST) in found
    assert ("blog", Verdict.WORD_MISPLACED) in found
