"""The agent's periodic tasks."""

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Protocol

from apscheduler.schedulers.asyncio import AsyncIOScheduler
from apscheduler.triggers.interval import IntervalTrigger

log = logging.getLogger(__name__)
#: Maximum jitter of a tick in seconds, so that agents do not all send at the same time.
JITTER = 2
#: Seconds between clock checks, and the smallest jump in seconds that causes rescheduling.
CLOCK_CHECK, JUMP = 10.0, 30.0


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
    """Runs ticks; a tick never overlaps itself, and missed runs are coalesced.

    Ticks are scheduled by the system clock, so setting it back would pause them until it catches up. After a jump in
    either direction, all are rescheduled.
    """

    def __init__(
        self,
        ticks: list[Tick],
        *,
        now: Callable[[], datetime] = lambda: datetime.now(UTC),
        monotonic: Callable[[], float] = time.monotonic,
    ) -> None:
        """Store the ticks; nothing runs before :meth:`start`."""
        self._scheduler = AsyncIOScheduler(timezone=UTC)
        self._now, self._monotonic = now, monotonic
        self._offset = self._drift()
        self._watching: asyncio.Task[None] | None = None
        for tick in ticks:
            trigger = IntervalTrigger(seconds=tick.seconds, timezone=UTC, jitter=min(JITTER, tick.seconds / 10))
            first = {"next_run_time": now()} if tick.at_once else {}
            self._scheduler.add_job(
                tick.run,
                trigger,
                id=tick.name,
                coalesce=True,
                max_instances=1,
                misfire_grace_time=max(1, tick.seconds),
                **first,
            )

    def start(self) -> None:
        """Start running ticks; needs a running event loop."""
        self._scheduler.start()
        self._watching = asyncio.create_task(self._watch(), name="clock")

    def stop(self) -> None:
        """Stop ticking; a tick under way is cancelled."""
        if self._watching is not None:
            self._watching.cancel()
        if self._scheduler.running:
            self._scheduler.shutdown(wait=False)

    def run_now(self, name: str) -> None:
        """Run a tick now instead of at its time."""
        self._scheduler.modify_job(name, next_run_time=self._now())

    def check_clock(self) -> bool:
        """Reschedule all ticks if the clock has jumped since the last check; return whether it has."""
        drift = self._drift()
        jump, self._offset = drift - self._offset, drift
        if abs(jump) < JUMP:
            return False
        log.warning("event=clock_jumped seconds=%.0f", jump)
        for job in self._scheduler.get_jobs():
            job.modify(next_run_time=self._now() + job.trigger.interval)
        return True

    def _drift(self) -> float:
        return self._now().timestamp() - self._monotonic()

    async def _watch(self) -> None:
        while True:
            await asyncio.sleep(CLOCK_CHECK)
            self.check_clock()
