"""Where a target stands in its tries. All of it is stored, so a restart of the control plane only delays them."""

from dataclasses import replace

import msgspec

from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patching import verdict as patch_verdict
from nanny_ops.control.patching.failure import failure_history
from nanny_ops.control.patching.failure.failure_history import FailureHistory
from nanny_ops.control.patching.failure.search.state import Search
from nanny_ops.control.patching.spec import PatchSpec
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.rollouts.store.target_orders import TargetOrders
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
    if last is None or last.id == target.orders.check or last.request_as(PatchSpec).clone_only:
        return True
    if last.started_at is None and last.result is None:
        return True
    has_answer = last.outcome in {*GOOD, Outcome.REHEARSAL_FAILED}
    return not has_answer and step_end.changed_nothing(patch_verdict.end_of(run.tx, last))


def is_on_clone(run: Run, target: Target) -> bool:
    """Return whether a target's present or next order is a try on a clone."""
    return is_between_rounds(run, target) and bool(history(run, target).search.for_clone)


def history(run: Run, target: Target) -> FailureHistory:
    """Return the failure history of a target as it is stored now."""
    return failure_history.at(run.tx, target.place)


def failed_round(run: Run, target: Target) -> TargetOrders:
    """Return the orders of the last failure that is searched; of one in an earlier run, only its patch."""
    record = record_of(target)
    for orders in reversed(target.orders.rounds):
        if (done := record.try_of(orders.patch)) is None or done.result != "passed":
            return orders
    harmful = history(run, target).harmful_patches
    return TargetOrders(patch=harmful[-1] if harmful else "")


def save_search(run: Run, target: Target, search: Search) -> None:
    """Store the search of a target as its clones have left it."""
    failure_history.record_tries(run.tx, target.place, search)
    run.suspects = None  # it was read before this change
