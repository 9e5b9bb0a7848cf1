"""Rollbacks of a guest to a snapshot of nanny-ops."""

from typing import ClassVar

from nanny_ops.agent.job_operation import JobOperation, guest_of, vmid_of
from nanny_ops.agent.order import Finding, Order, Refused, convert_record
from nanny_ops.machine.interface.verbs import RollbackJob
from nanny_ops.machine.trust import downgrade
from nanny_ops.protocol import kept_state
from nanny_ops.protocol.operation import Kind, Outcome
from nanny_ops.protocol.order import REASON_CAP, OrderRecord, OrderResult
from nanny_ops.protocol.pins import as_output


class Rollback(JobOperation[OrderRecord]):
    """Rolls a guest of this node back."""

    kind: ClassVar[Kind] = "rollback"
    record = OrderRecord
    result_path = "/api/orders/{id}/result"

    async def prepare(self, order: Order) -> RollbackJob:
        """Return the job of an order. Raises Refused."""
        record, vmid = convert_record(order, OrderRecord), vmid_of(order)
        if vmid is None:
            raise Refused(Outcome.REFUSED, "The task names no guest.")
        job = RollbackJob(
            job_id=order.id,
            vmid=vmid,
            guest=guest_of(order),
            snapshot=str(record.spec.get("snapshot", "")),
            operation_id=str(record.spec.get("made_before", "")),
            timeout_seconds=record.timeout_seconds,
            start=record.spec.get("start") is True,
            guards_state=record.spec.get("guards_state") is True,
            backup_storage=str(record.spec.get("backup_storage", "")),
            is_unattended=record.spec.get("is_urgent") is True,
        )
        return downgrade.bounded_pins(job, self._policy)

    def extra_seconds(self, record: OrderRecord) -> int:
        """Return the time for keeping the guest's state."""
        del record
        return kept_state.SECONDS

    def result(self, order: Order, finding: Finding) -> OrderResult:
        """Return the body that reports a result."""
        reason, output = finding.reason[:REASON_CAP], as_output(finding.pins)
        return OrderResult(
            outcome=finding.outcome,
            reason=reason,
            output=output,
            kept_states=finding.kept_states,
            way_out=finding.way_out,
            lease=order.lease,
            claim=order.claim,
        )
