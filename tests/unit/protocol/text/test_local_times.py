"""Stored times in UTC are shown in the reader's time zone."""

from zoneinfo import ZoneInfo

import pytest

from nanny_ops.protocol.text import local_times


@pytest.mark.parametrize(
    ("text", "in_mail", "on_page"),
    [
        ("on 2026-03-03 23:30 UTC.", "on Wed 4 Mar, 00:30 CET.", "on 2026-03-04 00:30 CET."),
        ("on Tue 2026-03-03 23:30 UTC.", "on Wed 4 Mar, 00:30 CET.", "on Wed 2026-03-04 00:30 CET."),
    ],
)
def test_a_moment_has_at_most_one_weekday_and_that_of_the_reader(text: str, in_mail: str, on_page: str) -> None:
    zone = ZoneInfo("Europe/Berlin")
    assert local_times.with_local_times(text, zone) == in_mail
    assert local_times.with_local_times(text, zone, local_times.moment) == on_page
