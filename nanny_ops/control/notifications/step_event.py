"""What the end of an order means where a rollout or a node maintenance has placed it, and may go on from it."""

from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import downgrade as patch_downgrade
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.rollouts.state import request_of
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.protocol.logic import health, incomplete, step_end
from nanny_ops.protocol.logic.step_end import Next, StepEnd
from nanny_ops.protocol.operation import GOOD, OPEN, Outcome
from nanny_ops.protocol.verdict import DOWN

#: The ends of the orders that a rollout or a node maintenance places.
KINDS = frozenset({"patch.ended", "reboot.ended", "rollback.ended", "drain.ended"})
#: Ends after which a rollout checks the guest or rolls it back, where it can; otherwise the target has failed.
_DOUBTFUL = frozenset({StepEnd.OUT_OF_SIGHT, StepEnd.INTERRUPTED, StepEnd.BROKEN_AND_MOVED})
_TRIED_AGAIN = frozenset({Next.FOLLOW, Next.RETRY, Next.REPEAT})


def parent_of(tx: Tx, order: StoredOrder) -> StoredOrder | None:
    """Return the rollout or node maintenance that has placed an order, if any."""
    return order_store.find(tx, order.parent_id) if order.parent_id else None


def is_taken_up(tx: Tx, order: StoredOrder) -> bool:
    """Return whether an order has ended so that its parent repeats or checks it, and then tells the result."""
    if patch_downgrade.is_step(order) or (patch_downgrade.is_undo(order) and leads_to_rollback(tx, order)):
        return True
    parent = parent_of(tx, order)
    if parent is not None and parent.kind == "maintenance":
        return _is_repeated(order)
    if parent is None or parent.kind != "rollout":
        return False
    if order.kind == "patch" and ((spec := order.request_as(PatchSpec)).client or spec.guesses_system):
        return True
    if _is_incomplete(tx, parent, order):
        return True
    target = _target(tx, order)
    if target is not None and _is_harmless_try(target, order):
        return True
    if target is not None and target.state == "failed" and target.order_id == order.id:
        return False
    return _is_followed_up(tx, order)


def _is_followed_up(tx: Tx, order: StoredOrder) -> bool:
    """Return whether a rollout goes on from the end of an order with a check or another attempt."""
    end = patch_verdict.end_of(tx, order)
    if end in _DOUBTFUL or is_repair_check(tx, order):
        return True
    if end is StepEnd.STORAGE_FULL:  # that threatens all guests on the storage, so the last attempt is news
        return has_next_attempt(tx, order)
    # A health check is also a dry run, which may fail for a mirror that is down although the services are healthy.
    is_check = order.kind == "patch" and order.request_as(PatchSpec).dry_run_probes
    if is_check and order.outcome not in GOOD and _is_healthy(tx, order):
        return True
    return step_end.follows(end) in {*_TRIED_AGAIN, Next.AWAIT_LOCK}


def is_repair_check(tx: Tx, order: StoredOrder) -> bool:
    """Return whether an order has only looked, before a patch, for the repair of a loss that is known already."""
    if order.kind != "patch" or not order.request_as(PatchSpec).dry_run_probes:
        return False
    target = _target(tx, order)
    return target is not None and target.orders.check == order.id and not order.request_as(PatchSpec).is_recheck


def has_next_attempt(tx: Tx, order: StoredOrder) -> bool:
    """Return whether an order has changed nothing and its rollout tries it again; not so once that is given up."""
    parent = parent_of(tx, order)
    if parent is None or parent.kind != "rollout":
        return False
    if step_end.follows(patch_verdict.end_of(tx, order)) not in _TRIED_AGAIN:
        return False
    target = _target(tx, order)
    return target is None or target.state == "pending"  # a target forgets an order when it gets the next attempt


def leads_to_rollback(tx: Tx, order: StoredOrder) -> bool:
    """Return whether an order has found its guest broken, and its rollout goes on with a remedy for that."""
    target = _target(tx, order)
    return target is not None and target.orders.leads_to_rollback(order.id)


def is_undecided(tx: Tx, order: StoredOrder) -> bool:
    """Return whether the answers above may change, since its rollout has yet to evaluate an order."""
    target = _target(tx, order)
    if target is not None and target.orders.recheck == order.id and target.waiting_since is not None:
        return patch_verdict.of(order).level in DOWN  # a repair may follow
    if target is None or target.state != "running" or target.order_id != order.id:
        return False
    parent = parent_of(tx, order)
    if parent is None or parent.status not in OPEN:
        return False
    end = patch_verdict.end_of(tx, order)
    if order.kind == "reboot" or order.request.get("dry_run_probes") or patch_downgrade.is_undo(order):
        return end in _DOUBTFUL or order.outcome not in GOOD
    return end in _DOUBTFUL or step_end.follows(end) in _TRIED_AGAIN


def _target(tx: Tx, order: StoredOrder) -> Target | None:
    return rollout_store.target_of_order(tx, order.parent_id, order.target, order.id) if order.parent_id else None


def _is_incomplete(tx: Tx, rollout: StoredOrder, order: StoredOrder) -> bool:
    """Return whether a patch has only failed to install some updates; the report names those that stay out."""
    if order.outcome in GOOD or not request_of(rollout).continues:
        return False
    patch = patch_verdict.facts_of(tx, order)
    is_update_check = order.kind == "patch" and not patch.applies and not order.request_as(PatchSpec).dry_run_probes
    if is_update_check and order.outcome in {Outcome.QUARANTINED, Outcome.PARTIAL}:
        return request_of(rollout).policy.mode == "apply"  # the patch after it names the same damage or repository
    # A repaired guest may yet succeed, so the end of its rollout would not tell of the version that is held.
    return patch.end is not StepEnd.INSTALLATION_REPAIRED and incomplete.is_incomplete(patch)


def _is_harmless_try(target: Target, order: StoredOrder) -> bool:
    """Return whether an order belongs to a try after the first failure, and has not left its guest broken."""
    rounds = target.orders.rounds
    if not rounds or order.id in rounds[0].ids():
        return False
    own = target.orders.round_of(order.id)
    if own in rounds or own.failed_check == order.id:
        return True
    if order.kind == "patch" and patch_verdict.of(order).level in DOWN:
        return False
    return order.outcome in {*GOOD, Outcome.ROLLED_BACK, Outcome.REHEARSAL_FAILED}


def _is_repeated(step: StoredOrder) -> bool:
    """Return whether a node maintenance orders a step again; once it has waited too long, its halt is an event."""
    never_started = step.outcome == Outcome.EXPIRED and step.started_at is None
    has_not_started_guests = step.spec.action == "start" and step.outcome not in GOOD
    return step.outcome == Outcome.BLOCKED or never_started or has_not_started_guests


def _is_healthy(tx: Tx, check: StoredOrder) -> bool:
    report = patch_store.read_report(tx, check.id)
    return health.compare(report.probes, (), report.service_changes, report.watch).state == "as_before"
