"""Sends notifications when the event log grows or a retry is due; any number of control planes may run it."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial

import structlog

from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.db.topic import Topic
from nanny_ops.control.events.bus import Bus
from nanny_ops.control.events.worker import Worker
from nanny_ops.control.fleet import own_address
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.settings import Settings
from nanny_ops.errors import Unavailable

log = structlog.get_logger()
#: Seconds between two rounds: at least, so that a burst of events costs one; at most, since the clock may jump.
MIN_SLEEP, MAX_SLEEP = 0.5, 60.0
#: Seconds after a round that has failed.
RETRY = 5
#: Seconds that attempts may take to finish at shutdown; an interrupted one would be repeated, though it may arrive.
GRACE = 30
#: Targets that are served at once.
PARALLEL = 8


@dataclass
class Notifier:
    """The loop of one control plane."""

    database: Database
    bus: Bus
    clock: Callable[[], datetime]
    settings: Settings
    _sending: "dict[str, asyncio.Task[None]]" = field(default_factory=dict)
    _slots: asyncio.Semaphore = field(default_factory=lambda: asyncio.Semaphore(PARALLEL))

    def __post_init__(self) -> None:
        """Start nothing yet."""
        self._worker = Worker(
            self.bus, self._round, failure="notifications not queued", retry=RETRY, pause=MIN_SLEEP, topic=Topic.FLEET
        )

    def start(self) -> None:
        """Start the loop; the database must be open."""
        self._worker.start()

    async def stop(self) -> None:
        """Stop the loop, and give running attempts some time to finish."""
        with suppress(TimeoutError):
            async with asyncio.timeout(GRACE):
                await self._worker.stop()
                await asyncio.gather(*self._sending.values(), return_exceptions=True)

    async def _round(self) -> float:
        """Fill the queues and start what is due; return the seconds until the next round."""
        seconds = MAX_SLEEP
        for target_id, unread in await self.database.read(notification_store.with_work):
            if unread:
                seconds = min(seconds, await self._collect(target_id))
            if target_id in self._sending:
                continue
            wait = await self.database.read(partial(_seconds_to_wait, target_id=target_id, now=self.clock()))
            if wait == 0:
                task = self._sending[target_id] = asyncio.create_task(self._drain(target_id), name=target_id)
                task.add_done_callback(self._on_task_done)
            elif wait is not None:
                seconds = min(seconds, wait)
        return seconds

    async def _collect(self, target_id: str) -> float:
        """Fill the queue of a target; return the seconds until more can be read."""
        from nanny_ops.control.notifications import outbox  # not loaded without targets

        address = await asyncio.to_thread(own_address.for_links, self.settings)
        collect = partial(
            outbox.collect, target_id=target_id, settings=self.settings, now=self.clock(), address=address
        )
        try:
            await self.database.write(collect)
        except Unavailable:
            raise
        except Exception as error:  # the other targets, and what is queued, must not wait for it
            log.error("notifications not queued", target=target_id, exc_info=error)
            return RETRY
        return 0

    async def _drain(self, target_id: str) -> None:
        from nanny_ops.control.notifications import outbox

        more = True
        while more:
            async with self._slots:
                more = self._worker.is_running and await outbox.deliver(self.database, target_id, self.clock)

    def _on_task_done(self, task: "asyncio.Task[None]") -> None:
        del self._sending[task.get_name()]
        self._worker.wake()
        if not task.cancelled() and (error := task.exception()):
            log.error("notifications not sent", target=task.get_name(), exc_info=error)


def _seconds_to_wait(tx: Tx, target_id: str, now: datetime) -> float | None:
    from nanny_ops.control.notifications import retry  # not loaded without targets

    target = notification_store.get(tx, target_id)
    return None if target is None else retry.seconds_to_wait(tx, target, now)
