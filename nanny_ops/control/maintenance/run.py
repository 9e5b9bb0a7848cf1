"""A maintenance within one transaction: its progress, its events and its end."""

from datetime import datetime
from typing import Any

from nanny_ops.control.db.database import Tx
from nanny_ops.control.maintenance import guest_start, last_seen
from nanny_ops.control.maintenance import plan as maintenance_plan
from nanny_ops.control.maintenance import store as maintenance_store
from nanny_ops.control.maintenance import verdict as maintenance_verdict
from nanny_ops.control.orders import lifecycle, parent
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.lease_store import NOT_STARTED
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.protocol import verdict as verdicts
from nanny_ops.protocol.logic import trial_text
from nanny_ops.protocol.maintenance import MaintenanceNode, MaintenanceRequest, MaintenanceState, NodeState, NodeStep
from nanny_ops.protocol.operation import GOOD, OPEN, Outcome, Status
from nanny_ops.protocol.text.clock import EPOCH, parse_stamp
from nanny_ops.protocol.verdict import TargetVerdict

#: What a maintenance does in each step, for its reasons.
ACTIVITY: dict[NodeStep, str] = {
    "plan": "reading the cluster",
    "scan": "checking for updates",
    "check": "checking the gates",
    "evacuate": "moving the guests away",
    "confirm": "checking the drained node",
    "patch": "installing updates",
    "reboot": "rebooting",
    "settle": "waiting for services, HA and Ceph",
    "restore": "bringing the guests back",
    "verify": "checking the gates again",
}


class MaintenanceRun:
    """Changes are made in memory and stored by :meth:`save`."""

    def __init__(self, tx: Tx, order: StoredOrder, now: datetime) -> None:
        """Decode an order of the kind maintenance."""
        self.tx, self.order, self.now = tx, order, now
        self.request = order.request_as(MaintenanceRequest)
        self.schedule_id = order.request_as(maintenance_store.Origin).schedule_id
        self.progress = maintenance_store.progress_of(order)
        self.reason = order.reason
        self.dry = self.request.policy.mode != "apply"
        self.until = parse_stamp(self.request.until) if self.request.until else None

    @property
    def node(self) -> MaintenanceNode | None:
        """Return the current node; all are planned, and rid of left settings, before the first is drained."""
        left = [node for node in self.progress.nodes if node.state in ("pending", "running")]
        return min(left, key=lambda node: (node.step != "plan", node.step != "restore"), default=None)

    def child(self) -> StoredOrder | None:
        """Return the order of the current step, locked so that its agent cannot begin it meanwhile."""
        child_id = self.progress.child_id
        return order_store.get(self.tx, child_id, None, [self.order.team_id]) if child_id else None

    def withdraw_child(self, reason: str) -> None:
        """Cancel the current step, unless it is a removal, patch, reboot or restoration that has begun.

        A cancelled evacuation finishes its running migrations, and holds the node's lease until then.
        """
        child = self.child()
        if child is None or child.status not in OPEN:
            return
        if child.status in NOT_STARTED or child.spec.action in ("check", "evacuate"):
            lifecycle.cancel(self.tx, child, reason, self.now)
            self.progress.child_id = ""

    def evacuating_until(self, node: MaintenanceNode) -> datetime:
        """Return until when a cancelled evacuation may be finishing its migrations; a past time if there is none."""
        order = order_store.find(self.tx, node.orders["evacuate"]) if "evacuate" in node.orders else None
        return (order.held_until if order else None) or EPOCH

    def go(self, node: MaintenanceNode, step: NodeStep) -> None:
        """Make a step the next one of a node."""
        node.step, self.progress.child_id, self.progress.retry_at = step, "", EPOCH
        self.progress.removals = []

    def set_state(self, state: MaintenanceState, event: str, reason: str, failed_id: str = "") -> None:
        """Change the state; a cluster in which nothing is changed is released."""
        self.progress.state, self.progress.failed_id, self.reason = state, failed_id, reason
        self.progress.waiting_since, self.progress.retry_at, self.progress.start = None, EPOCH, ""
        if not any(node.drained for node in self.progress.nodes):
            self.progress.scope = ""
        left = last_seen.left(self.tx, self.progress.nodes) if state in ("halted", "paused") else []
        self.emit(event, self.node, reason=" ".join([reason, *left]))

    def halt(self, node: MaintenanceNode, reason: str, failed_id: str = "") -> None:
        """Stop until a user resumes or aborts; a dry run records the reason and continues with the next node."""
        if self.dry:
            self.finish_node(node, "failed", reason)
        else:
            self.set_state("halted", "halted", f"{node.name}, while {ACTIVITY[node.step]}: {reason}", failed_id)

    def finish_node(self, node: MaintenanceNode, state: NodeState, reason: str) -> None:
        """End the work on a node and release its cluster."""
        node.state, node.reason, node.drained = state, reason, False
        self.judge(node)
        progress = self.progress
        progress.scope, progress.child_id, progress.interrupted = "", "", []
        progress.removals, progress.failed_removals, progress.stopped_by = [], {}, ""
        progress.waiting_since, progress.retry_at, progress.start = None, EPOCH, ""
        self.emit("node_done", node, node_state=state, reason=reason)

    def end(self, outcome: Outcome, reason: str) -> None:
        """End the order and skip the remaining nodes; the reason names downtime, omitted trials and untested starts."""
        nodes = self.progress.nodes
        remarks = [*maintenance_plan.downtime(nodes), *trial_text.omitted(nodes), *guest_start.untested(nodes)]
        reason = " ".join([reason, *remarks])
        for node in nodes:
            if node.state in ("pending", "running"):
                node.state = "failed" if node.drained else "skipped"
                self.judge(node)
        if outcome is Outcome.CANCELLED:
            self.progress.state, status = "aborted", Status.CANCELLED
        elif outcome in GOOD:
            self.progress.state, status = "completed", Status.COMPLETED
        else:
            self.progress.state, status = "failed", Status.FAILED
        self.reason, self.progress.scope = reason, ""
        self.order = lifecycle.move(self.tx, self.order, status, self.now, outcome=outcome.value, reason=reason)
        counts = verdicts.count(maintenance_verdict.of(self.tx, self.order, node) for node in self.progress.nodes)
        told = " ".join([reason, *(one for one in last_seen.left(self.tx, self.progress.nodes) if one not in reason)])
        self.emit("ended", outcome=outcome.value, verdict_counts=counts, reason=told)

    def judge(self, node: MaintenanceNode) -> TargetVerdict:
        """Give a node its verdict, and return it."""
        node.verdict = maintenance_verdict.judge(self.tx, self.order, node, is_halted=self.progress.state == "halted")
        return node.verdict

    def emit(self, event: str, node: MaintenanceNode | None = None, **more: Any) -> None:
        """Log a fleet event; a plan that a user has asked for has none."""
        order, name = self.order, node.name if node else ""
        if self.dry and not self.schedule_id:
            return
        detail = {"state": self.progress.state, "node": name, "step": node.step if node else "", "reason": self.reason}
        detail |= {"schedule_id": self.schedule_id, **more}
        names = ", ".join(item.name for item in self.progress.nodes)[:255]
        parent.emit(self.tx, order.team_id, order.id, f"maintenance.{event}", detail, self.now, name=names, node=name)

    def save(self) -> StoredOrder:
        """Store the progress if it has changed, and return the order."""
        if self.node is not None and self.node.orders:
            self.judge(self.node)
        result = maintenance_store.to_result(self.progress)
        if (result, self.reason) != (self.order.result, self.order.reason):
            self.order = lifecycle.change(self.tx, self.order, result=result, reason=self.reason, updated_at=self.now)
        return self.order
