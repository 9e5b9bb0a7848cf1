"""The scheduler: at once, then on the interval, never two of one, whatever a tick does."""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from datetime import timedelta
from types import SimpleNamespace

import pytest

from nanny_ops.agent.scheduler import Scheduler, Tick
from tests.fakes.virtual_time import VirtualClock, play


def starts_of(
    work: Callable[[], Awaitable[None]],
    *,
    at_once: bool = True,
    asked_at: float | None = None,
    chance: float = 0,
    step: timedelta = timedelta(0),
) -> list[float]:
    """Return when a tick of 30 s starts in its first 100 s; none may start after the stop.

    After 40 s the system clock is set by ``step``.
    """
    starts: list[float] = []
    clock = VirtualClock()

    async def run() -> None:
        starts.append(round(asyncio.get_running_loop().time(), 3))
        await work()

    async def story() -> None:
        scheduler = Scheduler([Tick(name="a", seconds=30, run=run, at_once=at_once)], now=clock)
        scheduler.start()
        asyncio.get_running_loop().call_later(40, setattr, clock, "off", step)
        if asked_at is not None:
            asyncio.get_running_loop().call_later(asked_at, scheduler.run_now, "a")
        await asyncio.sleep(100)
        scheduler.stop()
        await asyncio.sleep(1000)
        assert asyncio.all_tasks() == {asyncio.current_task()}

    with pytest.MonkeyPatch.context() as patch:  # the library takes neither a clock nor chance as an argument
        patch.setattr("apscheduler.schedulers.base.datetime", SimpleNamespace(now=lambda _zone: clock()))
        patch.setattr("apscheduler.triggers.interval.random", SimpleNamespace(uniform=lambda _, most: chance * most))
        play(story)
    return starts


def test_a_tick_runs_at_once_and_then_on_its_interval_however_long_it_takes() -> None:
    assert starts_of(lambda: asyncio.sleep(5)) == [0, 30, 60, 90]


def test_a_tick_may_wait_for_its_first_interval() -> None:
    assert starts_of(lambda: asyncio.sleep(5), at_once=False) == [30, 60, 90]


def test_jitter_delays_a_tick_by_two_seconds_at_most() -> None:
    assert starts_of(lambda: asyncio.sleep(5), chance=1) == [0, 32, 64, 96]


def test_a_long_tick_does_not_overlap_itself_or_make_up_for_missed_runs() -> None:
    assert starts_of(lambda: asyncio.sleep(70)) == [0, 90]


def test_run_now_starts_a_tick_immediately() -> None:
    assert starts_of(lambda: asyncio.sleep(5), asked_at=12) == [0, 12, 42, 72]


def test_run_now_during_a_tick_starts_it_again_afterwards() -> None:
    assert starts_of(lambda: asyncio.sleep(5), asked_at=2) == [0, 5, 32, 62, 92]


@pytest.mark.parametrize("step", [timedelta(hours=-2), timedelta(days=-400)])
def test_ticks_go_on_after_the_clock_was_set_back(step: timedelta, caplog: pytest.LogCaptureFixture) -> None:
    assert starts_of(lambda: asyncio.sleep(5), step=step) == [0, 30, 45, 75]
    assert caplog.text.count("event=clock_set_back") == 1


def test_a_clock_that_is_set_forward_by_decades_leaves_the_interval_as_it_is() -> None:
    assert starts_of(lambda: asyncio.sleep(5), step=timedelta(days=56 * 365)) == [0, 30, 60, 90]


def test_jitter_missed_runs_and_a_stop_during_a_tick_are_not_logged(caplog: pytest.LogCaptureFixture) -> None:
    assert starts_of(lambda: asyncio.sleep(70), chance=1) == [0, 96]
    assert [record.message for record in caplog.records if record.levelno >= logging.WARNING] == []


@pytest.mark.parametrize("error", [RuntimeError, TimeoutError, asyncio.CancelledError])
def test_a_failed_tick_is_logged_and_runs_again(error: type[BaseException], caplog: pytest.LogCaptureFixture) -> None:
    async def fail() -> None:
        raise error

    assert starts_of(fail) == [0, 30, 60, 90]
    assert caplog.text.count("event=tick_failed tick=a") == 4
