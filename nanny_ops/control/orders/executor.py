"""Runs jobs: claims them, renews their leases, and takes over those of a control plane that has died.

The event log wakes it; without open jobs it does nothing. A job may be started more than once, and continues from what
it has stored.
"""

import asyncio
import contextlib
import secrets
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from importlib import import_module
from types import ModuleType
from typing import Any

import structlog

from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.db.topic import Topic
from nanny_ops.control.events.bus import Bus
from nanny_ops.control.events.store import event_store
from nanny_ops.control.events.worker import Worker
from nanny_ops.control.llm.cache import ModelCache
from nanny_ops.control.orders import jobs, lifecycle
from nanny_ops.control.orders.jobs import FLEET, Job
from nanny_ops.control.orders.store import job_store
from nanny_ops.control.orders.store.job_store import OpenJob
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.settings import Settings
from nanny_ops.control.support.process_metrics import ProcessMetrics
from nanny_ops.errors import Fenced, NannyError, RunFailed, Unavailable
from nanny_ops.protocol.text.clock import EPOCH, SECOND, now

log = structlog.get_logger()
#: Duration of a lease and interval of renewals, in seconds.
LEASE, RENEW = 15, 3
#: Seconds to pause after a read that found nothing new: every event of a job wakes the executor.
MIN_INTERVAL = 0.02
#: Maximum starts of one job, since the job itself may be what kills the process.
STARTS = 10


@dataclass(frozen=True)
class JobHandler:
    """The module with ``async def perform(job) -> dict`` of a kind, and how many such jobs a process runs at once."""

    module: str
    parallel: int


JOBS: dict[str, JobHandler] = {
    "generation": JobHandler("nanny_ops.control.assistant.generation", 2),
    "synthetic": JobHandler("nanny_ops.control.documents.synthetic", 2),
    "run": JobHandler("nanny_ops.control.assistant.run", 16),
}


@dataclass
class Executor:
    """The jobs of one process."""

    database: Database
    settings: Settings
    bus: Bus
    counts: ProcessMetrics
    clock: Callable[[], datetime] = now
    models: ModelCache | None = None
    performers: Mapping[str, JobHandler] = field(default_factory=lambda: JOBS)
    _holder: str = field(default_factory=lambda: secrets.token_hex(16))
    _tasks: "dict[str, asyncio.Task[None]]" = field(default_factory=dict)
    #: Jobs that are storing their result, which must not be mistaken for a cancellation.
    _ending: set[str] = field(default_factory=set)
    _open: list[OpenJob] | None = None
    _modules: dict[str, ModuleType] = field(default_factory=dict)
    _started_at: datetime = EPOCH

    def __post_init__(self) -> None:
        """Start nothing yet."""
        self._worker = Worker(self.bus, self._round, failure="jobs not read", retry=RENEW, topic=Topic.OWN_ORDERS)

    def start(self) -> None:
        """Start; the store must be ready."""
        self._started_at = self.clock()
        self._worker.start()

    async def stop(self) -> None:
        """Interrupt all jobs and release them, so that another control plane continues at once."""
        await self._worker.stop()
        held, tasks = list(self._tasks), list(self._tasks.values())
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

        def release(tx: Tx) -> None:
            job_store.change_claimed(tx, self._holder, held, claim=None)
            event_store.wake(tx, Topic.OWN_ORDERS)

        if held:
            with contextlib.suppress(Unavailable):  # the leases expire instead
                await self.database.write(release)

    async def step(self) -> list[OpenJob]:
        """Interrupt, renew and start what is due; return the open jobs as they were before."""
        found = await self.database.read(lambda tx: job_store.list_open(tx, self.performers))
        held = {job.id: job for job in found if job.claim == self._holder and job.id in self._tasks}
        for lost in self._tasks.keys() - held.keys() - self._ending:
            if not self._tasks[lost].cancelling():
                self._tasks[lost].cancel()
        at = self.clock()
        if any(abs(at - job.updated_at) >= RENEW * SECOND for job in held.values()):
            await self.database.write(lambda tx: job_store.change_claimed(tx, self._holder, held, updated_at=at))
        for job in self._choose(found, at):
            claim = partial(jobs.claim, seen=job, holder=self._holder, now=self.clock())
            if (order := await self.database.write(claim, durable=False)) is not None:
                task = self._tasks[order.id] = asyncio.create_task(self._run(order), name=order.id)
                task.add_done_callback(self._on_task_done)
        return found

    def _choose(self, found: Sequence[OpenJob], at: datetime) -> list[OpenJob]:
        running = Counter(job.kind for job in found if job.id in self._tasks)
        chosen, targets = [], set()
        for job in found:
            is_first = job.target == FLEET or job.target not in targets
            targets.add(job.target)
            if is_first and self._is_free(job, at) and running[job.kind] < self.performers[job.kind].parallel:
                running[job.kind] += 1
                chosen.append(job)
        return chosen

    def _is_free(self, job: OpenJob, at: datetime) -> bool:
        if job.id in self._tasks:
            return False
        # SQLite serves one control plane, so a lease from before this start is that of a dead process.
        orphaned = self.database.sqlite and job.updated_at < self._started_at
        return job.claim is None or orphaned or at - job.updated_at >= LEASE * SECOND

    async def _round(self) -> float | None:
        before, self._open = self._open, await self.step()
        if self._open == before:
            await asyncio.sleep(MIN_INTERVAL)
        return RENEW if self._open else None

    async def _run(self, order: StoredOrder) -> None:
        result = await self._perform(order)
        self._ending.add(order.id)
        ended = await self.database.write(lambda tx: jobs.finish(tx, order, result, self.clock()))
        lifecycle.count_end(self.counts, ended)

    async def _perform(self, order: StoredOrder) -> dict[str, Any] | NannyError:
        if order.lease_token > STARTS:
            return RunFailed(f"The task was interrupted {STARTS} times; see the control plane's log.", reason="restart")
        name = self.performers[order.kind].module
        try:
            if name not in self._modules:  # the first import takes longer than other requests may wait
                self._modules[name] = await asyncio.to_thread(import_module, name)
            job = Job(order, self.database, self.settings, self.clock, self.models)
            result: dict[str, Any] = await self._modules[name].perform(job)
        except NannyError as error:
            if type(error) is Unavailable:  # the database is unavailable; the job continues when its lease has expired
                raise
            return error
        except Exception as error:  # a defect fails one job, with a trace in the log only
            log.error("job failed", id=order.id, exc_info=error)
            return RunFailed(f"An internal error occurred; search the control plane's log for {order.id}.")
        return result

    def _on_task_done(self, task: "asyncio.Task[None]") -> None:
        del self._tasks[task.get_name()]
        self._ending.discard(task.get_name())
        self._worker.wake()
        if not task.cancelled() and (error := task.exception()) and not isinstance(error, Fenced):
            log.error("job interrupted", id=task.get_name(), exc_info=error)
