"""Investigations: send a turn, run the step that comes back, and repeat until the diagnosis arrives.

The control plane keeps the transcript and answers turn 0 with the open step, so the agent stores nothing to resume.
"""

import asyncio
from datetime import timedelta
from typing import Any, ClassVar, get_args, get_type_hints
from urllib.parse import quote

import msgspec

from nanny_ops.agent.context import Context
from nanny_ops.agent.first_done import first_of
from nanny_ops.agent.job_operation import outcome_of
from nanny_ops.agent.order import Finding, Order, OrderSession, Refused, State, Withdrawn, convert_record
from nanny_ops.errors import MachineError, Rejected, Unreachable
from nanny_ops.machine.interface.verbs import DescribeHost, RunStep
from nanny_ops.machine.trust.policy import HOST, report
from nanny_ops.protocol.diagnosis import DiagnosticStep
from nanny_ops.protocol.investigation import (
    MAX_TIMEOUT,
    ChatCompletion,
    ChatMessage,
    InvestigationRecord,
    InvestigationReport,
    InvestigationTurn,
)
from nanny_ops.protocol.operation import Kind, Outcome
from nanny_ops.protocol.text.plural import counted
from nanny_ops.protocol.text.redaction import masked_json

#: Limits that hold even if the control plane never ends an investigation: turns, and seconds beyond its time limit.
MAX_TURNS, GRACE = 64, 120
#: Steps that run at once, so that a storm of alerts leaves room for jobs.
CONCURRENT_STEPS = 2
#: Seconds before a turn is sent again.
RETRY = 2.0
#: Statuses with which the control plane says that the investigation has ended.
_ENDED = frozenset({404, 409, 410})


class Investigate:
    """Carries out investigations of this host and its guests."""

    kind: ClassVar[Kind] = "investigation"
    #: It is claimed when it starts, and does not count against the limit of jobs.
    acknowledged: ClassVar[bool] = False

    def __init__(self, context: Context) -> None:
        """Keep the context."""
        self._context, self._slots = context, asyncio.Semaphore(CONCURRENT_STEPS)

    def target(self, order: Order) -> str:
        """Return a queue apart from the target's other orders, so that a patch that hangs can be investigated."""
        return f"investigation:{convert_record(order, InvestigationRecord).scope.vmid or HOST}"

    async def execute(self, order: Order, session: OrderSession) -> Finding:
        """Take turns until the diagnosis. Raises Refused, Withdrawn, Deferred, Unreachable."""
        record = convert_record(order, InvestigationRecord)
        await session.look_for_guest()
        if forbidden := self._context.policy.refuses_operation(self.kind, str(record.scope.vmid or HOST)):
            raise Refused(Outcome.REFUSED, forbidden)
        await session.begin()
        if order.state is not State.STARTED:
            session.started()
        try:
            async with session.held():
                await first_of(self._take_turns(record), session.cancelled.wait())
        except MachineError as error:
            raise Refused(outcome_of(error), error.message) from error
        except Rejected as error:
            if error.details.get("status") in _ENDED and error.details.get("error"):
                raise Withdrawn(error.message) from error
            raise Refused(Outcome.AGENT_ERROR, error.message) from error
        if session.cancelled.is_set():
            raise Withdrawn("Cancelled.")
        return Finding(outcome=Outcome.OK)

    async def deliver(self, order: Order, finding: Finding) -> None:
        """Report a failure; a diagnosis has ended the order already. Raises Rejected, Unreachable."""
        if finding.success:
            return
        known = get_args(get_type_hints(InvestigationReport)["outcome"])
        outcome: Any = finding.outcome if finding.outcome in known else Outcome.AGENT_ERROR
        body = InvestigationReport(outcome=outcome, reason=finding.reason[:2000], lease=order.lease, claim=order.claim)
        await self._context.client.request("POST", f"/api/investigations/{quote(order.id, safe='')}/report", body=body)

    async def clean_up(self, order_id: str) -> None:
        """Do nothing: an investigation writes no files."""
        del order_id

    async def _take_turns(self, record: InvestigationRecord) -> None:
        context, allowed = self._context, report(self._context.policy, "")
        deadline = context.now() + timedelta(seconds=min(record.timeout_seconds, MAX_TIMEOUT) + GRACE)
        number, content, turns = 0, await self._describe(record), 0
        while turns < MAX_TURNS and context.now() < deadline:
            turn = InvestigationTurn(investigation_id=record.id, messages=[ChatMessage(content=content)], turn=number)
            try:
                answer = await context.client.request("POST", "/api/investigations", body=turn, tries=3)
            except Unreachable:  # also while a model is still writing; the same turn joins that call
                await context.sleep(RETRY)
                continue
            completion = answer.read(ChatCompletion)
            if (step := _step_of(completion)) is None:
                return
            request = RunStep(
                scope=record.scope,
                step=step,
                targets=allowed.targets,
                commands=allowed.commands,
                folders=tuple(allowed.folders),
            )
            async with self._slots:
                results = await context.machine.do(request)
            content = msgspec.json.encode(masked_json(msgspec.to_builtins(results))).decode()
            number, turns = completion.turn, turns + 1
        raise Refused(
            Outcome.TIMED_OUT,
            f"The control plane sent no diagnosis in time; {counted(turns, 'step was', 'steps were')} run.",
        )

    async def _describe(self, record: InvestigationRecord) -> str:
        issue = f"Target: {record.target}\nIssue: {record.user_prompt}"
        try:
            host = await self._context.machine.do(DescribeHost())
        except MachineError:  # another reading is in progress; the control plane has the facts of the last one
            return issue
        system = f"{host.platform} {host.platform_version}{' with Proxmox VE' if host.proxmox else ''}"
        return f"Host: {host.hostname}\nOS: {system}\nKernel: {host.kernel_version} {host.kernel_arch}\n{issue}"


def _step_of(completion: ChatCompletion) -> DiagnosticStep | None:
    """Return the step of a completion, or None if it has the diagnosis. Raises Refused."""
    try:
        content = msgspec.json.decode(completion.choices[0].message.content, type=dict[str, Any])
        return None if content.get("response_type") == "resolution" else msgspec.convert(content, DiagnosticStep)
    except (IndexError, msgspec.MsgspecError) as error:
        raise Refused(Outcome.AGENT_ERROR, f"The control plane sent neither a step nor a diagnosis: {error}") from error
