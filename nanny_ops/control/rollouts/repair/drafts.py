"""The order for the next remedy: the task that downgrades a patch's updates, or the rollback."""

from dataclasses import replace

from nanny_ops.control.agents import capability, policies
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec, SnapshotLimits
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.rollouts import order as rollout_order
from nanny_ops.control.rollouts import verification
from nanny_ops.control.rollouts.repair import choice
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.errors import Conflict, NoScriptForTarget, NotFound, ValidationFailed
from nanny_ops.protocol.dependency import CLIENT
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.patch_order import ANY_AGE, ANY_COUNT
from nanny_ops.protocol.remedies import Remedy, Undo


def next_remedy(run: Run, target: Target, machine: Candidate) -> StoredOrder:
    """Return the order, not yet stored. Raises Conflict, NoScriptForTarget, NotFound and ValidationFailed."""
    chosen = choice.of(run, target)
    if chosen in choice.DOWNGRADES:
        try:
            return _undo(run, target, machine)
        except (Conflict, NoScriptForTarget, NotFound, ValidationFailed):
            chosen = choice.of(run, target, can_downgrade=False)
            if chosen is not Remedy.ROLL_BACK:
                raise
    if chosen is not Remedy.ROLL_BACK:
        raise Conflict("The snapshot of the patch is gone or too old.")
    orders = target.orders
    return rollout_order.draft_rollback(
        run.tx,
        machine,
        verification.snapshot_of(run, target),
        run.order.created_by,
        run.now,
        patch_id=orders.patch,
        start=verification.is_down(run, orders),
    )


def _undo(run: Run, target: Target, machine: Candidate) -> StoredOrder:
    request = replace(run.request, policy=_terms(run.request.policy))
    child = rollout_order.draft(run.tx, request, machine, "probe", run.order.created_by, run.now)
    if machine.agent is not None:
        capability.require_current(machine.agent, "downgrade packages")
        policies.require_downgrades(run.tx, machine.agent, child.vmid, run.now)
    if not verification.can_compare(run, target, machine):
        raise Conflict(f"The agent on {machine.node} cannot compare the guest with its state before the patch.")
    spec = replace(
        child.request_as(PatchSpec),
        mode="apply",
        protect=request.policy.protect,
        dry_run_probes=False,
        undo=_what_to_undo(run, target),
        was_rolled_back=choice.was_rolled_back(target),
        snapshot_limits=SnapshotLimits(ANY_COUNT, ANY_AGE),  # the last resort needs the snapshot of the patch
    )
    return child.with_request(spec)


def _terms(policy: PatchTerms) -> PatchTerms:
    """Return the terms without any update or hook; a hook that expects a working service would prevent the repair."""
    return PatchTerms(
        mode="apply",
        script_id=policy.script_id,
        timeout_seconds=policy.timeout_seconds,
        lock_timeout_seconds=policy.lock_timeout_seconds,
        protect=policy.protect,
        backup_storage=policy.backup_storage,
        rollback=policy.rollback,
        undo_losses=policy.undo_losses,
        probes=policy.probes,
        restart_services=policy.restart_services,
        restart_except=policy.restart_except,
    )


def _what_to_undo(run: Run, target: Target) -> Undo:
    orders = target.orders
    evidence = patch_store.read_report(run.tx, orders.undo or orders.failed_check)
    if {loss.kind for loss in evidence.losses()} != {CLIENT}:
        return Undo(patch_id=orders.patch, reboots=bool(orders.reboot) and not verification.is_late(run, target))
    suspects = [] if orders.undo else [one.name for one in evidence.suspects[:1]]  # no bisection can follow
    return Undo(patch_id=orders.patch, for_clients=True, suspects=suspects)
