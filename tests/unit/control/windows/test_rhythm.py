"""The rhythm of a window in words, and names that say another."""

import re
from datetime import datetime, timedelta

import pytest

from nanny_ops.control.windows import rhythm
from nanny_ops.protocol.window import WindowRequest


def window(rule: str) -> WindowRequest:
    field = "rrule" if "FREQ" in rule else "cron"
    return WindowRequest(name="w", duration_seconds=60, time_zone="Europe/Berlin", **{field: rule})


@pytest.mark.parametrize(
    ("rule", "words"),
    [
        ("sat 02:00", "every Saturday at 02:00"),
        ("06:00", "every day at 06:00"),
        ("30 22 * * TUE,thu", "every Tuesday and Thursday at 22:30"),
        ("sun 2,14:00", "every Sunday at 02:00 and 14:00"),
        ("sat *-1..7 02:00", "on the first Saturday of each month at 02:00"),
        ("0 2 * * sat#2,sun#2", "on the second Saturday and Sunday of each month at 02:00"),
        ("FREQ=MONTHLY;BYDAY=-1SU;BYHOUR=3", "on the last Sunday of each month at 03:00"),
        ("0 2 L * *", "on the last day of each month at 02:00"),
        ("*-15 04:00", "on day 15 of each month at 04:00"),
        ("DTSTART:20250104T020000 FREQ=WEEKLY;INTERVAL=2", "every 2 weeks on Saturday at 02:00"),
        *(
            (rule, f"by the rule {rule}")
            for rule in ("0 2 * * sat#2,sun", "0 2 1 * sat", "sat 1..11-* 02:00", "*-31 02:00", "* * * * *", "yearly")
        ),
    ],
)
def test_the_words_of_a_rule_are_the_same_on_each_day(now: datetime, rule: str, words: str) -> None:
    assert {rhythm.of(window(rule), now + timedelta(days=days)).words for days in range(0, 370, 53)} == {words}


@pytest.mark.parametrize(
    ("name", "rule", "advised"),
    [
        ("monthly", "sun 03:00", "sun *-1..7 03:00"),
        ("weekly", "06:00", "sat 06:00"),
        ("Nightly-web", "sat 02:00", "02:00"),
        ("quarterly", "sat *-1..7 02:00", "sat 1,4,7,10-1..7 02:00"),
        ("hourly", "02:00", "hourly"),
    ],
)
def test_a_name_with_another_rhythm_gets_a_time_that_fits_it(now: datetime, name: str, rule: str, advised: str) -> None:
    assert re.findall("'(.*)'", rhythm.contradiction(name, rhythm.of(window(rule), now))) == [advised]
    assert rhythm.contradiction(name, rhythm.of(window(advised), now)) == ""


@pytest.mark.parametrize(
    ("name", "rule"), [("nightly", "mon..fri 22:00"), ("biweekly", "02:00"), ("daily-and-weekly", "sat 02:00")]
)
def test_a_name_that_fits_or_is_unclear_gets_no_warning(now: datetime, name: str, rule: str) -> None:
    assert rhythm.contradiction(name, rhythm.of(window(rule), now)) == ""
