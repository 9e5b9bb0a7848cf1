"""Orders that run one script on a host or in a guest and report what it printed."""

from pathlib import Path

from nanny_ops.agent.context import Context
from nanny_ops.agent.job_operation import JobOperation, guest_of, vmid_of
from nanny_ops.agent.order import Finding, Order, convert_record
from nanny_ops.agent.output import OutputFeed, decode
from nanny_ops.agent.script import Scripts, allowed
from nanny_ops.machine.interface.verbs import ScriptJob
from nanny_ops.protocol.order import OUTPUT_CAP, REASON_CAP, OrderRecord, OrderResult

#: Bytes of each output that are kept.
MAX_OUTPUT = 16 * 1024 * 1024


class ScriptOperation(JobOperation[OrderRecord]):
    """Base class of such orders; the script needs the same trust as a patch script that applies updates."""

    record = OrderRecord
    result_path = "/api/orders/{id}/result"

    def __init__(self, context: Context) -> None:
        """Store the context."""
        super().__init__(context)
        self._scripts = Scripts(context.client, context.trust, context.policy)

    async def prepare(self, order: Order) -> ScriptJob:
        """Return the job of an order. Raises Refused, Unreachable."""
        record, target = convert_record(order, OrderRecord), self.target(order)
        script = await self._scripts.fetch(record.script_id, record.script_url, mode="apply", target=target)
        job = ScriptJob(
            job_id=order.id,
            vmid=vmid_of(order),
            guest=guest_of(order),
            script=script.content,
            sha256=script.sha256,
            argv=record.args,
            timeout_seconds=record.timeout_seconds,
            dry_run=False,
            output_cap=MAX_OUTPUT,
            output="text",
            script_id=record.script_id,
            signatures=script.signatures,
            threshold=len(script.signatures),
        )
        return allowed(job, self._policy)

    async def deliver(self, order: Order, finding: Finding) -> None:
        """Send what is left of the output, then the result. Raises Rejected, Unreachable."""
        await OutputFeed(self._client, order.id).finish(finding.stdout_path, finding.stderr_path)
        await super().deliver(order, finding)

    def result(self, order: Order, finding: Finding) -> OrderResult:
        """Return the body that reports a result, with the beginning of the output."""
        output = b""
        if finding.stdout_path:
            with Path(finding.stdout_path).open("rb") as file:
                output = file.read(OUTPUT_CAP)
        return OrderResult(
            outcome=finding.outcome,
            reason=finding.reason[:REASON_CAP],
            output=decode(output)[0],
            lease=order.lease,
            claim=order.claim,
        )
