"""Process orders one at a time per target: store, acknowledge, run once, and deliver the result."""

import asyncio
import contextlib
import logging
import re
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterable
from dataclasses import replace
from typing import Any, get_args

from nanny_ops.agent.context import Context
from nanny_ops.agent.operations import OPERATIONS, Operation
from nanny_ops.agent.order import ENDED, Deferred, Finding, Order, Refused, State, Withdrawn
from nanny_ops.agent.order_session import OrderSession, make_claim
from nanny_ops.agent.recovery import Recovery
from nanny_ops.agent.spool import Spool
from nanny_ops.errors import NannyError, Rejected, SpoolError
from nanny_ops.machine.interface.verbs import DeleteJob
from nanny_ops.protocol.operation import Kind, Outcome, Status

log = logging.getLogger(__name__)
#: Maximum concurrent operations, on different targets.
MAX_CONCURRENT = 4
#: Unexpected errors after which a started order is reported as a failure of the agent.
MAX_UNEXPECTED_ERRORS = 5
_ID = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,127}")
KINDS: tuple[Kind, ...] = get_args(Kind)
#: After a restart, orders that may have a running job get their target first.
_FIRST = (State.STARTED, State.BEGINNING)


class Worker:
    """Receives orders from the link and runs each to completion, across restarts."""

    def __init__(
        self,
        context: Context,
        spool: Spool,
        operations: Iterable[type[Operation]] = OPERATIONS,
        *,
        room: int = MAX_CONCURRENT,
        make_claim: Callable[[], str] = make_claim,
    ) -> None:
        """Store the operations and the spool."""
        self._context, self._spool = context, spool
        self._kinds = tuple(operations)
        self._operations: dict[str, Operation] = {kind.kind: kind(context) for kind in self._kinds}
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._cancelled: defaultdict[str, asyncio.Event] = defaultdict(asyncio.Event)
        self._targets: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)
        self._unexpected_errors: defaultdict[str, int] = defaultdict(int)
        self._slots = asyncio.Semaphore(room)
        self._make_claim = make_claim
        #: Set by each event about an order, to wake it if it is waiting.
        self._wakeups: defaultdict[str, asyncio.Event] = defaultdict(asyncio.Event)
        self.recovery = Recovery(context, spool, self._deliver_again)

    def renew(self, context: Context) -> None:
        """Use a new policy for future orders; running orders keep the one they started with."""
        self._context = context
        self._operations = {kind.kind: kind(context) for kind in self._kinds}

    def submit(self, topic: str, action: str, record: dict[str, Any]) -> None:
        """Handle an event about an order; one that is not for this agent is logged and ignored."""
        order = self._read(topic, record)
        if order is None:
            return
        status = str(record.get("status", Status.PENDING))
        if status == Status.CANCELLED:
            self._cancel(order.id)
        elif action == "create" or status in {Status.PENDING, Status.DELIVERED, Status.RUNNING}:
            self._accept(order)

    def resume(self) -> None:
        """Resume every unfinished order that is not running, and send what the control plane may have lost."""
        self.recovery.start()
        for order in sorted(self._spool.unfinished(), key=lambda entry: entry.state not in _FIRST):
            self._begin(order.id, self._process(order.id))

    async def try_resume(self) -> None:
        """Resume as a periodic task, which only logs an unreadable spool."""
        try:
            self.resume()
        except SpoolError as error:
            log.error("event=orders_unread reason=%r", error.message)

    async def prune(self) -> None:
        """Delete old ended orders, and clean up after those whose cleanup was interrupted by the agent's exit."""
        try:
            ended = [*self._spool.prune(), *self._spool.recently_ended()]
        except SpoolError as error:
            log.warning("event=not_pruned reason=%r", error.message)
            return
        for order_id in ended:
            await self._clean_up(self._context.machine.do(DeleteJob(job_id=order_id)), order_id)

    async def idle(self) -> None:
        """Wait until no order is under way."""
        while tasks := [*self._tasks.values(), *filter(None, [self.recovery.task])]:
            await asyncio.wait(tasks)

    async def close(self) -> None:
        """Cancel the tasks of all orders; running jobs continue outside this process."""
        for task in self._tasks.values():
            task.cancel()
        await self.recovery.close()
        await self.idle()

    def _read(self, topic: str, record: dict[str, Any]) -> Order | None:
        order_id, kind = record.get("id"), kind_of(record)
        if not isinstance(order_id, str) or not _ID.fullmatch(order_id) or kind is None:
            log.warning("event=order_skipped topic=%r reason='not an order this agent knows'", topic)
            return None
        if record.get("agent_id") != self._context.agent_id:
            log.warning("event=order_skipped operation=%s reason='meant for another agent'", order_id)
            return None
        return Order(id=order_id, kind=kind, record=record)

    def _accept(self, order: Order) -> None:
        try:
            new = self._spool.accept(order)
            known = None if new else self._spool.find(order.id)
        except SpoolError as error:
            log.error("event=order_refused operation=%s reason=%r", order.id, error.message)
            self._begin(order.id, self._report_unstored(order, error))
            return
        if known is not None and known.state in ENDED:
            log.info("event=order_known operation=%s state=%s", order.id, known.state)
            if known.state is not State.UNDELIVERABLE:  # or a refused result would be sent at every poll
                self.recovery.doubt(order.id)
                self.recovery.start()
            return
        if new:
            log.info("event=order_received operation=%s kind=%s", order.id, order.kind)
        self._begin(order.id, self._process(order.id))

    def _cancel(self, order_id: str) -> None:
        order = self._spool.find(order_id)
        if order is not None and order.state not in ENDED:
            self._cancelled[order_id].set()
            self._begin(order_id, self._process(order_id))

    def _begin(self, order_id: str, work: Coroutine[Any, Any, None]) -> None:
        if order_id in self._tasks:
            work.close()
            self._wakeups[order_id].set()
            return
        self._tasks[order_id] = asyncio.create_task(self._guard(order_id, work), name=f"order-{order_id}")

    async def _guard(self, order_id: str, work: Coroutine[Any, Any, None]) -> None:
        try:
            await work
        except NannyError as error:
            log.warning("event=order_waits operation=%s reason=%r", order_id, error.message)
        except Exception as error:
            log.exception("event=order_surprise operation=%s", order_id)
            self._unexpected_error(order_id, error)
        finally:
            del self._tasks[order_id]

    def _unexpected_error(self, order_id: str, error: Exception) -> None:
        """Count an unexpected error; reattach to a job that may be running before giving up on it."""
        self._unexpected_errors[order_id] += 1
        reason = f"The agent failed: {type(error).__name__}: {error}"
        try:
            order = self._spool.find(order_id)
            if order is None or order.finding is not None:
                return
            if (
                order.state in {State.RECEIVED, State.ACKED}
                or self._unexpected_errors[order_id] >= MAX_UNEXPECTED_ERRORS
            ):
                self._spool.finish(order_id, Finding(outcome=Outcome.AGENT_ERROR, reason=reason))
        except SpoolError as spool_error:
            log.error("event=not_written operation=%s reason=%r", order_id, spool_error.message)

    async def _process(self, order_id: str) -> None:
        while True:
            self._wakeups[order_id].clear()
            order = self._spool.find(order_id)
            if order is None or order.state in ENDED:
                return
            operation = self._operations[order.kind]
            session = OrderSession(order, self._context, self._spool, self._cancelled[order_id], self._make_claim)
            try:
                finding = order.finding or await self._run_to_result(session, operation)
            except Deferred as error:
                log.info(
                    "event=order_deferred operation=%s seconds=%.0f reason=%r", order_id, error.seconds, str(error)
                )
                await self._pause(order_id, error.seconds)
                continue
            if finding is not None:
                await self._deliver(session, operation, finding)
            return

    async def _pause(self, order_id: str, seconds: float) -> None:
        """Sleep, but wake on an event about the order: its target may have become free."""
        waits = [asyncio.ensure_future(wait) for wait in (self._wakeups[order_id].wait(), self._context.sleep(seconds))]
        try:
            await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for wait in waits:
                wait.cancel()
            await asyncio.wait(waits)

    async def _run_to_result(self, session: OrderSession, operation: Operation) -> Finding | None:
        order = session.order
        try:
            async with self._queued(operation.target(order)) as turn:
                if operation.acknowledged and order.state is State.RECEIVED:
                    await session.acknowledge()
                    order = replace(order, state=State.ACKED)
                await turn
                async with self._slot(session.watching) if operation.acknowledged else contextlib.nullcontext():
                    finding = await operation.execute(order, session)
        except Refused as error:
            finding = error.finding
        except Withdrawn as error:
            log.info("event=order_dropped operation=%s reason=%r", order.id, str(error))
            self._end(order.id, State.DROPPED, str(error))
            return None
        try:
            self._spool.finish(order.id, finding)
        except SpoolError as error:  # the result is delivered from memory; what the job left is still on disk
            log.error("event=result_not_kept operation=%s reason=%r", order.id, error.message)
        return finding

    @contextlib.asynccontextmanager
    async def _slot(self, watching: asyncio.Event) -> AsyncIterator[None]:
        """Hold a slot until the block ends, or its job only watches."""
        await self._slots.acquire()
        freed = asyncio.create_task(watching.wait(), name="slot")
        freed.add_done_callback(lambda _: self._slots.release())
        try:
            yield
        finally:
            freed.cancel()

    @contextlib.asynccontextmanager
    async def _queued(self, target: str) -> AsyncIterator[Awaitable[object]]:
        """Join the target's queue now; the yielded turn comes when all earlier orders are done.

        The acknowledgement is awaited after joining, or a slow response could reorder two orders.
        """
        lock = self._targets[target]
        turn = asyncio.create_task(lock.acquire(), name=f"turn-{target}")
        try:
            yield turn
        finally:
            if not turn.cancel() and not turn.cancelled():
                lock.release()

    async def _deliver(self, session: OrderSession, operation: Operation, finding: Finding) -> None:
        order = session.order
        try:
            await session.report_offline_start()
            await operation.deliver(session.order, finding)
        except Rejected as error:
            if error.details.get("status") == 401:
                raise
            log.error("event=undeliverable operation=%s reason=%r", order.id, error.message)
            self._end(order.id, State.UNDELIVERABLE, error.message)
            if error.details.get("status") == 404:
                self.recovery.doubt()
                self.recovery.start()
            return
        log.info("event=delivered operation=%s kind=%s outcome=%s", order.id, order.kind, finding.outcome)
        self._end(order.id, State.DELIVERED)
        await self._clean_up(operation.clean_up(order.id), order.id)

    async def _deliver_again(self, order: Order, finding: Finding) -> None:
        operation = self._operations[order.kind]
        await operation.deliver(order, finding)
        if order.state is State.UNDELIVERABLE:
            self._spool.redelivered(order.id)
            await self._clean_up(operation.clean_up(order.id), order.id)

    def _end(self, order_id: str, state: State, reason: str = "") -> None:
        self._spool.move(order_id, state, reason)
        self._cancelled.pop(order_id, None)
        self._unexpected_errors.pop(order_id, None)
        self._wakeups.pop(order_id, None)

    async def _clean_up(self, work: Awaitable[object], order_id: str) -> None:
        try:
            await work
        except NannyError as error:
            log.warning("event=left_behind operation=%s reason=%r", order_id, error.message)

    async def _report_unstored(self, order: Order, error: SpoolError) -> None:
        """Report an order that could not be stored and therefore is not run."""
        outcome = Outcome.DISK_FULL if error.code == "disk_full" else Outcome.AGENT_ERROR
        await self._operations[order.kind].deliver(order, Finding(outcome=outcome, reason=error.message))


def kind_of(record: dict[str, Any]) -> Kind | None:
    """Return the kind of an order; version 1 of the API does not name it, so it is taken from the fields."""
    if "kind" in record:
        return record["kind"] if record["kind"] in KINDS else None
    if "mode" in record and "script_id" in record:
        return "patch"
    return "investigation" if "user_prompt" in record else None
