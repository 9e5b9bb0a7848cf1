"""The comparison of recent observations with what is usual."""

import pytest

from nanny_ops.diagnosis import comparison
from nanny_ops.diagnosis.comparison import Observation, Rule, compare, usual

pytestmark = pytest.mark.safeguard


@pytest.fixture(autouse=True)
def _rules(monkeypatch: pytest.MonkeyPatch) -> None:
    counted = Rule(is_state=False, min_successes=3, min_failures=2, min_share=0.3, recovery=2)
    monkeypatch.setitem(comparison.ABILITIES, "counted", counted)
    monkeypatch.setitem(comparison.ABILITIES, "silent", Rule(is_state=False, min_successes=0, forgiven_failures=0))


def series(ability: str, results: str) -> list[Observation]:
    return [Observation("page", "/", ability, result == "+", at=at) for at, result in enumerate(results, 1)]


@pytest.mark.parametrize(
    ("ability", "history", "recent", "expected"),
    [
        ("up", "+", "+", ""),
        ("up", "+", "-", "lost"),
        ("up", "+", "", "lost"),
        ("up", "+", "+-+", "ended"),
        ("up", "", "-", ""),
        ("up", "++-", "-", ""),
        ("up", "+-+", "-", "lost"),
        ("up", "+-+-+", "-", ""),
        ("counted", "+++", "", ""),
        ("counted", "++", "--", ""),
        ("counted", "+++", "-", ""),
        ("counted", "+++", "-+-+", "lost"),
        ("counted", "+++", "--++", "ended"),
        ("counted", "+++", "-++++++-", ""),
        ("counted", "+++", "++++++--", "lost"),
        ("silent", "", "-", "lost"),
        ("silent", "-", "--", ""),
    ],
)
def test_only_a_usual_ability_that_fails_enough_is_lost(ability: str, history: str, recent: str, expected: str) -> None:
    losses = compare(usual(series(ability, history)), reversed(series(ability, recent)))
    assert "".join("ended" if loss.has_ended else "lost" for loss in losses) == expected


def test_successes_around_the_failures_do_not_end_a_loss() -> None:
    recent = [
        Observation("page", "/", "counted", count=50, since=10, at=91),
        Observation("page", "/", "counted", works=False, count=40, since=20, at=90, value="502"),
    ]
    (loss,) = compare(usual(series("counted", "+++")), recent)
    assert (loss.has_ended, loss.recent.fails_since, loss.recent.failures, loss.seen.value) == (False, 20, 40, "502")
