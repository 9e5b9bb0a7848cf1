"""The step ``probe`` of a target: which checks its node can make, and the results of its orders.

The step begins with the health check after the reboot or the bake time. For a guest that is found broken, the orders
of ``repair`` follow: the downgrade, the rollback, and the health check after that rollback.
"""

from dataclasses import replace
from datetime import datetime, timedelta

from nanny_ops.control.failures.interface import can_check_baseline
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.options import UNIT
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.rollouts import order as rollout_order
from nanny_ops.control.rollouts import window
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.rollouts.store.target_orders import TargetOrders
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.probe import MAX_PROBES, Probe
from nanny_ops.protocol.text.clock import EPOCH

#: Services need time to start: a probe that fails this soon after a reboot is repeated afterwards.
STARTUP = timedelta(minutes=2)
#: A patch that is older than this, as from an earlier window, is undone only by an admin.
SAME_NIGHT = timedelta(hours=12)
#: How long after its last order a guest that may be broken is still checked and repaired. A person may have
#: repaired it by then.
URGENT_FOR = timedelta(hours=2)


def can_compare(run: Run, target: Target, machine: Candidate) -> bool:
    """Return whether the node that has the target now can compare it with its state before the patch."""
    patch = order_store.find(run.tx, baseline_patch(run, target))
    if machine.agent is None or patch is None:
        return False
    return can_check_baseline(run.tx, patch, machine.agent)


def baseline_patch(run: Run, target: Target) -> str:
    """Return the patch with whose state before it a check compares. A node keeps only the state before its last one.

    That may be a try which has followed the target's patch, and was undone.
    """
    patches = [one.patch for one in target.orders.rounds]
    later = patches[patches.index(target.orders.patch) + 1 :] if target.orders.patch in patches else []
    own = target.search.try_of(target.orders.patch) if target.search else None
    if own is not None and not own.updates and not later:  # an earlier try has installed all, as before a repair
        later = [*patches, target.orders.patch]
    checked = (key for key in reversed(later) if patch_store.read_report(run.tx, key).watch is not None)
    return next(checked, target.orders.patch)


def draft_recheck(run: Run, target: Target, machine: Candidate) -> StoredOrder:
    """Return a further check of a target that has passed; within the window it may restart a lost function.

    Raises Conflict, NoScriptForTarget, NotFound and ValidationFailed.
    """
    child = rollout_order.draft(run.tx, run.request, machine, "probe", run.order.created_by, run.now)
    spec = replace(child.request_as(PatchSpec), verifies=baseline_patch(run, target), is_recheck=True)
    current, _ = window.current_and_next(run.tx, run.progress, run.now)
    if run.request.policy.undo_losses and current is not None:
        spec = replace(spec, remedy_until=int(current.end.timestamp()))
    return child.with_request(spec)


def unit_probes(run: Run, target: Target) -> list[Probe]:
    """Return a probe for each service that ran before the patch, and that a start should have brought back.

    They stand in for the comparison where a node cannot make it. Only a policy that restarts services gets them, so
    that a schedule from before that option does not begin to halt.
    """
    policy = run.request.policy
    if not policy.restart_services or not (target.orders.reboot or target.orders.rollback or was_unseen(run, target)):
        return []
    names = patch_store.read_report(run.tx, target.orders.patch).boot_services
    probes = [Probe(kind="unit", unit=name) for name in names if UNIT.fullmatch(name)]
    return probes[: MAX_PROBES - len(policy.probes)]


def was_unseen(run: Run, target: Target) -> bool:
    """Return whether the guest left its node's sight during its patch, so that the job could not finish with it."""
    unfinished = {StepEnd.OUT_OF_SIGHT, StepEnd.INTERRUPTED, StepEnd.BROKEN_AND_MOVED}
    return patch_store.read_report(run.tx, target.orders.patch).end in unfinished


def is_down(run: Run, orders: TargetOrders) -> bool:
    """Return whether a guest was found broken because it has not come up after its patch."""
    found = orders.failed_check
    if not found:
        return False
    return found == orders.reboot or patch_store.read_report(run.tx, found).end == StepEnd.DID_NOT_START


def is_late(run: Run, target: Target) -> bool:
    """Return whether a target had passed all its steps before a check found it broken, so that no patch follows."""
    check = order_store.find(run.tx, target.orders.failed_check or target.orders.undone_check)
    return run.ring.baked or (check is not None and check.kind == "patch" and check.request_as(PatchSpec).is_recheck)


def snapshot_of(run: Run, target: Target) -> str:
    """Return the name of the snapshot from before a target's patch; empty if it has none."""
    return patch_store.read_report(run.tx, target.orders.patch).snapshot_name() or ""


def ended_at(run: Run, order_id: str) -> datetime:
    """Return when an order has ended; ``EPOCH`` if it has not, or there is no such order."""
    order = order_store.find(run.tx, order_id) if order_id else None
    return (order.finished_at or EPOCH) if order else EPOCH
