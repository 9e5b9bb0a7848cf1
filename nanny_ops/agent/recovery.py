"""Give the control plane the orders and results that it has lost, by a restore from a backup or a rollback."""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from urllib.parse import quote

from nanny_ops.agent.context import Context
from nanny_ops.agent.first_done import cancel
from nanny_ops.agent.order import ENDED, Finding, Order, State
from nanny_ops.agent.spool import Spool
from nanny_ops.errors import NannyError, Rejected
from nanny_ops.protocol.agents.recovery import PAGE, KnownOrders, LostOrders, RecoveredOrder
from nanny_ops.protocol.operation import Ack, AckAnswer, Outcome
from nanny_ops.protocol.text.clock import stamp

log = logging.getLogger(__name__)
PATH = "/api/operations"
#: Statuses of a control plane that has only version 1 of the API.
_NO_ROUTE = frozenset({404, 405})


class Recovery:
    """Compares the spool with the control plane whenever that may have gone back in time. It never starts an order."""

    def __init__(self, context: Context, spool: Spool, deliver: Callable[[Order, Finding], Awaitable[None]]) -> None:
        """Store the function that sends a result."""
        self._client, self._agent_id, self._spool, self._deliver = context.client, context.agent_id, spool, deliver
        self._due, self._offered = False, set[str]()
        self.task: asyncio.Task[None] | None = None

    def doubt(self, offered: str = "") -> None:
        """Compare at the next :meth:`start`; ``offered`` is an ended order that the control plane has sent again."""
        self._due = True
        self._offered |= {offered} - {""}

    def start(self) -> None:
        """Compare in the background if there is a doubt."""
        if self._due and self.task is None:
            self.task = asyncio.create_task(self._run(), name="recovery")

    async def close(self) -> None:
        """Stop comparing."""
        await cancel([self.task] if self.task else [])
        self.task = None

    async def _run(self) -> None:
        try:
            while self._due:
                self._due, offered = False, set(self._offered)
                # The oldest first, so that the newest result of a target is the one that counts.
                for order in sorted(await self._find(offered), key=lambda order: order.changed_at):
                    await self._send(order)
                self._offered -= offered
        except NannyError as error:
            self._due = True
            log.info("event=recovery_waits reason=%r", error.message)
        finally:
            self.task = None

    async def _find(self, offered: set[str]) -> list[Order]:
        """Return the lost orders. They are the newest ones, so the search ends at a page without any."""
        lost: dict[str, Order] = {}
        offset = 0
        while (page := self._spool.begun(self._agent_id, PAGE, offset)) and (ids := await self._ask(page)):
            lost |= {order.id: order for order in page if order.id in ids}
            offset += PAGE
        for order_id in sorted(offered.difference(lost)):
            if (order := self._spool.find(order_id)) is not None and await self._is_open(order):
                lost[order_id] = order
        return list(lost.values())

    async def _ask(self, page: list[Order]) -> set[str]:
        body = KnownOrders(orders={order.id: stamp(_changed_at(order)) for order in page})
        try:
            return set((await self._client.request("POST", f"{PATH}/lost", body=body)).read(LostOrders).ids)
        except Rejected as error:
            if error.details.get("status") not in _NO_ROUTE:
                raise
            return set()

    async def _is_open(self, order: Order) -> bool:
        """Return whether the offer still holds; it may have crossed the result."""
        try:
            return (await self._client.request("POST", f"{_path(order)}/ack", body=Ack())).read(AckAnswer).proceed
        except Rejected:
            return False

    async def _send(self, order: Order) -> None:
        try:
            if order.state is not State.DROPPED:
                await self._register(order)
            if order.state in ENDED:
                await self._deliver(order, _result(order))
        except Rejected as error:
            log.error("event=not_recovered operation=%s reason=%r", order.id, error.message)
        else:
            log.info("event=recovered operation=%s state=%s", order.id, order.state)

    async def _register(self, order: Order) -> None:
        finding, changed_at = order.finding, _changed_at(order)
        started_at = stamp(changed_at - timedelta(milliseconds=finding.duration if finding else 0))
        body = RecoveredOrder(
            record={**order.record, "kind": order.kind},
            claim=order.claim,
            started_at=(finding and finding.started_at) or started_at,
            finished_at=(finding.finished_at or stamp(changed_at)) if finding else "",
        )
        try:
            await self._client.request("POST", f"{_path(order)}/recover", body=body)
        except Rejected as error:
            if error.details.get("status") not in _NO_ROUTE:
                raise


def _result(order: Order) -> Finding:
    """Return the result of an ended order; its outputs were deleted when it was first delivered."""
    finding = order.finding
    if finding is None:
        return Finding(outcome=Outcome.CANCELLED, reason=f"The agent had dropped the task. {order.reason}".strip())
    if order.state is not State.DELIVERED:
        return finding
    cut = bool(finding.stdout_path)
    return replace(finding, stdout_path="", stderr_path="", stdout_truncated=cut, stderr_truncated=cut)


def _changed_at(order: Order) -> datetime:
    return datetime.fromtimestamp(order.changed_at, UTC)


def _path(order: Order) -> str:
    return f"{PATH}/{quote(order.id, safe='')}"
