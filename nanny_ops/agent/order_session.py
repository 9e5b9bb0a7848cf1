"""One order's way to ask the control plane, and to write down how far it is."""

import asyncio
import contextlib
import logging
import secrets
from collections.abc import AsyncIterator, Callable
from dataclasses import replace
from typing import Literal
from urllib.parse import quote

from nanny_ops.agent.context import Context
from nanny_ops.agent.order import OFFLINE_SINCE, Deferred, Order, Refused, State, Withdrawn
from nanny_ops.agent.spool import Spool
from nanny_ops.errors import NannyError, Rejected, SpoolError, Unreachable, ValidationFailed
from nanny_ops.protocol.clock import parse_stamp
from nanny_ops.protocol.offline_schedule import PATH, OfflineStart
from nanny_ops.protocol.operation import Ack, AckAnswer, Outcome, Renew, Status

log = logging.getLogger(__name__)
#: Answers after which the order is dropped, if they carry an error code of the control plane;
#: whatever a proxy in between says, the order waits.
_GONE = frozenset({403, 404, 409, 410, 422})
#: The answer that says to wait, and for how many seconds unless it says so.
_LOCKED, _WAIT = 423, 15.0
#: Seconds between two words to a control plane that gives no leases.
_INTERVAL = 30.0
#: How often a lease is asked for that has lapsed by the time its answer is here.
_TRIES = 3


def make_claim() -> str:
    """Return a claim that nobody else makes."""
    return secrets.token_hex(16)


class OrderSession:
    """What :class:`nanny_ops.agent.order.OrderSession` promises."""

    def __init__(
        self,
        order: Order,
        context: Context,
        spool: Spool,
        cancelled: asyncio.Event,
        make_claim: Callable[[], str] = make_claim,
    ) -> None:
        """Take the order, and where to ask and write."""
        self.order, self.cancelled = order, cancelled
        self._spool, self._make_claim = spool, make_claim
        self._client, self._now, self._sleep = context.client, context.now, context.sleep
        self._path = f"/api/operations/{quote(order.id, safe='')}"
        #: What people should know while the order is carried out, such as that its script is silent.
        self._remark = ""
        #: Seconds that the lease lasts; 0 until the control plane has said so.
        self._seconds = 0
        #: An order of the signed schedule begins without asking.
        self._offline = OFFLINE_SINCE in order.record and context.policy.offline_windows

    async def acknowledge(self) -> None:
        """Report that the order is stored. Raises Withdrawn, Refused."""
        self._check()
        if not self._offline:
            await self._ask("delivered")
        self._spool.move(self.order.id, State.ACKED)

    async def begin(self) -> None:
        """Ask to begin, as often as it takes until a lease is here that lasts. Raises Withdrawn, Deferred, Refused."""
        if self._offline or not self.order.claim:  # with a claim an earlier request may have been granted
            self._check()
        if not self.order.claim:
            self.adopt(self._make_claim())
        if self.order.state is not State.STARTED:
            self._spool.move(self.order.id, State.BEGINNING)
        if self._offline:
            return
        for _ in range(_TRIES):
            sent_at = self._now()
            answer = await self._ask("running")
            self._keep(answer)
            self._amend(answer.exclude)
            late = self._seconds and (self._now() - sent_at).total_seconds() >= self._seconds
            if not late and not self.cancelled.is_set():
                return
        if self.cancelled.is_set():
            raise Withdrawn("Cancelled before it began.")
        raise Unreachable("The lease has lapsed each time its answer came.")

    def adopt(self, claim: str) -> None:
        """Write the claim down. Raises SpoolError."""
        self._spool.claim(self.order.id, claim)
        self.order = replace(self.order, claim=claim, lease=0)

    async def report_offline_start(self) -> None:
        """Make an order of the signed schedule known, so that its result is taken. Raises Unreachable, Rejected."""
        if OFFLINE_SINCE not in self.order.record:
            return
        if not self.order.claim:  # it was refused before it began
            self.adopt(self._make_claim())
        path, body = self._offline_start()
        await self._client.request("POST", path, body=body)

    def _offline_start(self) -> tuple[str, OfflineStart]:
        start = OfflineStart(claim=self.order.claim, started_at=self.order.record[OFFLINE_SINCE])
        return f"{PATH}/{quote(self.order.id, safe='')}/start", start

    def started(self) -> None:
        """Store that the job was begun; a spool that cannot be written is only logged."""
        try:
            self._spool.move(self.order.id, State.STARTED)
        except SpoolError as error:  # the job's own directory says the same
            log.error("event=not_written operation=%s reason=%r", self.order.id, error.message)

    @contextlib.asynccontextmanager
    async def held(self) -> AsyncIterator[None]:
        """Renew the lease beside the block; no failure of that ends the block."""
        renewing = asyncio.create_task(self._renew_on(), name=f"lease-{self.order.id}")
        try:
            yield
        finally:
            renewing.cancel()
            await asyncio.wait([renewing])
        if not renewing.cancelled():
            renewing.result()

    async def remark(self, sentence: str) -> None:
        """Send a remark at once; one that is lost is sent again with the next renewal."""
        if sentence != self._remark:
            self._remark = sentence
            log.info("event=remark operation=%s remark=%r", self.order.id, sentence[:300])
            await self._report()

    async def _renew_on(self) -> None:
        if self._seconds:
            await self._sleep(self._seconds / 3)
        while True:
            answer = await self._report()
            if answer is not None and not answer.proceed:
                if answer.status is Status.CANCELLED:
                    self.cancelled.set()
                return
            await self._sleep(self._seconds / 3 if self._seconds else _INTERVAL)

    async def _report(self) -> AckAnswer | None:
        """Report once that the order is worked on; None when the control plane cannot be reached."""
        order = self.order
        request: tuple[str, object] = f"{self._path}/renew", Renew(lease=order.lease, remark=self._remark)
        if not order.lease and OFFLINE_SINCE in order.record:
            request = self._offline_start()
        elif not order.lease:  # the answer was lost, or the control plane gives none
            request = f"{self._path}/ack", Ack(state="running", claim=order.claim)
        try:
            path, body = request
            answer = (await self._client.request("POST", path, body=body, tries=1)).read(AckAnswer)
            self._keep(answer)
        except NannyError as error:
            log.info("event=not_renewed operation=%s reason=%r", order.id, error.message)
            return None
        return answer

    def _keep(self, answer: AckAnswer) -> None:
        self._seconds = answer.lease_seconds
        if answer.lease and answer.lease != self.order.lease:
            self._spool.claim(self.order.id, self.order.claim, answer.lease)
            self.order = replace(self.order, lease=answer.lease)

    def _amend(self, exclude: list[str] | None) -> None:
        """Leave from now on what the answer names: exceptions may have come or gone since the order was placed."""
        if exclude is not None and exclude != self.order.record.get("exclude", []):
            record = {**self.order.record, "exclude": exclude}
            self._spool.amend(self.order.id, record)
            self.order = replace(self.order, record=record)
            log.info("event=order_amended operation=%s exclude=%s", self.order.id, ",".join(exclude))

    async def _ask(self, state: Literal["delivered", "running"]) -> AckAnswer:
        begins = state == "running"
        body = Ack(state=state, claim=self.order.claim if begins else "", amends=begins)
        try:
            answer = (await self._client.request("POST", f"{self._path}/ack", body=body)).read(AckAnswer)
        except Rejected as error:
            details = error.details
            if details.get("status") == _LOCKED and details.get("error"):
                raise Deferred(error.message, details.get("retry_after") or _WAIT) from error
            if details.get("status") not in _GONE or not details.get("error"):
                raise
            raise Withdrawn(error.message) from error
        if not answer.proceed:
            raise Withdrawn(f"The control plane says {answer.status}.")
        return answer

    def _check(self) -> None:
        if self.cancelled.is_set():
            raise Withdrawn("Cancelled before it began.")
        expires_at = self.order.record.get("expires_at")
        try:
            if expires_at and self._now() >= parse_stamp(str(expires_at)):
                raise Withdrawn(f"Expired at {expires_at}, before it began.")
        except ValidationFailed as error:
            raise Refused(Outcome.REFUSED, error.message) from error
