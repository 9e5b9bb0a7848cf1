"""Updates of pins without a patch."""

from dataclasses import replace
from typing import ClassVar

from nanny_ops.agent.job_operation import JobOperation, guest_of, vmid_of
from nanny_ops.agent.order import Finding, Order, Refused, convert_record
from nanny_ops.machine.interface.verbs import Job, UnpinJob
from nanny_ops.machine.trust import downgrade
from nanny_ops.protocol.operation import Kind, Outcome
from nanny_ops.protocol.order import REASON_CAP, OrderRecord, OrderResult
from nanny_ops.protocol.pins import MAX_PINS, as_output, is_exact, is_pattern


class Unpin(JobOperation[OrderRecord]):
    """Pins the admin's holds on this host or in a guest, and removes the pins that have ended."""

    kind: ClassVar[Kind] = "unpin"
    record = OrderRecord
    result_path = "/api/orders/{id}/result"

    async def prepare(self, order: Order) -> UnpinJob:
        """Return the job of an order. Raises Refused."""
        record = convert_record(order, OrderRecord)
        job = UnpinJob(
            job_id=order.id,
            vmid=vmid_of(order),
            guest=guest_of(order),
            keep=_pins(record.spec.get("keep")),
            holds=_holds(record.spec.get("holds")),
            timeout_seconds=record.timeout_seconds,
        )
        return downgrade.bounded_pins(job, self._policy)

    def amend(self, job: Job, order: Order) -> Job:
        """Return the job with the pins to keep that came when its start was granted. Raises Refused."""
        assert isinstance(job, UnpinJob)  # noqa: S101  as prepared
        return replace(job, keep=_pins(order.record.get("pins", job.keep)))

    def result(self, order: Order, finding: Finding) -> OrderResult:
        """Return the body that reports a result."""
        reason, output = finding.reason[:REASON_CAP], as_output(finding.pins, finding.pinned_holds)
        return OrderResult(outcome=finding.outcome, reason=reason, output=output, lease=order.lease, claim=order.claim)


def _pins(value: object) -> list[str]:
    if not isinstance(value, list) or not all(isinstance(pin, str) and is_exact(pin) for pin in value):
        raise Refused(Outcome.REFUSED, "The pins to keep must be a list of NAME=VERSION.")
    return value[:MAX_PINS]


def _holds(value: object) -> list[str] | None:
    if value is None:
        return None
    if not isinstance(value, list) or not all(isinstance(one, str) and is_pattern(one) for one in value):
        raise Refused(Outcome.REFUSED, "The holds must be a list of package names or patterns.")
    return value[:MAX_PINS]
