"""Rules that are valid but probably not what was meant, and the rules that the warnings offer."""

import re
from datetime import datetime, timedelta
from typing import Any

import pytest

from nanny_ops.cli.operator.support.duration import parse_duration
from nanny_ops.control.windows.occurrence import Occurrences
from nanny_ops.control.windows.store import START, Calendar
from nanny_ops.control.windows.warning import find
from nanny_ops.protocol.text.clock import micros
from tests.support.tree import ROOT
from tests.unit.control.schedules.site import HOUR, checked, starts, window_request
from tests.unit.control.sqlite_store import NOW


def warnings(rule: str, **more: Any) -> list[str]:
    fields = {"cron": "", "rrule" if "FREQ" in rule else "cron": rule, "duration_seconds": 3 * HOUR}
    return find(checked(**fields | more), NOW)


@pytest.mark.parametrize(
    ("rule", "meant"),
    [
        ("0 2 12-18 * sat", "sat *-12..18 02:00"),
        ("30 2,14 10-16 1-6 wed,sun", "wed,sun 1..6-10..16 02,14:30"),
        ("0 2 1-7,15-21 * 6", "0 2 * * sat#1,sat#3"),
        ("0 2 25-31 * sat", "0 2 * * 6L"),
        ("0 2 1,2,3,4,5,6,7 * sat", "0 2 * * sat#1"),
        ("0 2 01-07 */3 sat,sun", "0 2 * */3 sat#1,sun#1"),
        ("0 2 1-31 * sat", "0 2 * * sat"),
        ("0 2 13 * fri", "fri *-13 02:00"),
        ("* 2 * * sat", "0 2 * * sat"),
        ("*/15 22-23 * * mon-fri", "0 22 * * mon-fri"),
        ("0 * * * sat", "0 0 * * sat"),
        ("0 * * * *", "0 0 * * *"),
        ("sat 2..4:30", "sat 02:30"),
        ("FREQ=WEEKLY;BYDAY=SA;BYHOUR=2,3", "FREQ=WEEKLY;BYDAY=SA;BYHOUR=2;BYMINUTE=0"),
        ("FREQ=HOURLY;BYDAY=SA", "FREQ=DAILY;BYDAY=SA;BYHOUR=0;BYMINUTE=0"),
        ("sat 2", "sat 02:00"),
        ("0 2 31 * *", "0 2 L * *"),
        ("0 2 * * sat#5", "0 2 * * 6L"),
        ("FREQ=MONTHLY;BYMONTHDAY=30;BYHOUR=2", "FREQ=MONTHLY;BYMONTHDAY=-1;BYHOUR=2;BYMINUTE=0"),
        ("FREQ=MONTHLY;BYDAY=SA;BYHOUR=2", "FREQ=MONTHLY;BYDAY=1SA;BYHOUR=2"),
        ("0 2 */14 * *", "DTSTART:20260201T020000 FREQ=DAILY;INTERVAL=14"),
        ("0 4 * * sat/2", "DTSTART:20260131T040000 FREQ=WEEKLY;INTERVAL=2"),
    ],
)
def test_rule_suggested_by_a_warning_gets_no_warning_itself(rule: str, meant: str) -> None:
    assert re.findall("(?:rite|rrule) '([^']+)'", warnings(rule)[0]) == [meant]
    assert warnings(meant) == []


@pytest.mark.parametrize(
    "rule",
    [
        "0 2 * * sat#2",
        "0 2 1,15 * *",
        "0 */3 * * *",
        "0 2 31 3,12 *",
        "0 2 29 2 *",
        "0 2 */1 * sat",
        "0 2 * * mon-fri/2",
        "FREQ=MONTHLY;BYDAY=SA;BYMONTHDAY=12,13,14,15,16,17,18;BYHOUR=2",
        "FREQ=MONTHLY;BYDAY=SA;BYSETPOS=1,2",
    ],
)
def test_other_rules_get_no_warning(rule: str) -> None:
    assert warnings(rule) == []


def test_whole_days_do_not_overlap_when_the_clock_changes() -> None:
    assert warnings("@daily", duration_seconds=24 * HOUR, time_zone="Europe/Berlin") == []


def test_the_stretched_length_is_named() -> None:
    assert warnings("0 2 * * sat,sun", duration_seconds=48 * HOUR) == [
        "Starts overlap and stretch the window from 2d to 3d. Write '0 2 * * sat'."
    ]


@pytest.mark.parametrize(
    ("fields", "advice"),
    [
        ({"duration_seconds": 3}, "open for 3s, .* if you mean 3h"),
        ({"duration_seconds": 90}, "if you mean 1h30m"),
        ({"duration_seconds": 300}, "open for 5m, .* Give it a longer duration"),
        ({"duration_seconds": 660, "jitter_seconds": 659}, "Jitter"),
    ],
)
def test_too_short_window_gets_a_warning(fields: dict[str, int], advice: str) -> None:
    [warning] = warnings("sat 02:00", **fields)
    assert re.search(advice, warning)


def test_a_short_event_is_named() -> None:
    start = micros(NOW) + 10**9
    calendar = Calendar(position=START, events=[(start, start + 300 * 10**6, "Reminder")])
    [warning] = find(Occurrences(window_request(cron="", calendar={}, duration_seconds=0), [calendar]), NOW)
    assert warning.startswith("The event 'Reminder' opens the window for 5m")


def test_documented_rules_warn_only_where_the_docs_say_so() -> None:
    def judged(option: str, value: str) -> list[str]:
        return warnings("@daily", duration_seconds=parse_duration(value)) if option == "duration" else warnings(value)

    rules, _, mistakes = (ROOT / "docs/reference/windows.md").read_text().partition("### Warnings")
    option = r"`--(cron|rrule|duration) '?([^'`]+)'?`"
    assert [bool(judged(*found)) for found in re.findall(option, rules)] == [False] * 6
    assert [bool(judged(*found)) for found in re.findall(option, mistakes)] == [True, False] * 7


def test_saturday_12_to_18_always_follows_patch_tuesday() -> None:
    tuesdays = map(datetime.fromisoformat, starts(100, cron="0 2 * * tue#2"))
    assert starts(100, cron="sat *-12..18 02:00") == [f"{day + timedelta(days=4):%FT%R}" for day in tuesdays]
