"""The parent order of a named downgrade or a search: it places one child order at a time, and stores its progress."""

from dataclasses import replace
from datetime import datetime, timedelta

import msgspec

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades import data_result, facts, steps
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.downgrades.progress import DowngradeSpec, Progress, Step
from nanny_ops.control.orders import lifecycle, order_kind, order_service, parent
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.errors import Conflict, Forbidden, NoScriptForTarget, NotFound, ValidationFailed
from nanny_ops.protocol.operation import GOOD, OPEN, Outcome, Status
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.result_record import ResultRecord

#: How often a child that has not begun is looked at; only its end wakes the parent.
START_INTERVAL = timedelta(seconds=10)
#: The errors with which the control plane refuses a child order.
REFUSALS = (Conflict, Forbidden, NotFound, NoScriptForTarget, ValidationFailed)
AGENT_LEFT = "the agent was removed from the team"


class ParentOrder:
    """A parent order within one transaction."""

    def __init__(self, tx: Tx, order: StoredOrder, now: datetime) -> None:
        self.tx, self.order, self.now = tx, order, now
        self.spec, self.progress = order.request_as(DowngradeSpec), order.result_as(Progress)
        #: The child whose result has not been read yet.
        self.child = order_store.find(tx, self.progress.orders[-1]) if self.progress.step else None
        #: When the order must advance again, unless a child ends before.
        self.due_at: datetime | None = None

    def awaits_child(self) -> bool:
        """Return whether the child is still open, and show why it is held back."""
        if self.child is None or self.child.status not in OPEN:
            return False
        cause = order_kind.waiting_for(self.child)
        reason = order_kind.WAITS + cause if cause and self.child.asked_at is not None else self.progress.activity
        if reason != self.order.reason and not self.progress.is_cancelled:
            lifecycle.change(self.tx, self.order, reason=reason, updated_at=self.now)
        self.due_at = self.now + START_INTERVAL if cause else None
        return True

    def start(self) -> None:
        """Mark a new order as running."""
        if self.order.status == Status.PENDING:
            self.order = lifecycle.move(self.tx, self.order, Status.RUNNING, self.now, started_at=self.now)

    def read_machine(self) -> Machine | None:
        """Return the target, or None if its agent has left the team. Raises Conflict, ValidationFailed."""
        agent = agent_store.get(self.tx, self.spec.agent_id, [self.order.team_id])
        return None if agent is None else Machine.read(self.tx, agent, self.spec.vmid)

    def drafts(self, machine: Machine) -> steps.Drafts:
        """Return the maker of child orders."""
        return steps.Drafts(self.tx, machine, self.spec, self.order.created_by, self.now)

    def place(self, step: Step, draft: StoredOrder, activity: str) -> None:
        """Place the next child."""
        child = replace(draft, parent_id=self.order.id)
        placed = order_service.place_step(self.tx, child, f"{len(self.progress.orders)}/{step}", self.now)
        self.progress.orders.append(placed.id)
        self.progress.step, self.progress.activity = step, activity
        self.wait(self.now + START_INTERVAL, activity)

    def wait(self, until: datetime, reason: str) -> None:
        """Store the progress, and advance again at that time."""
        self.due_at = until
        lifecycle.change(
            self.tx, self.order, result=msgspec.to_builtins(self.progress), reason=reason, updated_at=self.now
        )

    def reports(self) -> list[PatchReport]:
        """Return the reports of all children."""
        return [patch_store.read_report(self.tx, key) for key in self.progress.orders]

    def finish(self, outcome: Outcome, record: ResultRecord) -> None:
        """End the order, and emit the event ``downgrade.ended``. Destroyed data makes any end a failure."""
        tx, order, progress, reports = self.tx, self.order, self.progress, self.reports()
        record = data_result.added_to(record, reports)
        if data_result.destroyed(reports) and outcome not in (Outcome.ROLLED_BACK, Outcome.ROLLBACK_FAILED):
            outcome = Outcome.UNHEALTHY
        status = Status.COMPLETED if outcome in GOOD else Status.FAILED
        if outcome is Outcome.CANCELLED:
            status = Status.CANCELLED
        progress.record, reason = record, facts.as_reason(record)
        result = msgspec.to_builtins(progress)
        lifecycle.move(tx, order, status, self.now, outcome=outcome.value, reason=reason, result=result)
        detail = {
            "outcome": outcome.value,
            "reason": reason,
            "symptom": progress.symptom,
            "waits_for": progress.waits_for,
            "packages": [one.source for one in progress.downgraded],
        }
        parent.emit(tx, order.team_id, order.id, "downgrade.ended", detail, self.now, name=order.spec.name)

    def outcome_of_refusal(self) -> Outcome:
        """Return the outcome after a refused child; ``refused`` promises that nothing was changed."""
        return Outcome.PARTIAL if self.progress.has_changed else Outcome.REFUSED


def outcome_of_failed(patch: StoredOrder) -> Outcome:
    """Return the outcome of the parent after a patch that did not do its work."""
    outcome = Outcome(patch.outcome or Outcome.UNKNOWN)
    if outcome is Outcome.EXPIRED and patch.started_at:
        return Outcome.UNKNOWN
    return Outcome.PARTIAL if outcome in GOOD else outcome
