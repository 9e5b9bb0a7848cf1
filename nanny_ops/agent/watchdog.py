"""Liveness of the agent's loops: systemd's watchdog is notified only while each sends heartbeats."""

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable

log = logging.getLogger(__name__)


class Heartbeats:
    """Tracks each loop's last heartbeat, in seconds of a monotonic clock."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        """Start with no loops registered."""
        self._clock = clock
        self._limits: dict[str, float] = {}
        self._last_beats: dict[str, float] = {}

    def expect(self, name: str, seconds: float) -> Callable[[], None]:
        """Register a loop with its maximum heartbeat interval in seconds; return its heartbeat function."""
        self._limits[name] = seconds

        def beat() -> None:
            self._last_beats[name] = self._clock()

        beat()
        return beat

    def clear(self) -> None:
        """Unregister all loops, before they are stopped on purpose."""
        self._limits.clear()

    def overdue(self) -> list[str]:
        """Return the loops whose heartbeat is overdue."""
        now = self._clock()
        return sorted(name for name, limit in self._limits.items() if now - self._last_beats[name] > limit)


async def feed(
    heartbeats: Heartbeats,
    alive: Callable[[], object],
    every: float,
    sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
) -> None:
    """Notify the watchdog periodically while no loop is overdue; runs until cancelled."""
    known: list[str] = []
    while True:
        overdue = heartbeats.overdue()
        if not overdue:
            alive()
        elif overdue != known:
            log.error("event=stuck loops=%s action='the watchdog is not fed'", ",".join(overdue))
        known = overdue
        await sleep(every)
