"""Durations as they are typed."""

import pytest

from nanny_ops.protocol.text.duration import describe, parse, write


def test_units_add_up() -> None:
    typed = ("90", "30m", "1h 30min", "2D", "1w", "1.5h", "3 hours", "0.5")
    assert [parse(text) for text in typed] == [90, 1800, 5400, 172_800, 604_800, 5400, 10_800, 0.5]
    assert (parse("2", "h"), parse("2m", "h")) == (7200, 120)


@pytest.mark.parametrize("text", ["", "-1", "1h30", "soon", "1 month", "5ms", "1e3", "9" * 5000])
def test_anything_else_is_no_duration(text: str) -> None:
    assert parse(text) is None


@pytest.mark.parametrize("text", ["0s", "0.5s", "5m", "1h30m", "366d", "1d1h1m1s"])
def test_duration_round_trips_through_parse_and_write(text: str) -> None:
    assert write(parse(text) or 0) == text


@pytest.mark.parametrize(
    ("seconds", "parts", "text"),
    [
        (0, 2, "0 s"),
        (0.25, 1, "0.2 s"),
        (90, 1, "1 min"),
        (86_405, 2, "1 d 5 s"),
        (90_061, 2, "1 d 1 h"),
        (90_061, 4, "1 d 1 h 1 min 1 s"),
    ],
)
def test_a_duration_is_described_in_its_largest_units(seconds: float, parts: int, text: str) -> None:
    assert describe(seconds, parts) == text
