"""Where a target stands in its tries. All of it is stored, so a restart of the control plane only delays them."""

from dataclasses import replace

import msgspec

from nanny_ops.control.failures import failure_history
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.rollouts.store.target_orders import NO_ORDERS, TargetOrders
from nanny_ops.protocol.logic import step_end
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.search import SearchRecord


def record_of(target: Target) -> SearchRecord:
    """Return the tries of a target; an empty record if it has had none."""
    return target.search or SearchRecord()


def with_record(target: Target, record: SearchRecord) -> Target:
    """Return the copy of a target whose verdict has this record."""
    return replace(target, verdict=(target.verdict or {}) | {"search": msgspec.to_builtins(record)})


def is_open(target: Target) -> bool:
    """Return whether a target is in the midst of its tries."""
    return target.state in {"pending", "running"} and target.search is not None and not target.search.stop


def is_between_rounds(run: Run, target: Target) -> bool:
    """Return whether a target is still as its last round has left it, so that its tries can end at once."""
    if not is_open(target) or target.step != "patch":
        return False
    last = order_store.find(run.tx, target.orders.patch)
    if last is None or last.id == target.orders.check:
        return True
    if last.started_at is None and last.result is None:
        return True
    has_answer = last.outcome in {*GOOD, Outcome.REHEARSAL_FAILED}
    return not has_answer and step_end.changed_nothing(patch_verdict.end_of(run.tx, last))


def history(run: Run, target: Target) -> FailureHistory:
    """Return the failure history of a target as it is stored now."""
    return failure_history.at(run.tx, target.place)


def failed_round(target: Target) -> TargetOrders:
    """Return the orders of the last round that has not passed; no orders if all have."""
    failed = {one.order_id for one in record_of(target).tries if one.result != "passed"}
    rounds = (*target.orders.rounds, target.orders)
    return next((orders for orders in reversed(rounds) if orders.patch in failed), NO_ORDERS)
