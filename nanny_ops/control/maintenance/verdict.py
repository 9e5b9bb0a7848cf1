"""The verdict of a node in a maintenance, from its orders and its progress."""

from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.protocol.logic.judge import Facts
from nanny_ops.protocol.maintenance import MaintenanceNode, MaintenanceRequest
from nanny_ops.protocol.operation import Outcome, Status
from nanny_ops.protocol.verdict import TargetVerdict


def of(tx: Tx, maintenance: StoredOrder, node: MaintenanceNode) -> TargetVerdict:
    """Return the stored verdict of a node, or judge one that has none, such as a node whose turn has not come."""
    return node.verdict or judge(tx, maintenance, node)


def judge(tx: Tx, maintenance: StoredOrder, node: MaintenanceNode, *, is_halted: bool = False) -> TargetVerdict:
    """Judge a node as the target of a rollout; where nothing was to install, its scan stands for its patch."""
    request = maintenance.request_as(MaintenanceRequest)
    orders = {"patch": node.orders["scan"]} | node.orders if "scan" in node.orders else node.orders
    step = "reboot" if node.patched else "patch"
    last = order_store.find(tx, orders[step]) if step in orders else None
    state, outcome = state_of(node, is_halted=is_halted), ""
    if last is not None and last.status in {Status.FAILED, Status.EXPIRED} and last.outcome != Outcome.BLOCKED:
        state, outcome = "failed", last.outcome or ""
    elif state == "failed" and node.drained:
        state = state_after_force(node)
    elif state == "failed" and node.patched:  # a node that has its guests back fails only for its kernel
        step, outcome = "probe", Outcome.PARTIAL
    elif state == "failed":  # its plan is blocked, or its scan shows that another reboot would not help
        is_futile = "scan" in orders and request.policy.mode == "apply" and not node.boot_problem
        state, outcome = "missed", Outcome.PARTIAL if is_futile else Outcome.BLOCKED
    facts = Facts(reboot_rule=request.reboot, state=state, step=step, outcome=outcome, reason=node.reason)
    return patch_verdict.judge_target(tx, maintenance.team_id, orders, facts)


def state_of(node: MaintenanceNode, *, is_halted: bool) -> str:
    """Return the state of a node, as of a rollout's target."""
    if node.unconfirmed_trial:
        return "failed"
    if node.state == "running" and is_halted:
        return "pending"
    return "succeeded" if node.state == "done" else node.state


def state_after_force(node: MaintenanceNode) -> str:
    """Return the state, as of a rollout's target, of a node without a failed order that an abort has left drained."""
    is_complete = node.rebooted or (node.patched and node.reboot_required is False)
    return "succeeded" if is_complete else "skipped"
