"""Remove snapshots created by orders, with one result per snapshot."""

from typing import ClassVar

from nanny_ops.agent.job_operation import JobOperation, guest_of, vmid_of
from nanny_ops.agent.order import Finding, Order, Refused, convert_record
from nanny_ops.machine.interface.verbs import PruneJob
from nanny_ops.protocol.operation import Kind, Outcome
from nanny_ops.protocol.prune import MAX_TIMEOUT, MIN_TIMEOUT, REASON_CAP, PruneRecord, PruneResult


class Prune(JobOperation[PruneRecord]):
    """Carries out removals of snapshots of this node's guests."""

    kind: ClassVar[Kind] = "prune"
    record = PruneRecord
    result_path = "/api/prunes/{id}/result"

    async def prepare(self, order: Order) -> PruneJob:
        """Return the job of an order. Raises Refused."""
        record, vmid = convert_record(order, PruneRecord), vmid_of(order)
        if vmid is None:
            raise Refused(Outcome.REFUSED, "The task names no guest.")
        job = PruneJob(
            job_id=record.id,
            vmid=vmid,
            guest=guest_of(order),
            snapshots=record.snapshots,
            timeout_seconds=min(max(MIN_TIMEOUT, record.timeout_seconds), MAX_TIMEOUT),
        )
        return job if self._policy.images else job.without_images()

    def result(self, order: Order, finding: Finding) -> PruneResult:
        """Return the body that reports a result."""
        return PruneResult(
            outcome=finding.outcome,
            reason=finding.reason[:REASON_CAP],
            removals=finding.removals,
            lease=order.lease,
            claim=order.claim,
        )
