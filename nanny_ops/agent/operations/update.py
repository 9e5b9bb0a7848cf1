"""Updates of the agent: fetch a release, install it beside this version, switch, and report which version runs.

The old version starts the update, and the version that runs after the switch finishes it. They share the spool, and the
trial directory records the result.
"""

import asyncio
import logging
from pathlib import Path
from typing import ClassVar
from urllib.parse import quote

import nanny_ops
from nanny_ops.agent.context import Context
from nanny_ops.agent.download import Download
from nanny_ops.agent.order import Finding, Order, OrderSession, Refused, State, convert_record
from nanny_ops.agent.trust import RELEASE
from nanny_ops.errors import MachineError, VerbRefused
from nanny_ops.machine.interface.update_verbs import (
    EndUpdate,
    LookUpdate,
    StageUpdate,
    SwitchUpdate,
    TryUpdate,
    UpdatePhase,
    UpdateState,
)
from nanny_ops.machine.trust.policy import HOST, UPDATE
from nanny_ops.protocol.operation import Kind, Outcome, Status
from nanny_ops.protocol.update import REASON_CAP, UpdateRecord, UpdateResult

log = logging.getLogger(__name__)
#: The target of updates; distinct from those of patches, so a patch never waits for an update.
TARGET = "agent"
#: Seconds between two checks of a version on trial, and checks after which the agent stops waiting for it.
POLL, MAX_POLLS = 2.0, 450


class Update:
    """Carries out update orders."""

    kind: ClassVar[Kind] = "update"
    acknowledged: ClassVar[bool] = True

    def __init__(self, context: Context) -> None:
        """Store the context."""
        self._client, self._machine, self._policy = context.client, context.machine, context.policy
        self._trust, self._now, self._sleep = context.trust, context.now, context.sleep
        self._process = context.process

    def target(self, order: Order) -> str:
        """Return the one target of all updates."""
        del order
        return TARGET

    async def execute(self, order: Order, session: OrderSession) -> Finding:
        """Install and start the release, or determine the result of an earlier attempt.

        Raises Refused, Withdrawn, Deferred, MachineError.
        """
        record, state = convert_record(order, UpdateRecord), await self._machine.do(LookUpdate())
        if state.order_id == order.id:
            if not session.order.claim and state.claim:  # started here before the spool was lost
                session.adopt(state.claim)
            if order.state is not State.STARTED:
                session.started()
            async with session.held():
                return await self._await_result(record, state, session)
        if order.state is State.STARTED or record.status == Status.RUNNING:
            await _check_claim(order, session)
        ready = await self._check(record, state)
        if ready is not None:
            return ready
        await session.begin()
        async with session.held():
            state = await self._stage(record, state, session)
            await self._machine.do(SwitchUpdate(order_id=order.id, claim=session.order.claim, sha256=record.sha256))
            session.started()  # not earlier: without a trial directory it can restart
            return await self._await_result(record, state, session)

    async def _check(self, record: UpdateRecord, state: UpdateState) -> Finding | None:
        """Refuse an update that may not start; return a finding if there is nothing to do."""
        forbidden = self._policy.refuses_operation(UPDATE, HOST) or self._policy.refuses_time(
            self._now(), dry_run=False
        )
        if forbidden or state.owner:
            raise Refused(Outcome.REFUSED, forbidden or state.owner)
        if state.phase is UpdatePhase.TRIAL:
            raise MachineError("Another version is on trial.")
        if state.installed.get(record.sha256, "") == self._process.running:
            return Finding(outcome=Outcome.NOTHING_TO_DO, reason=f"Version {record.version} is already running.")
        if record.sha256 in state.failed and not record.force:
            message = f"Version {record.version} failed on this node before; use --force to try it again."
            raise Refused(Outcome.REFUSED, message)
        return None

    async def _stage(self, record: UpdateRecord, state: UpdateState, session: OrderSession) -> UpdateState:
        signatures = await self._trust.check(record.release_id, record.sha256, RELEASE)
        file = self._archive(record)
        if record.sha256 not in state.installed:
            for old in file.parent.glob("release-*.tar"):
                old.unlink() if old != file else None
            await Download(self._client, now=self._now, sleep=self._sleep).fetch(
                record.url, file, record.size, record.sha256
            )
        order = StageUpdate(
            order_id=record.id,
            claim=session.order.claim,
            release_id=record.release_id,
            version=record.version,
            sha256=record.sha256,
            path=str(file),
            signatures=signatures,
            threshold=len(signatures),
        )
        try:
            state = await self._machine.do(order)
        except VerbRefused as error:
            outcome = error.details.get("outcome")
            raise Refused(Outcome(outcome) if outcome in set(Outcome) else Outcome.REFUSED, error.message) from error
        finally:
            file.unlink(missing_ok=True)
        test = TryUpdate(version=state.installed[record.sha256], words=list(self._process.words))
        problem = (await self._machine.do(test)).problem
        if problem:
            await self._machine.do(EndUpdate(order_id=record.id, failed=record.sha256))
            raise Refused(Outcome.UPDATE_FAILED, f"The self-test of version {record.version} failed: {problem}")
        return state

    async def _await_result(self, record: UpdateRecord, state: UpdateState, session: OrderSession) -> Finding:
        """Return the result of a switch.

        If the old version is still running, it exits so that the new one can start.
        """
        for _ in range(MAX_POLLS):
            state = await self._machine.do(LookUpdate())
            if state.phase is UpdatePhase.CONFIRMED and state.order_id == record.id:
                return Finding(outcome=Outcome.OK, reason=f"Version {record.version} runs.")
            if state.phase is UpdatePhase.RETURNED and state.order_id == record.id:
                return Finding(outcome=Outcome.ROLLED_BACK, reason=state.reason or "The previous version was restored.")
            if state.order_id != record.id:
                raise Refused(Outcome.UNKNOWN, "The result of the new version is not recorded on this machine.")
            if state.current != state.target:
                await self._machine.do(
                    SwitchUpdate(order_id=record.id, claim=session.order.claim, sha256=record.sha256)
                )
            elif self._process.running != state.target:
                log.warning("event=restart operation=%s version=%s", record.id, record.version)
                self._process.restart()
                await asyncio.Event().wait()  # until this process is ended
            await self._sleep(POLL)
        raise MachineError("The new version is still on trial after the time limit.")

    async def deliver(self, order: Order, finding: Finding) -> None:
        """Report the result. Raises Rejected, Unreachable."""
        result = UpdateResult(
            outcome=finding.outcome,
            reason=finding.reason[:REASON_CAP],
            version=nanny_ops.__version__,
            lease=order.lease,
            claim=order.claim,
        )
        await self._client.request("POST", f"/api/updates/{quote(order.id, safe='')}/result", body=result)
        if finding.outcome is Outcome.ROLLED_BACK:
            await self._machine.do(EndUpdate(order_id=order.id, failed=str(order.record.get("sha256", ""))))

    async def clean_up(self, order_id: str) -> None:
        """Delete the trial's state. Raises MachineError."""
        await self._machine.do(EndUpdate(order_id=order_id))

    def _archive(self, record: UpdateRecord) -> Path:
        return self._process.folder / f"release-{record.sha256[:32]}.tar"


async def _check_claim(order: Order, session: OrderSession) -> None:
    """Check that an order marked as started was not started by another machine with this identity."""
    if order.state is State.STARTED:
        raise Refused(Outcome.UNKNOWN, "The switch was started, but its result is not recorded on this machine.")
    await session.begin()
