"""Lengths of time as people type them."""

import pytest

from nanny_ops.cli.duration import parse_duration
from nanny_ops.errors import SettingsError


def test_units_add_up() -> None:
    assert [parse_duration(text) for text in ("90", "30m", "1h 30min", "2D")] == [90, 1800, 5400, 172_800]


@pytest.mark.parametrize("text", ["", "-1", "1h30", "soon", "9" * 5000])
def test_anything_else_is_refused(text: str) -> None:
    with pytest.raises(SettingsError, match="30m"):
        parse_duration(text)
