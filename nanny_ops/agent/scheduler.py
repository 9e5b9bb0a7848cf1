"""The agent's periodic tasks."""

import asyncio
import contextlib
import logging
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from random import random
from typing import Protocol

log = logging.getLogger(__name__)
#: Maximum jitter of a tick in seconds, so that agents do not all send at the same time.
JITTER = 2


@dataclass(frozen=True, kw_only=True)
class Tick:
    """A task that runs immediately and then every ``seconds``."""

    name: str
    seconds: int
    run: Callable[[], Awaitable[None]]
    at_once: bool = True


class Ticking(Protocol):
    """Runs ticks between a start and a stop."""

    def start(self) -> None:
        """Start running ticks; needs a running event loop."""

    def stop(self) -> None:
        """Stop ticking; a tick under way is cancelled."""

    def run_now(self, name: str) -> None:
        """Run a tick now instead of at its time."""


class Scheduler:
    """Runs each tick in a task of its own; a tick never overlaps itself, and runs that it misses are left out.

    The waits follow the event loop's monotonic clock, so setting the system clock neither pauses nor hastens a tick.
    """

    def __init__(self, ticks: list[Tick], *, random: Callable[[], float] = random) -> None:
        """Store the ticks; nothing runs before :meth:`start`."""
        self._ticks = ticks
        self._random = random
        self._asked = {tick.name: asyncio.Event() for tick in ticks}
        self._tasks: list[asyncio.Task[None]] = []

    def start(self) -> None:
        """Start running ticks; needs a running event loop."""
        self._tasks = [asyncio.create_task(self._repeat(tick), name=f"tick-{tick.name}") for tick in self._ticks]

    def stop(self) -> None:
        """Stop ticking; a tick under way is cancelled."""
        for task in self._tasks:
            task.cancel()

    def run_now(self, name: str) -> None:
        """Run a tick now instead of at its time; one that is under way runs again when it has ended."""
        self._asked[name].set()

    async def _repeat(self, tick: Tick) -> None:
        clock = asyncio.get_running_loop().time
        asked = self._asked[tick.name]
        wait = 0.0 if tick.at_once else tick.seconds + self._jitter(tick)
        while True:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(wait):
                    await asked.wait()
            asked.clear()
            began = clock()
            # In this way only a cancellation of this task ends the loop, and none that arises within the tick.
            (error,) = await asyncio.gather(tick.run(), return_exceptions=True)
            if error is not None:
                log.error("event=tick_failed tick=%s", tick.name, exc_info=error)
            wait = tick.seconds - (clock() - began) % tick.seconds + self._jitter(tick)

    def _jitter(self, tick: Tick) -> float:
        return self._random() * min(JITTER, tick.seconds / 10)
