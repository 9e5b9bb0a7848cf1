"""The next order of a rollout's target: what it is to do, how long it may take, and its placing."""

from dataclasses import replace
from datetime import datetime, timedelta

from nanny_ops.control.failures import condition
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.forecasts import estimate
from nanny_ops.control.observation.interface import regression_check_for
from nanny_ops.control.orders import lifecycle, order_service
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.rollouts import (
    after_failure,
    backup_check,
    lock,
    retry,
    system_check,
    transition,
    verification,
    version_limit,
)
from nanny_ops.control.rollouts import order as rollout_order
from nanny_ops.control.rollouts.repair import choice
from nanny_ops.control.rollouts.repair import drafts as repair_drafts
from nanny_ops.control.rollouts.repeat import bounds, catch_up, drafts, progress
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.rollouts.store.target_orders import TargetOrders
from nanny_ops.protocol.logic.step_end import StepEnd


def needs(run: Run, target: Target) -> timedelta:
    """Return the time that a target's next step needs; a patch includes the reboot that it may require."""
    if target.step == "patch":
        return bounds.needs(run, target)
    if target.step == "reboot":
        return timedelta(seconds=target.reboot_seconds)
    return timedelta(seconds=min(target.patch_seconds, estimate.DEFAULT_PATCH["dry-run"]))


def place(run: Run, target: Target, machine: Candidate, latest: datetime) -> None:
    """Place the order for a target's step, which may begin until ``latest``.

    Raises Conflict, NoScriptForTarget, NotFound and ValidationFailed.
    """
    # A new order outdates the recheck of a target that an admin has had tried again.
    orders = replace(target.orders, recheck="")
    only_looks = target.step == "probe"
    if target.step == "patch":
        child, orders = _patch(run, target, machine, orders)
        only_looks = child.id == orders.check
    elif target.step == "reboot":
        child = _draft(run, target, machine)
    elif choice.is_due(target):
        child = repair_drafts.next_remedy(run, target, machine)
    else:
        child = _health_check(run, target, machine)
    child = _with_limits(run, target, child, latest)
    if only_looks:
        lifecycle.create(run.tx, child)
    else:
        child = order_service.place_step(run.tx, child, "/".join(target.place), run.now)
    placed = replace(
        target,
        state="running",
        node=machine.node,
        reason="",
        orders=orders.with_step(target.step, child.id),
        waiting_since=target.waiting_since if lock.is_waiting(target) else None,  # the order may meet the lock again
        awaited_lock=None,
    )
    transition.change(run, target, placed)


def _draft(run: Run, target: Target, machine: Candidate) -> StoredOrder:
    return rollout_order.draft(run.tx, run.request, machine, target.step, run.order.created_by, run.now)


def _patch(run: Run, target: Target, machine: Candidate, orders: TargetOrders) -> tuple[StoredOrder, TargetOrders]:
    """Return the patch of a target, or the dry run that comes first; and its orders then."""
    child = _draft(run, target, machine)
    if system_check.is_due(run, target, machine, child):
        return after_failure.as_check(child), replace(orders, check=child.id)
    if _follows_interruption(run, target):
        child = child.with_request(replace(child.request_as(PatchSpec), repair=True))
    if _is_bound(run):
        child = rollout_order.restrict(run.tx, child, rollout_store.plan_of(run.tx, target)["packages"])
    # An admin may also have a try repeated; a guest that it has left broken needs the check of its repair first.
    if target.orders.rounds and target.search and not condition.needs_repair_check(progress.history(run, target)):
        child, is_check = drafts.next_try(run, target, machine, child)
        if not is_check and (recheck := catch_up.recheck_before(run, target, machine)):
            child, is_check = recheck, True
        else:
            child = _completed(run, target, machine, child)
    elif backup_check.applies(run, target, child) and not version_limit.was_checked(run, target):
        child = child.with_request(replace(child.request_as(PatchSpec), mode="dry-run", protect="none", held_back=[]))
        is_check = True
    else:
        child, is_check = version_limit.apply(run, target, machine, child)
        child = _completed(run, target, machine, child)
    return child, replace(orders, check=child.id) if is_check else orders


def _follows_interruption(run: Run, target: Target) -> bool:
    """Return whether a patch of this rollout may have left dpkg cut off, which is ours to repair."""
    last = retry.last_attempt(run, target, target.orders.patch)
    if last is None:
        return False
    order, _ = last
    return order.request_as(PatchSpec).repair or patch_store.read_report(run.tx, order.id).end == StepEnd.INTERRUPTED


def _is_bound(run: Run) -> bool:
    """Return whether the patches may install only what an approved or pinned plan has."""
    request = run.request
    if request.policy.mode != "apply" or request.policy.script_id:
        return False
    return bool(request.approvers or request.plan_hash)


def _completed(run: Run, target: Target, machine: Candidate, child: StoredOrder) -> StoredOrder:
    """Give a patch its images and updaters, and tell that of a guest that a reboot may follow.

    A node is not told so, since its reboot may be left out as futile; nor is a guest that serves a storage.
    """
    child = version_limit.with_images(run, target, child, is_bound=_is_bound(run))
    child = version_limit.with_updaters(run, target, child, is_bound=_is_bound(run))
    if machine.guest is None or child.request_as(PatchSpec).served_storages:
        return child
    return child.with_request(replace(child.request_as(PatchSpec), reboot=drafts.reboot_rule(run, target)))


def _health_check(run: Run, target: Target, machine: Candidate) -> StoredOrder:
    child = _draft(run, target, machine)
    spec = child.request_as(PatchSpec)
    if target.orders.reboot:  # it ran before its patch, so the check must not start it and call it healthy
        spec = replace(spec, start_stopped=False)
    if run.ring.baked:  # later rings then leave the likely suspect of whatever has failed during the bake time
        spec = replace(spec, regression_check=regression_check_for(run.tx, machine.agent, target.place, run.now))
    if verification.can_compare(run, target, machine):
        return child.with_request(replace(spec, verifies=verification.baseline_patch(run, target)))
    return child.with_request(replace(spec, probes=[*spec.probes, *verification.unit_probes(run, target)]))


def _with_limits(run: Run, target: Target, child: StoredOrder, latest: datetime) -> StoredOrder:
    """Return an order with its parent, its expiry, its estimate and the number of its attempt."""
    last = retry.last_attempt(run, target, target.orders.of_step(target.step))
    spec = replace(
        child.spec,
        estimate_seconds=int(needs(run, target).total_seconds()),
        attempt=last[0].spec.attempt + 1 if last else 0,
        is_urgent=choice.is_urgent(run, target),
    )
    # No lease is given after the expiry, so an agent that comes back late begins nothing that would overrun.
    expires_at = min(latest, run.now + timedelta(seconds=run.request.wait_seconds))
    return replace(child.with_request(spec), parent_id=run.order.id, expires_at=expires_at)
