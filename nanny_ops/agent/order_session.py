"""Requests to the control plane and state changes in the spool for one order."""

import asyncio
import contextlib
import logging
import secrets
from collections.abc import AsyncIterator, Callable
from dataclasses import replace
from typing import Literal
from urllib.parse import quote

from nanny_ops.agent.context import Context
from nanny_ops.agent.job_operation import guest_of, vmid_of
from nanny_ops.agent.order import OFFLINE_SINCE, Deferred, Order, Refused, State, Withdrawn
from nanny_ops.agent.spool import Spool
from nanny_ops.errors import NannyError, Rejected, SpoolError, Unreachable, ValidationFailed
from nanny_ops.machine.interface.verbs import LocateGuest
from nanny_ops.protocol.agents.offline_schedule import PATH, OfflineStart
from nanny_ops.protocol.operation import Ack, AckAnswer, Outcome, Renew, Status
from nanny_ops.protocol.repair_wait import RepairDecision, RepairWait
from nanny_ops.protocol.text.clock import parse_stamp
from nanny_ops.protocol.text.local_times import moment

log = logging.getLogger(__name__)
#: Statuses that drop the order if the response has an error code of the control plane; after a proxy's error, the order
#: waits.
_GONE = frozenset({403, 404, 409, 410, 422})
#: The status that means "wait", and the default wait in seconds.
_LOCKED, _WAIT = 423, 15.0
#: Seconds between status reports to a control plane that grants no leases.
_INTERVAL = 30.0
#: Attempts to get a lease that has not already expired when the response arrives.
_TRIES = 3


def make_claim() -> str:
    """Return a unique claim."""
    return secrets.token_hex(16)


class OrderSession:
    """Implementation of :class:`nanny_ops.agent.order.OrderSession`."""

    def __init__(
        self,
        order: Order,
        context: Context,
        spool: Spool,
        cancelled: asyncio.Event,
        make_claim: Callable[[], str] = make_claim,
    ) -> None:
        """Store the order, the client and the spool."""
        self.order, self.cancelled, self.watching = order, cancelled, asyncio.Event()
        self._spool, self._make_claim = spool, make_claim
        self._client, self._now, self._sleep = context.client, context.now, context.sleep
        self._machine, self._proxmox = context.machine, context.proxmox
        #: The other node on which the order's guest was found.
        self._guest_node = ""
        self._path = f"/api/operations/{quote(order.id, safe='')}"
        #: A remark for users while the order runs, for example that its script prints nothing.
        self._remark = ""
        self._repair_wait: RepairWait | None = None
        #: Lease duration in seconds; 0 until the control plane has sent it.
        self._seconds = 0
        #: An order from the signed schedule starts without permission from the control plane.
        self._offline = OFFLINE_SINCE in order.record and context.policy.offline_windows

    async def acknowledge(self) -> None:
        """Report that the order is stored. Raises Withdrawn, Refused."""
        self._check()
        if not self._offline:
            await self._request("delivered")
        self._spool.move(self.order.id, State.ACKED)

    async def look_for_guest(self) -> None:
        """Let the control plane pass the order on if its guest is on another node. Raises as :meth:`begin`.

        The order goes on here if Proxmox VE does not say, or if the control plane grants the start. Its job then
        reports what it finds.
        """
        if self._offline or self._proxmox is None or (vmid := vmid_of(self.order)) is None:
            return
        try:
            found = await self._machine.do(LocateGuest(access=self._proxmox, guest=guest_of(self.order), vmid=vmid))
        except NannyError as error:
            log.info("event=guest_not_located operation=%s reason=%r", self.order.id, error.message)
            return
        self._guest_node = found.other_node
        if self._guest_node:
            await self.begin()

    async def begin(self) -> None:
        """Request permission to start, retrying until an unexpired lease arrives.

        Raises Withdrawn, Deferred, Refused.
        """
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
            answer = await self._request("running")
            self._keep_lease(answer)
            self._amend("exclude", answer.exclude)
            self._amend("pins", answer.pins)
            self.order = replace(self.order, before_patch=answer.before_patch)
            expired = self._seconds and (self._now() - sent_at).total_seconds() >= self._seconds
            if not expired and not self.cancelled.is_set():
                return
        if self.cancelled.is_set():
            raise Withdrawn("Cancelled before it began.")
        raise Unreachable("The lease had expired each time the response arrived.")

    def adopt(self, claim: str) -> None:
        """Store the claim. Raises SpoolError."""
        self._spool.claim(self.order.id, claim)
        self.order = replace(self.order, claim=claim, lease=0)

    async def report_offline_start(self) -> None:
        """Register an order from the signed schedule, so that its result is accepted. Raises Unreachable, Rejected."""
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
        """Record that the job was started; a spool error is only logged."""
        try:
            self._spool.move(self.order.id, State.STARTED)
        except SpoolError as error:  # the job's own directory says the same
            log.error("event=not_written operation=%s reason=%r", self.order.id, error.message)

    @contextlib.asynccontextmanager
    async def held(self) -> AsyncIterator[None]:
        """Renew the lease in the background; a failed renewal does not interrupt the block."""
        renewing = asyncio.create_task(self._renew_on(), name=f"lease-{self.order.id}")
        try:
            yield
        finally:
            renewing.cancel()
            await asyncio.wait([renewing])
        if not renewing.cancelled():
            renewing.result()

    async def remark(self, text: str) -> None:
        """Send a remark at once; one that is lost is sent again with the next renewal."""
        if text != self._remark:
            self._remark = text
            log.info("event=remark operation=%s remark=%r", self.order.id, text[:300])
            await self._report()

    async def ask_decision(self, wait: RepairWait | None) -> RepairDecision | None:
        """Report that the job waits for a repair, or no longer does; return a person's decision on this wait."""
        self._repair_wait = wait
        answer = await self._report()
        decision = answer.repair_decision if answer else None
        return decision if wait and decision and decision.number == wait.number else None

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
        """Report once that the order is running; return None if the control plane is unreachable."""
        order = self.order
        renewal = Renew(lease=order.lease, remark=self._remark, repair_wait=self._repair_wait)
        request: tuple[str, object] = f"{self._path}/renew", renewal
        if not order.lease and OFFLINE_SINCE in order.record:
            request = self._offline_start()
        elif not order.lease:  # the answer was lost, or the control plane gives none
            request = f"{self._path}/ack", Ack(state="running", claim=order.claim)
        try:
            path, body = request
            answer = (await self._client.request("POST", path, body=body, tries=1)).read(AckAnswer)
            self._keep_lease(answer)
        except NannyError as error:
            log.info("event=not_renewed operation=%s reason=%r", order.id, error.message)
            return None
        return answer

    def _keep_lease(self, answer: AckAnswer) -> None:
        self._seconds = answer.lease_seconds
        if answer.lease and answer.lease != self.order.lease:
            self._spool.claim(self.order.id, self.order.claim, answer.lease)
            self.order = replace(self.order, lease=answer.lease)

    def _amend(self, name: str, values: list[str] | None) -> None:
        """Adopt the response's exclusions or pins: the holds may have changed since the order was placed."""
        if values is not None and values != self.order.record.get(name, []):
            record = {**self.order.record, name: values}
            self._spool.amend(self.order.id, record)
            self.order = replace(self.order, record=record)
            log.info("event=order_amended operation=%s %s=%s", self.order.id, name, ",".join(values))

    async def _request(self, state: Literal["delivered", "running"]) -> AckAnswer:
        begins = state == "running"
        body = Ack(state=state, claim=self.order.claim if begins else "", amends=begins, guest_node=self._guest_node)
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
            raise Withdrawn(f"The control plane reports the status {answer.status}.")
        return answer

    def _check(self) -> None:
        if self.cancelled.is_set():
            raise Withdrawn("Cancelled before it began.")
        expires_at = self.order.record.get("expires_at")
        try:
            if expires_at and self._now() >= parse_stamp(str(expires_at)):
                raise Withdrawn(f"Expired at {moment(parse_stamp(str(expires_at)))}, before it began.")
        except ValidationFailed as error:
            raise Refused(Outcome.REFUSED, error.message) from error
