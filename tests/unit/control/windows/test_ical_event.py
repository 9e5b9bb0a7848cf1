"""Which events count. The files are written after reports about calendar programs, not recorded."""

import pytest

from nanny_ops.control.windows.ical_event import words_pattern
from nanny_ops.errors import ValidationFailed
from tests.unit.control.windows.test_ical_reader import calendar, read, times

AT = "DTSTART:20260201T020000Z|DURATION:PT1H"
DAILY = f"{AT}|RRULE:FREQ=DAILY;COUNT=3|SUMMARY:Patch"
SECOND = "RECURRENCE-ID:20260202T020000Z"


@pytest.mark.parametrize(
    "event",
    [
        "DTSTART;VALUE=DATE:20260202|DTEND;VALUE=DATE:20260202",
        "DTSTART:20260202|DTEND:20260202|RRULE:",
        "DTSTART;VALUE=DATE:20260202|DURATION:P0D",
        "DTSTART;VALUE=DATE:20200202|DTEND;VALUE=DATE:20200202|RRULE:FREQ=YEARLY",
        "DTSTART:20260202T000000|DTEND:20260202T000000",
        "DTSTART;TZID=Asia/Tokyo:20260202T000000",
    ],
)
def test_a_day_without_a_length_is_blocked_whole(event: str) -> None:
    [(start, end, _)] = read(calendar(event), blackout=True)[0]
    assert (end - start, times(calendar(event), blackout=True)) == (86_400 * 10**6, ["02-01 15:00-15:00"])


@pytest.mark.parametrize(
    "mark",
    [
        "STATUS:cancelled",
        "STATUS:CANCELED",
        "STATUS:CONFIRMED|SUMMARY:Canceled: Patch night",
        "SUMMARY:Canceled event: Patch night",
        "SUMMARY:[CANCELLED] Patch night",
        "SUMMARY:CANCELLED - Patch night",
        "SUMMARY:Patch night (cancelled)",
        "SUMMARY:Patch night - Cancelled",
        "SUMMARY:Abgesagt: Patch",
        "SUMMARY:Annulé\u00a0: Patch",
    ],
)
def test_a_cancelled_event_opens_nothing(mark: str) -> None:
    assert times(calendar(f"{AT}|{mark}")) == []


def test_only_a_label_cancels_and_never_a_blackout() -> None:
    assert times(calendar(f"{AT}|SUMMARY:Cancelled patches are made up for"))
    assert times(calendar(f"{AT}|SUMMARY:Cancelled: all changes"), blackout=True)


def test_cancellations_of_a_series_and_of_one_occurrence() -> None:
    without_second = ["02-01 02:00-03:00", "02-03 02:00-03:00"]
    assert times(calendar(DAILY, f"{SECOND}|STATUS:CANCELLED"), "patch") == without_second
    assert times(calendar(DAILY) + calendar(SECOND, head="METHOD:CANCEL|")) == without_second
    assert times(calendar(DAILY) + calendar("SUMMARY:Patch", head="METHOD:CANCEL|")) == []
    assert times(calendar(DAILY, head="METHOD:CANCEL|")) == []
    moved = f"{SECOND}|DTSTART:20260202T050000Z|DURATION:PT1H|SUMMARY:Patch"
    assert times(calendar(f"{DAILY}|STATUS:CANCELLED", moved)) == []
    assert times(calendar(DAILY.replace(":Patch", ":Canceled: Patch"), moved)) == []


@pytest.mark.parametrize(
    ("summary", "title", "matches"),
    [
        ("patch", "dispatch review", False),
        ("patch", "patchwork", False),
        ("Patch", "pve_patch-night", True),
        ("patch", "patching pve1", True),
        ("patch  night", "[patch night]", True),
        ("pve1", "patch pve10", False),
        ("patch*", "patchday", True),
        ("patch*", "dispatch", False),
        ("*patch", "sicherheitspatch", True),
        ("[ops]", "x[ops]y", True),
        ("补丁", "安全补丁日", True),
    ],
)
def test_summary_filter_matches_whole_words(summary: str, title: str, matches: bool) -> None:
    assert bool(words_pattern(summary).search(title)) == matches


def test_a_near_miss_is_named_and_still_blocks() -> None:
    content = calendar(f"{AT}|SUMMARY:Patchday", f"UID:2|{AT}|SUMMARY:Dispatch")
    events, warning = read(content, "patch")
    assert events == []
    assert "'Patchday' opens nothing" in warning
    assert "write 'patch*'" in warning
    assert len(times(content, "patch", blackout=True)) == 2


@pytest.mark.parametrize(
    "mistake",
    ["DTEND:soon", "DTSTART;TZID=Office:20260201T020000", f"{AT}|RRULE:FREQ=MINUTELY", f"{AT}|RRULE:FREQ=HOURLY"],
)
def test_an_event_that_is_left_out_refuses_nothing(mistake: str) -> None:
    assert len(times(calendar(DAILY, f"UID:2|{mistake}|SUMMARY:Lunch"), "patch")) == 3
    assert len(times(calendar(DAILY, f"UID:2|{mistake}|STATUS:CANCELLED"))) == 3
    with pytest.raises(ValidationFailed):
        times(calendar(DAILY, f"UID:2|{mistake}|SUMMARY:Lunch"))


def test_a_renamed_occurrence_leaves_its_series_even_if_it_is_broken() -> None:
    assert len(times(calendar(DAILY, f"{SECOND}|DTSTART:soon|SUMMARY:Lunch"), "patch")) == 2


@pytest.mark.parametrize(
    ("rule", "advice"),
    [
        ("FREQ=DAILY;INTERVAL=0", "INTERVAL below 1"),
        ("FREQ=HOURLY;BYMINUTE=0,1,2;BYSECOND=0,1", "hourly at most"),
        ("FREQ=HOURLY;BYMONTH=2;BYMONTHDAY=30;COUNT=1", "never fires"),
    ],
)
def test_endless_rules_are_refused_before_they_are_expanded(rule: str, advice: str) -> None:
    with pytest.raises(ValidationFailed, match=advice):
        times(calendar(f"{AT}|RRULE:{rule}"))


@pytest.mark.parametrize(
    ("title", "opens"),
    [
        ("No patching - audit", False),
        ("DO NOT PATCH", False),
        ("Patch freeze", False),
        ("Kein Patching", False),
        ("Patch night (no reboot)", True),
        ("Patch after the freeze", True),
        ("Casino patch", True),
        ("Patch web but do not patch db", True),
    ],
)
def test_a_title_that_forbids_patching_opens_nothing_and_still_blocks(title: str, opens: bool) -> None:
    content = calendar(f"{AT}|SUMMARY:{title}")
    events, warning = read(content, "patch")
    assert bool(events) == opens
    assert ("seems to forbid" in warning) == (not opens)
    assert len(times(content, "patch", blackout=True)) == len(times(content, "")) == 1
