"""The agent's periodic tasks."""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Protocol

from apscheduler.schedulers.asyncio import AsyncIOScheduler
from apscheduler.schedulers.base import STATE_RUNNING

from nanny_ops.protocol.logic.timers import Every, restart_if_set_back
from nanny_ops.protocol.text.clock import now as utc_now

log = logging.getLogger(__name__)
#: Maximum jitter of a tick in seconds, so that agents do not all send at the same time.
JITTER = 2
#: Seconds between two looks at the system clock; each costs CPU time, of which the daemon has a budget.
CLOCK_INTERVAL = 15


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
    """APScheduler says when a tick is due, and a task for each tick runs it.

    A tick never overlaps itself, and runs that it misses are left out. It does not run as APScheduler's job, which
    would lose a :meth:`run_now` that comes while it runs, and would log each missed run and each cancellation.
    """

    def __init__(self, ticks: list[Tick], *, now: Callable[[], datetime] = utc_now) -> None:
        """Store the ticks; nothing runs before :meth:`start`."""
        self._ticks = ticks
        self._now = now
        self._timers = AsyncIOScheduler(timezone=UTC, job_defaults={"misfire_grace_time": None})
        self._due = {tick.name: asyncio.Event() for tick in ticks}
        self._under_way: set[str] = set()
        self._tasks: list[asyncio.Task[None]] = []

    def start(self) -> None:
        """Start running ticks; needs a running event loop."""
        for tick in self._ticks:
            trigger = Every(tick.seconds, jitter=min(JITTER, tick.seconds / 10))
            self._timers.add_job(self._on_timer, trigger, args=[tick.name], id=tick.name)
            self._tasks.append(asyncio.create_task(self._run_when_due(tick), name=f"tick-{tick.name}"))
            if tick.at_once:
                self._due[tick.name].set()
        self._timers.start()
        self._tasks.append(asyncio.create_task(self._follow_clock(), name="clock"))

    def stop(self) -> None:
        """Stop ticking; a tick under way is cancelled."""
        if self._timers.state == STATE_RUNNING:
            self._timers.pause()  # the shutdown takes effect only in the loop's next turn
            self._timers.shutdown(wait=False)
        for task in self._tasks:
            task.cancel()

    def run_now(self, name: str) -> None:
        """Run a tick now instead of at its time; one that is under way runs again when it has ended."""
        self._due[name].set()
        if self._timers.state == STATE_RUNNING:
            job = self._timers.get_job(name)
            job.reschedule(job.trigger)

    async def _on_timer(self, name: str) -> None:
        """Mark a tick as due. It is a coroutine, since APScheduler would call a plain function in a thread."""
        if name not in self._under_way:
            self._due[name].set()

    async def _run_when_due(self, tick: Tick) -> None:
        due = self._due[tick.name]
        while True:
            await due.wait()
            due.clear()
            self._under_way.add(tick.name)
            # In this way only a cancellation of this task ends the loop, and none that arises within the tick.
            (error,) = await asyncio.gather(tick.run(), return_exceptions=True)
            self._under_way.remove(tick.name)
            if error is not None:
                log.error("event=tick_failed tick=%s", tick.name, exc_info=error)

    async def _follow_clock(self) -> None:
        while True:
            await asyncio.sleep(CLOCK_INTERVAL)
            if restarted := restart_if_set_back(self._timers, self._now()):
                log.warning("event=clock_set_back timers=%d", restarted)
