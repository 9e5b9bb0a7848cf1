"""Names of time zones, and times as people type them."""

import pytest

from nanny_ops.control.windows.local_time import find_zone, parse_time
from nanny_ops.errors import ValidationFailed


def test_a_zone_in_any_case() -> None:
    assert find_zone(" america/new york").key == "America/New_York"


@pytest.mark.parametrize(
    ("name", "advice"),
    [("Europe/Viena", "mean 'Europe/Vienna'"), ("Tokyo", "mean 'Asia/Tokyo'")]
    + [(name, "such as Europe/Berlin") for name in ("GMT+2", "CEST", "localtime", "Europe", "", "\0")],
)
def test_unknown_zone(name: str, advice: str) -> None:
    with pytest.raises(ValidationFailed, match=advice):
        find_zone(name)


@pytest.mark.parametrize(
    ("text", "utc"),
    [("2026-07-01", "06-30 22:00"), ("2026-07-01T02:00Z", "07-01 02:00"), ("2026-03-29 02:30", "03-29 01:00")],
)
def test_a_time_is_local_unless_it_has_an_offset(text: str, utc: str) -> None:
    assert f"{parse_time(text, find_zone('Europe/Berlin'), 'at'):%m-%d %R}" == utc


@pytest.mark.parametrize("text", ["tomorrow", "9999-12-31T23:59-12:00", "0001-01-01", "\ud800"])
def test_invalid_time(text: str) -> None:
    with pytest.raises(ValidationFailed, match="write it as"):
        parse_time(text, find_zone("UTC"), "at")
