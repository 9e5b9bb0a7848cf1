"""When guests with windows may be interrupted, also across a change of the clock."""

from datetime import UTC, datetime, timedelta
from random import Random

import pytest

from nanny_ops.control.orders.store.order_store import NEVER
from nanny_ops.control.windows import guest_windows
from nanny_ops.control.windows.guest_windows import Allowance, GuestWindows
from nanny_ops.control.windows.occurrence import Occurrences, Span
from nanny_ops.protocol.window import Blackouts, DateRange, WindowRequest
from tests.unit.control.cluster_site import guest as stored_guest

MONDAY = datetime(2027, 3, 1, tzinfo=UTC)


def window(cron: str, hours: int, zone: str = "UTC", **more: object) -> Occurrences:
    return Occurrences(WindowRequest(name=cron, cron=cron, duration_seconds=hours * 3600, time_zone=zone, **more))


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("day", "opens"),
    [
        ("2027-03-21", "03:00"),
        ("2027-03-28", "02:00"),  # summer time has begun at 02:00
        ("2027-10-24", "02:00"),
        ("2027-10-31", "03:00"),
    ],
)
def test_a_window_follows_the_local_clock(day: str, opens: str) -> None:
    own = Allowance("db", [window("0 4 * * sun", 1, "Europe/Berlin")])
    start = datetime.fromisoformat(f"{day}T{opens}Z")
    assert [own.is_open(start + timedelta(minutes=minutes)) for minutes in (-1, 0, 59, 60)] == [
        False,
        True,
        True,
        False,
    ]
    assert f"Sun {day} 04:00 CE" in own.describe(start - timedelta(days=1))


def test_a_repeated_hour_opens_a_window_once() -> None:
    own = Allowance("db", [window("0 2 * * sun", 1, "Europe/Berlin")])
    assert own.is_open(datetime(2027, 10, 31, 0, 30, tzinfo=UTC))
    assert not own.is_open(datetime(2027, 10, 31, 1, 30, tzinfo=UTC))


def test_a_blackout_closes_a_window() -> None:
    own = Allowance("db", [window("0 4 * * *", 1, blackouts=Blackouts(dates=[DateRange(start="2027-03-01")]))])
    assert not own.is_open(MONDAY + timedelta(hours=4))
    assert own.opening(MONDAY).start == MONDAY + timedelta(hours=28)


@pytest.mark.parametrize("seed", range(8))
def test_the_common_period_is_the_first_in_which_all_guests_are_open(seed: int) -> None:
    random = Random(seed)
    guests = [
        Allowance(
            "g", [window(f"0 {random.randrange(24)} * * *", random.randint(2, 11)) for _ in range(random.randint(1, 2))]
        )
        for _ in range(random.randint(1, 3))
    ]
    hours = [MONDAY + timedelta(hours=hour) for hour in range(72)]
    is_open = [all(guest.is_open(at) for guest in guests) for at in hours]
    found = guest_windows.common(guests, MONDAY, MONDAY + timedelta(days=1))
    if not any(is_open):
        assert found is None
        return
    first = is_open.index(True)
    assert (found.start, found.end) == (hours[first], hours[is_open.index(False, first)])


@pytest.mark.safeguard
def test_any_closed_guest_forbids_a_step_and_any_open_window_of_a_guest_allows_it() -> None:
    closed, opened = window("0 12 * * *", 1), window("0 0 * * *", 1)
    web, db = Allowance("web", [closed, opened]), Allowance("db", [closed])
    assert guest_windows.why_closed([web], MONDAY) == ""
    assert guest_windows.why_closed([web, db], MONDAY).startswith("db may be interrupted only")


@pytest.mark.safeguard
def test_a_guest_has_the_windows_that_name_its_id_or_any_of_its_tags() -> None:
    by_id, by_tag = window("0 1 * * *", 1, guest_ids=["guest-7", "guest-100"]), window("0 2 * * *", 1, tags=["a", "DB"])
    windows = GuestWindows([by_id, by_tag, window("0 3 * * *", 1, tags=["db"]), window("0 4 * * *", 1)])
    guests = [
        stored_guest(100, "namesake", "pve1", MONDAY, id="far-100", tags="guest-100"),
        stored_guest(100, "named", "pve1", MONDAY),
        stored_guest(101, "tagged", "pve1", MONDAY, tags="web;Db"),
        stored_guest(100, "both", "pve1", MONDAY, tags="a"),
    ]
    found = {one.guest: [name.split()[1] for name in one.names] for one in windows.among([None, *guests])}
    assert found == {"named": ["1"], "tagged": ["2", "3"], "both": ["1", "2"]}


@pytest.mark.safeguard
def test_a_guest_whose_window_never_opens_again_leaves_no_common_period() -> None:
    past = Occurrences(WindowRequest(name="once", at="2027-02-01T00:00:00Z", duration_seconds=3600, time_zone="UTC"))
    guests = [Allowance("web", [window("0 0 * * *", 1)]), Allowance("db", [past])]
    assert (guest_windows.common(guests, MONDAY), bool(guest_windows.why_closed(guests, MONDAY))) == (None, True)


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("guests", "at", "before", "hours"),
    [
        pytest.param([[(2, 2)], [(4, 2)]], 0, 72, None, id="one closes as the other opens"),
        pytest.param([[(2, 2), (5, 2)], [(4, 2)]], 0, 72, (5, 6), id="they touch first and overlap later"),
        pytest.param([[(2, 3)], [(4, 2)]], 0, 4, (4, 5), id="begins at the limit"),
        pytest.param([[(2, 3)], [(4, 2)]], 0, 3, None, id="begins after the limit"),
        pytest.param([[(2, 2)]], 2, 2, (2, 4), id="opens now"),
        pytest.param([[(2, 2)]], 3, 3, (3, 4), id="is open"),
        pytest.param([[(2, 2)]], 4, 72, (26, 28), id="closes now"),
        pytest.param([[(6, 1), (2, 2), (4, 2), (8, 1)]], 0, 72, (2, 7), id="three adjoin and the fourth does not"),
        pytest.param([[(1, 9)], [(2, 7)], [(4, 1)]], 0, 72, (4, 5), id="the third guest decides"),
    ],
)
def test_a_common_period_includes_its_start_but_not_its_end_and_is_never_empty(
    guests: list[list[tuple[int, int]]], at: int, before: int, hours: tuple[int, int] | None
) -> None:
    hour = timedelta(hours=1)
    kept = [Allowance("shop", [window(f"0 {start} * * *", length) for start, length in own]) for own in guests]
    found = guest_windows.common(kept, MONDAY + at * hour, MONDAY + before * hour)
    assert (found and ((found.start - MONDAY) / hour, (found.end - MONDAY) / hour)) == hours


@pytest.mark.safeguard
def test_the_common_period_of_no_guests_has_no_end() -> None:
    assert guest_windows.common([], MONDAY, MONDAY) == Span(MONDAY, NEVER)
