"""Times with am and pm."""

import pytest

from nanny_ops.cli.operator.support.time_of_day import moved, with_24_hours
from nanny_ops.errors import SettingsError


@pytest.mark.parametrize(
    ("typed", "written"),
    [
        ("4am", "04:00"),
        ("sat 4:30 PM", "sat 16:30"),
        ("12am", "00:00"),
        ("12pm", "12:00"),
        ("13pm", "13pm"),
        ("0 2 * * sat", "0 2 * * sat"),
    ],
)
def test_twelve_hours_become_twenty_four(typed: str, written: str) -> None:
    assert with_24_hours(typed) == written


@pytest.mark.parametrize(("new", "time"), [("4am", "sat 04:00"), ("sun 4 pm", "sun 16:00"), ("04:00", "04:00")])
def test_only_an_hour_with_am_or_pm_keeps_the_days(new: str, time: str) -> None:
    assert moved("sat 02:00", new) == time


def test_days_that_cannot_be_kept_are_asked_for() -> None:
    with pytest.raises(SettingsError, match="sat 04:00"):
        moved("0 2 * * sat", "4am")
