"""The step ``probe`` of a target: which checks its node can make, and whether it may be rolled back.

The step has up to three orders: the health check after the reboot or the bake time, the rollback of a guest that was
found broken, and the health check after that rollback.
"""

from dataclasses import replace
from datetime import datetime, timedelta

from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import carried_baseline
from nanny_ops.control.patching.options import UNIT
from nanny_ops.control.patching.spec import PatchSpec
from nanny_ops.control.patching.store import patch_store
from nanny_ops.control.rollouts import order as rollout_order
from nanny_ops.control.rollouts import window
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.protocol.logic import way_back
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.logic.way_back import Way
from nanny_ops.protocol.patch_report import PatchReport, restored
from nanny_ops.protocol.probe import MAX_PROBES, Probe
from nanny_ops.protocol.text.clock import EPOCH

#: Services need time to start: a probe that fails this soon after a reboot is repeated afterwards.
STARTUP = timedelta(minutes=2)
#: A rollback would discard too much if its patch is older than this, as from an earlier window.
SAME_NIGHT = timedelta(hours=12)
#: How long after its last order a guest that may be broken is still checked and rolled back. A person may have
#: repaired it by then.
URGENT_FOR = timedelta(hours=2)


def can_compare(run: Run, target: Target, machine: Candidate) -> bool:
    """Return whether the node that has the target now can compare it with its state before the patch."""
    patch = order_store.find(run.tx, baseline_patch(run, target))
    if machine.agent is None or patch is None:
        return False
    return carried_baseline.can_check(run.tx, patch, machine.agent)


def baseline_patch(run: Run, target: Target) -> str:
    """Return the patch with whose state before it a check compares. A node keeps only the state before its last one.

    That may be a try which has followed the target's patch, and was undone.
    """
    patches = [one.patch for one in target.orders.rounds]
    later = patches[patches.index(target.orders.patch) + 1 :] if target.orders.patch in patches else []
    own = target.search.try_of(target.orders.patch) if target.search else None
    if own is not None and not own.updates and not later:  # an earlier try has installed all, as before a repair
        later = [*patches, target.orders.patch]
    return next((key for key in reversed(later) if report_of(run, key).watch is not None), target.orders.patch)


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
    names = report_of(run, target.orders.patch).boot_services
    probes = [Probe(kind="unit", unit=name) for name in names if UNIT.fullmatch(name)]
    return probes[: MAX_PROBES - len(policy.probes)]


def was_unseen(run: Run, target: Target) -> bool:
    """Return whether the guest left its node's sight during its patch, so that the job could not finish with it."""
    unfinished = {StepEnd.OUT_OF_SIGHT, StepEnd.INTERRUPTED, StepEnd.BROKEN_AND_MOVED}
    return report_of(run, target.orders.patch).end in unfinished


def may_roll_back(run: Run, target: Target) -> bool:
    """Return whether the rollout rolls a guest back if it finds it broken.

    A guest that has passed its checks is never rolled back, as after the bake time: it has served since.
    """
    if target.search is not None and target.search.rollbacks:
        return False
    if run.ring.baked or Way.ROLLBACK not in way_back.after(run.request.policy, report_of(run, target.orders.patch)):
        return False
    broke_clients = report_of(run, target.orders.patch).end == StepEnd.BROKE_CLIENTS
    if not (target.orders.reboot or was_unseen(run, target) or broke_clients):
        return False
    return ended_at(run, target.orders.patch) > run.now - SAME_NIGHT


def is_rollback_due(target: Target) -> bool:
    """Return whether the next order of a target is its rollback."""
    return target.step == "probe" and bool(target.orders.failed_check) and not target.orders.rollback


def is_urgent(run: Run, target: Target) -> bool:
    """Return whether a guest may be broken right now, so that neither a halt nor the window's end stops its next order.

    That is the check after its reboot, its rollback, and the check after that.
    """
    orders = target.orders
    if target.step != "probe":
        return False
    if not orders.failed_check and not may_roll_back(run, target):
        return False
    evidence = orders.rollback or orders.failed_check or orders.reboot or orders.patch
    return ended_at(run, evidence) > run.now - URGENT_FOR


def snapshot_of(run: Run, target: Target) -> str:
    """Return the name of the snapshot from before a target's patch; empty if it has none."""
    return report_of(run, target.orders.patch).snapshot_name() or ""


def ended_at(run: Run, order_id: str) -> datetime:
    """Return when an order has ended; ``EPOCH`` if it has not, or there is no such order."""
    order = order_store.find(run.tx, order_id) if order_id else None
    return (order.finished_at or EPOCH) if order else EPOCH


def report_of(run: Run, order_id: str) -> PatchReport:
    """Return the report of a patch or a check; an empty one if it has none."""
    return restored(patch_store.report_of(run.tx, order_id) or {})
