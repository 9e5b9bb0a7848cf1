"""When a guest gets no further try in a run."""

from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from nanny_ops.control.failures.failure_history import MAX_FAILURES, FailureHistory
from nanny_ops.control.failures.target_damage import Damage
from nanny_ops.control.forecasts import estimate
from nanny_ops.control.rollouts.repeat import bounds, progress
from tests.unit.control.rollouts.stored_run import Evidence, Orders, target

pytestmark = [pytest.mark.safeguard, pytest.mark.usefixtures("evidence")]
REVERSIBLE = {"remedies": {"reversible": ["vim"]}}
DAMAGED = FailureHistory(damage=Damage(order_id="p1", text="It is down."))
SECOND = timedelta(seconds=1)


@pytest.mark.parametrize(
    ("tries", "report", "known", "code"),
    [
        ("failed", REVERSIBLE, {}, ""),
        ("failed", {}, {}, "postponed"),
        ("failed", REVERSIBLE, {"held": {"app", "vim"}}, "done"),
        ("partly failed", REVERSIBLE, {"held": {"app", "vim"}}, ""),
        ("failed failed", REVERSIBLE, {}, "done"),
        ("clone failed", {}, {}, "postponed"),
        ("clone clone", {}, {}, "done"),
        ("failed passed", REVERSIBLE, {}, "done"),
        ("passed", {"end": "interrupted"}, {}, ""),
        ("passed", {"end": "interrupted"}, {"history": DAMAGED}, "done"),
        ("clone", {}, {}, ""),
        ("clone", {}, {"held": set(), "has_unreached": True}, "done"),
        ("clone", {}, {"held": {"app", "vim"}}, "done"),
        ("clone", {}, {"held": {"app", "vim"}, "has_unreached": True}, ""),
        ("inconclusive", {}, {}, "done"),
        ("inconclusive " * (bounds.MAX_ROUNDS - 2) + "failed", REVERSIBLE, {}, ""),
        ("inconclusive " * (bounds.MAX_ROUNDS - 1) + "failed", REVERSIBLE, {}, "tries"),
        ("failed", REVERSIBLE, {"history": FailureHistory(in_a_row=MAX_FAILURES + 1)}, "given_up"),
    ],
    ids=lambda value: value[-20:] if isinstance(value, str) else None,
)
def test_a_try_follows_only_a_first_failure_and_only_if_it_could_install_something(
    orders: Orders, evidence: Evidence, tries: str, report: dict[str, Any], known: dict[str, Any], code: str
) -> None:
    guest = target(tries)
    for one in guest.orders.rounds:
        orders.add(one.patch, report)
    vars(evidence).update(known)
    assert bounds.stop(orders.run(), guest) == code


def test_no_try_follows_a_patch_that_was_deleted(orders: Orders) -> None:
    orders.add("p0", REVERSIBLE)
    assert bounds.stop(orders.run(), target("partly failed")) == "done"


@pytest.mark.parametrize(
    ("state", "is_skipped", "seconds_left", "code"),
    [
        ("running", False, 661, ""),
        ("running", False, 660, "window"),
        ("running", False, 0, "window"),
        ("running", True, 661, "stopped"),
        ("halted", False, 661, "stopped"),
        ("aborting", False, 661, "stopped"),
    ],
)
def test_a_try_needs_a_running_ring_and_time_for_another_failure(
    orders: Orders, state: Any, is_skipped: bool, seconds_left: int, code: str
) -> None:
    orders.add("p0", REVERSIBLE)
    run = orders.run()
    run.progress.state, run.ring.skipped, run.progress.until = state, is_skipped, run.now + seconds_left * SECOND
    assert bounds.stop(run, target("failed")) == code


def test_a_closed_window_stops_no_try_if_the_clock_was_set_back_and_the_first_patch_shows_that(orders: Orders) -> None:
    run = orders.run()
    run.progress.until = run.now
    orders.add("p1", REVERSIBLE, created_at=run.now + SECOND)
    assert bounds.stop(run, target("partly failed")) == "window"
    orders.add("p0", created_at=run.now + SECOND)
    assert bounds.stop(run, target("partly failed")) == ""


def test_a_try_after_a_failure_is_given_the_time_of_the_longest_one(orders: Orders) -> None:
    guest, run = target("partly failed inconclusive", reboot_seconds=30), orders.run()
    record = progress.record_of(guest)
    tries = [replace(one, seconds=seconds) for one, seconds in zip(record.tries, (10, 3600, 10), strict=True)]
    assert bounds.needs(run, progress.with_record(guest, replace(record, tries=tries))) == (
        3600 * estimate.MARGIN * SECOND
    )
    assert bounds.needs(run, guest) == 90 * SECOND + bounds.FAILURE
    assert bounds.needs(run, target("partly")) == bounds.needs(run, target()) == 60 * SECOND
