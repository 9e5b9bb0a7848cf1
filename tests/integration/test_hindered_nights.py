"""A sound guest gets its updates, whatever hinders it or the canary; ``./run bench nights`` plays many more nights."""

from dataclasses import replace

import pytest

from nanny_ops.control.reports import summary as report_summary
from nanny_ops.protocol.logic import incomplete
from tests.fakes.night.guest import LIBRARY
from tests.fakes.night.hindrance import RELEASE, RUNTIME, TOOL, Hindrance
from tests.fakes.night.judge import Verdict
from tests.fakes.night.scenario import Scenario, draw_hindered
from tests.integration.test_nights import change_policy, played, verdicts


def hindered(guest: str, hindrance: Hindrance) -> Scenario:
    """Return a night whose canary is the wiki."""
    guests = ("wiki", "dns" if guest == "wiki" else guest)
    return Scenario(guests=guests, offered=(LIBRARY, RUNTIME, TOOL), hindrances={guest: hindrance})


@pytest.mark.parametrize("seed", [1, 7])  # in 7, a guest with a dead repository is repaired, and needs its bisection
def test_the_hindered_night_of_a_seed_keeps_all_promises(seed: int) -> None:
    assert played(draw_hindered(seed)).broken == []


def test_a_clock_that_is_set_back_after_the_canary_still_costs_an_update_and_nothing_else() -> None:
    known = [Verdict.UNFINISHED, Verdict.NOT_UPDATED]
    assert played(draw_hindered(2701100001), known=known).broken == []


def test_a_dead_repository_is_reported_once_also_if_a_check_precedes_the_patch() -> None:
    assert played(draw_hindered(6), next_night=True).broken == []


@pytest.mark.parametrize(
    ("guest", "hindrance", "pending"),
    [
        ("wiki", Hindrance.BRIEF_OUTAGE, []),
        ("wiki", Hindrance.LASTING_OUTAGE, [TOOL]),
        ("wiki", Hindrance.HOOK, [TOOL]),
        ("wiki", Hindrance.DEAD_REPOSITORY, []),
        ("dns", Hindrance.OLDER_SERIES, []),
        ("dns", Hindrance.NEWER_SERIES, []),
        ("dns", Hindrance.REPLACEMENT, []),
        ("wiki", Hindrance.REMOVAL, list(RELEASE)),
        ("erp", Hindrance.STOPPED, []),
    ],
)
def test_a_hindrance_costs_only_the_updates_that_it_blocks(
    guest: str, hindrance: Hindrance, pending: list[str]
) -> None:
    night = played(hindered(guest, hindrance))
    assert night.broken == []
    assert night.pending == {name: pending if name == guest else [] for name in night.pending}


def test_the_judge_sees_a_failed_download_that_halts_the_run(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(incomplete, "is_incomplete", lambda _patch: False)
    found = verdicts(played(hindered("wiki", Hindrance.BRIEF_OUTAGE)))
    assert {("wiki", Verdict.NOT_UPDATED), ("dns", Verdict.NOT_UPDATED)} <= found


def test_the_judge_sees_half_a_release(monkeypatch: pytest.MonkeyPatch) -> None:
    change_policy(monkeypatch, replace_packages=False)
    assert ("wiki", Verdict.TORN) in verdicts(played(hindered("wiki", Hindrance.REPLACEMENT)))


def test_the_judge_sees_a_refused_package_that_the_report_omits(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(report_summary, "attention", lambda *_entries, **_options: [])
    night = played(replace(hindered("wiki", Hindrance.HOOK), guests=("wiki",)))
    assert verdicts(night) == {("wiki", Verdict.LACK_UNTOLD)}
