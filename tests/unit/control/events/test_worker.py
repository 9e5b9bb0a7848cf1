"""A worker does a round for each wakeup and each due time, outlives failures, and stops at once."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
from structlog.testing import capture_logs

from nanny_ops.control.events.bus import Bus
from nanny_ops.control.events.worker import Round, Worker
from nanny_ops.errors import Unavailable


@asynccontextmanager
async def running(bus: Bus, work: Round, pause: float = 0) -> AsyncIterator[Worker]:
    worker = Worker(bus, work, failure="not done", retry=0, pause=pause)
    worker.start()
    async with asyncio.timeout(60):
        yield worker
        await worker.stop()


async def settle() -> None:
    for _ in range(20):
        await asyncio.sleep(0)


async def test_events_during_a_round_bring_one_more_round() -> None:
    bus, rounds = Bus(), 0

    async def work() -> None:
        nonlocal rounds
        rounds += 1
        for _ in range(3 if rounds == 1 else 0):
            bus.wake()
        await asyncio.sleep(0)

    async with running(bus, work) as worker:
        await settle()
        assert rounds == 2
    bus.wake()
    await settle()
    assert (rounds, worker.is_running) == (2, False)


async def test_a_round_is_repeated_when_its_time_is_due() -> None:
    rounds: asyncio.Queue[None] = asyncio.Queue()

    async def work() -> float:
        rounds.put_nowait(None)
        return 0.01

    async with running(Bus(), work):
        for _ in range(3):
            await rounds.get()


async def test_no_event_shortens_the_pause() -> None:
    rounds = []

    async def work() -> None:
        rounds.append(None)

    async with running(Bus(), work, pause=3600) as worker:
        await settle()
        worker.wake()
        await settle()
    assert len(rounds) == 1


@pytest.mark.parametrize(("error", "level"), [(Unavailable("The database is down."), "warning"), (KeyError(), "error")])
async def test_a_failed_round_is_logged_and_repeated(error: Exception, level: str) -> None:
    errors, done = [error], asyncio.Event()

    async def work() -> None:
        if errors:
            raise errors.pop()
        done.set()

    with capture_logs() as logged:
        async with running(Bus(), work):
            await done.wait()
    assert [(entry["event"], entry["log_level"]) for entry in logged] == [("not done", level)]
