"""Reboot this host or its guests; a reboot is complete only when the target's boot marker has changed."""

from typing import ClassVar

from nanny_ops.agent.job_operation import JobOperation, guest_of, vmid_of
from nanny_ops.agent.order import Finding, Order, convert_record
from nanny_ops.machine.interface.verbs import RebootJob
from nanny_ops.protocol.kernel_trial import longest_seconds
from nanny_ops.protocol.operation import Kind
from nanny_ops.protocol.reboot import MAX_TIMEOUT, MIN_TIMEOUT, REASON_CAP, RebootRecord, RebootResult


class Reboot(JobOperation[RebootRecord]):
    """Carries out reboots."""

    kind: ClassVar[Kind] = "reboot"
    record = RebootRecord
    result_path = "/api/reboots/{id}/result"

    async def prepare(self, order: Order) -> RebootJob:
        """Return the job of an order. Raises Refused."""
        record = convert_record(order, RebootRecord)
        return RebootJob(
            job_id=record.id,
            vmid=vmid_of(order),
            guest=guest_of(order),
            reason=record.reason,
            timeout_seconds=min(max(MIN_TIMEOUT, record.timeout_seconds), MAX_TIMEOUT),
            keep_quorum=record.keep_quorum,
            allow_quorum_loss=record.allow_quorum_loss,
            force=record.force,
            after_patch=record.after_patch,
            served_storages=record.served_storages,
            kernel_trial=record.kernel_trial,
            kernel_trial_refusal=self._policy.refuses_kernel_trials(),
        )

    def extra_seconds(self, record: RebootRecord) -> int:
        """Return the seconds that a trial adds to the time limit of one boot."""
        return longest_seconds(record.timeout_seconds) - record.timeout_seconds if record.kernel_trial else 0

    def result(self, order: Order, finding: Finding) -> RebootResult:
        """Return the body that reports a result."""
        return RebootResult(
            outcome=finding.outcome,
            reason=finding.reason[:REASON_CAP],
            before=finding.before,
            after=finding.after,
            end=finding.end,
            lock=finding.lock,
            applied_changes=finding.applied_changes,
            trial=finding.trial,
            lease=order.lease,
            claim=order.claim,
        )
