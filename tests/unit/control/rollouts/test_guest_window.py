"""A step of a rollout begins only if it fits into the windows of all guests that it interrupts."""

from datetime import timedelta
from types import SimpleNamespace
from typing import Any

import pytest

from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.rollouts import guest_window
from nanny_ops.control.windows.guest_windows import Allowance, GuestWindows
from nanny_ops.control.windows.occurrence import Span
from tests.fakes.simulated_fleet import request
from tests.unit.control.cluster_site import guest
from tests.unit.control.windows.test_guest_windows import MONDAY, window

pytestmark = pytest.mark.safeguard
HOUR = timedelta(hours=1)
SHOP, WIKI, MAIL = (
    Candidate("lxc", f"lxc:{vmid}", name, "pve1", (), None, None, guest(vmid, name, "pve1", MONDAY, tags=name))
    for vmid, name in enumerate(("shop", "wiki", "mail"), 100)
)
FLEET = SimpleNamespace(
    windows=GuestWindows([window("0 2 * * *", 1, tags=["shop"]), window("0 4 * * *", 1, tags=["wiki"])]),
    affected=lambda machine, step: [MAIL, SHOP, WIKI] if step == "reboot" else [machine],
)


@pytest.mark.parametrize(
    ("guests", "now", "until", "needs", "hours", "never_fits"),
    [
        pytest.param([[(2, 3)]], 2, 2, 1, (2, 4), False, id="open"),
        pytest.param([[(2, 3)]], 0, 2, 1, (2, 4), False, id="opens in time"),
        pytest.param([[(2, 3)]], 0, 1, 1, None, False, id="opens too late"),
        pytest.param([[(2, 3)]], 4, 23, 1, None, False, id="closes too soon"),
        pytest.param([[(2, 3), (8, 3)]], 4, 23, 1, (8, 10), False, id="the next opening fits"),
        pytest.param([[(2, 3), (8, 3)]], 4, 7, 1, None, False, id="the next opening is too late"),
        pytest.param([[(2, 3), (8, 1)]], 4, 23, 1, None, False, id="the next opening is too short too"),
        pytest.param([[(2, 1)]], 0, 48, 1, None, True, id="always too short"),
        pytest.param([[(2, 1), (3, 1)]], 2, 2, 1, (2, 3), False, id="adjoining windows"),
        pytest.param([[(2, 6)], [(4, 6)]], 0, 23, 1, (4, 7), False, id="two guests"),
        pytest.param([[(2, 3)], [(4, 6)]], 0, 23, 1, None, False, id="their overlap is too short"),
        pytest.param([[(2, 6)], [(4, 1)]], 0, 23, 1, None, True, id="too short for the second guest"),
        pytest.param([[(2, 1)], [(4, 1)]], 0, 48, 0, None, False, id="they never meet"),
    ],
)
def test_a_step_gets_the_first_opening_in_which_it_can_finish(
    guests: list[list[tuple[int, int]]],
    now: int,
    until: int,
    needs: int,
    hours: tuple[int, int] | None,
    never_fits: bool,
) -> None:
    kept = [Allowance("shop", [window(f"0 {hour} * * *", length) for hour, length in own]) for own in guests]
    turn = guest_window.turn(kept, MONDAY + now * HOUR, MONDAY + until * HOUR, needs * HOUR)
    assert turn[:2] == (tuple(MONDAY + hour * HOUR for hour in hours) if hours else (None, None))
    assert (bool(turn.reason), turn.never_fits) == (True, never_fits)


@pytest.mark.parametrize(
    ("policy", "step", "names"),
    [
        ({}, "patch", ["shop"]),
        ({}, "reboot", ["shop", "wiki"]),
        ({}, "probe", []),
        ({"emergency": " "}, "patch", ["shop"]),
        ({"emergency": "ticket 7"}, "patch", []),
        ({"mode": "dry-run"}, "patch", []),
    ],
)
def test_patches_and_reboots_keep_the_windows_unless_there_is_an_emergency(
    policy: dict[str, Any], step: str, names: list[str]
) -> None:
    kept = guest_window.allowances(FLEET, request(policy={"mode": "apply"} | policy), SHOP, step)
    assert [one.guest for one in kept] == names


@pytest.mark.parametrize(
    ("start", "end", "closed"),
    [(0, 5, []), (0, 4, ["wiki"]), (3, 5, ["shop"]), (2, 2, ["wiki"]), (0, 0, ["shop", "wiki"])],
)
def test_a_run_skips_each_guest_whose_window_stays_closed_until_its_end(
    start: int, end: int, closed: list[str]
) -> None:
    targets = [MAIL, SHOP, WIKI]
    met, skipped = guest_window.divide(FLEET, request(), targets, Span(MONDAY + start * HOUR, MONDAY + end * HOUR))
    assert [(one.name, one.why) for one in skipped] == [(name, "window") for name in closed]
    assert met == [one for one in targets if one.name not in closed]
