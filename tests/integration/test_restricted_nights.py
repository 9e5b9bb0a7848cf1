"""Guests with windows of their own, and a pause, in a simulated night; ``./run bench nights`` plays many more."""

from dataclasses import replace

from tests.fakes.night.guest import INIT, LIBRARY, Harm
from tests.fakes.night.judge import Verdict
from tests.fakes.night.scenario import Scenario, draw_restricted
from tests.integration.test_nights import played, verdicts

THREE = Scenario(guests=("wiki", "git", "forum"), offered=(LIBRARY, INIT), under_ha=())


def test_a_run_waits_for_one_window_and_leaves_the_guest_whose_window_it_does_not_meet() -> None:
    night = played(replace(THREE, guest_windows={"wiki": (7200, 3600), "git": (36_000, 3600)}))
    assert verdicts(night) == {("git", Verdict.RESTRICTED)}
    assert [name for name, pending in night.pending.items() if pending] == ["git"]


def test_a_guest_that_a_patch_has_broken_is_repaired_during_a_pause() -> None:
    night = played(replace(THREE, guests=("wiki",), harms={"wiki": Harm.SERVICE_FAILS}, pause=(30, 14_400)))
    assert night.damaged == {"wiki"}
    assert night.broken == []
    assert night.costs["wiki"].lost == 0


def test_a_run_whose_report_a_pause_has_sent_early_still_waits_for_the_window_of_a_guest() -> None:
    night = played(draw_restricted(12015))
    assert (night.pending["shop"], night.broken) == ([], [])
