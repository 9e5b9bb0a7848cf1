"""Blackouts suppress each occurrence that touches them."""

from datetime import datetime, timedelta
from itertools import combinations
from typing import Any

import pytest

from nanny_ops.control.windows import window_service
from nanny_ops.control.windows.blackout import BlackoutCalendar
from nanny_ops.control.windows.store import Calendar
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.text.clock import from_micros, parse_stamp
from tests.unit.control.schedules.site import checked

FREEZE = "Blackout from 2026-02-01 to 2026-02-02: Stocktaking."


@pytest.mark.parametrize(("seconds", "eve"), [(7200, ""), (7201, FREEZE)])
def test_days_are_local_and_include_the_last(now: datetime, seconds: int, eve: str) -> None:
    dates = [{"start": "2026-02-01", "end": "2026-02-02", "reason": "Stocktaking"}]
    found = checked(cron="0 22 * * *", duration_seconds=seconds, time_zone="Asia/Tokyo", blackouts={"dates": dates})
    assert [item.reason for item in window_service.preview(found, now, 4).occurrences] == [eve, FREEZE, FREEZE, ""]


@pytest.mark.parametrize(("code", "reason"), [("de-by", "Public holiday in DE-BY: Epiphany."), ("DE", "")])
def test_holidays_of_a_subdivision(code: str, reason: str) -> None:
    found = window_service.preview(checked(blackouts={"holidays": [code]}), parse_stamp("2027-01-06"), 1)
    assert found.occurrences[0].reason == reason


def test_a_long_blackout_is_jumped_over(now: datetime) -> None:
    found = checked(cron="* * * * *", blackouts={"dates": [{"start": "2026-01-01", "end": "2049-12-31"}]})
    assert next(found.upcoming(now)).start == parse_stamp("2050-01-01")


@pytest.mark.parametrize(
    ("blackouts", "advice"),
    [
        ({"dates": [{"start": "24.12.2026"}]}, "write it as 2027-12-24"),
        ({"dates": [{"start": "2026-12-24", "end": "2026-01-02"}]}, "earlier day first"),
        ({"dates": [{"start": "0001-01-01", "end": "9999-12-31"}]}, "never opens"),
        ({"holidays": ["Germany"]}, "ISO 3166"),
        ({"holidays": ["DE-XX"]}, "DE-BY"),
        ({"holidays": ["US"]}, "never opens.*Christmas"),
    ],
)
def test_invalid_blackout_is_rejected_with_advice(blackouts: dict[str, Any], advice: str) -> None:
    with pytest.raises(ValidationFailed, match=advice):
        checked(cron="0 2 25 12 *", blackouts=blackouts)


def test_calendar_index_matches_a_linear_search() -> None:
    events = [(2, 9, "long"), (3, 4, "within"), (11, 11, "instant"), (13, 15, "a"), (14, 18, "b")]
    indexed = BlackoutCalendar(Calendar(position=1, events=events, known_until=from_micros(99)))
    for since, until in combinations(range(21), 2):
        first = [title for begins, ends, title in events if begins < until and since < max(ends, begins + 1)][:1]
        found = indexed.find(from_micros(since), from_micros(until))
        assert ([found.reason] if found else []) == [f"Blackout in a calendar: {title}." for title in first]


@pytest.mark.safeguard
def test_a_window_that_outlasts_the_known_part_of_a_calendar_is_blocked() -> None:
    end = parse_stamp("2027-01-06")
    calendar = BlackoutCalendar(Calendar(position=1, events=[], known_until=end))
    assert calendar.find(end - timedelta(hours=1), end) is None
    assert calendar.find(end - timedelta(hours=1), end + timedelta(seconds=1)) is not None


@pytest.mark.safeguard
def test_the_holidays_of_each_named_region_count() -> None:
    found = window_service.preview(checked(blackouts={"holidays": ["DE", "de-by"]}), parse_stamp("2027-01-06"), 1)
    assert "Epiphany" in found.occurrences[0].reason
