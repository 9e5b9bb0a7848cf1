"""A canary with nothing to install proves nothing: the next target that has updates takes its place."""

from collections.abc import Sequence

from nanny_ops.control.fleet import installed as fleet_installed
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patching.availability import Availability
from nanny_ops.control.patching.spec import PatchSummary
from nanny_ops.control.rollouts import plan as rollout_plan
from nanny_ops.control.rollouts import target as rollout_target
from nanny_ops.control.rollouts import tested as rollout_tested
from nanny_ops.control.rollouts.canary import PRODUCTION
from nanny_ops.control.rollouts.ring import OWN_RING
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target


def replace_one(run: Run, fleet: Availability) -> bool:
    """Move a target into the first ring if no canary of its release has installed anything; return whether one was."""
    request, progress = run.request, run.progress
    if request.versions != "tested" or request.policy.mode != "apply" or progress.ring or run.ring["skipped"]:
        return False
    canaries = rollout_store.in_state(run.tx, progress, "succeeded")
    orders = order_store.get_many(run.tx, [canary.orders["patch"] for canary in canaries])
    busy = {
        key
        for key, order in orders.items()
        if order.spec.mode == "apply" and order.result_as(PatchSummary).package_count
    }
    platforms = _platforms(run, canaries)
    proved = {platforms[canary.position] for canary in canaries if canary.orders["patch"] in busy}
    idle = {platforms[canary.position]: canary for canary in canaries if platforms[canary.position] not in proved}
    if not idle or run.ring["baked"]:
        return False
    waiting = _waiting(run)
    others = _platforms(run, waiting)
    # An unknown release may be any, as long as nothing is proved.
    pairs = [
        (other, canary)
        for other in waiting
        for platform, canary in idle.items()
        if (platform == others[other.position] if platform and others[other.position] else not proved)
    ]
    if not pairs:
        return False
    successor, canary = min(pairs, key=lambda pair: _is_production(fleet, pair[0]))
    rollout_target.update(run, successor, ring=0)
    rollout_target.update(run, canary, reason=f"It had nothing to install, so {successor.name} takes its place.")
    # The hash covers the rings of the targets, and this move must not cost the approvals.
    progress.plan_hash = rollout_plan.load(run.tx, progress, request).digest()
    return True


def _waiting(run: Run) -> list[Target]:
    """Return the targets of later rings that may have updates, except the guest of the control plane."""
    return [
        row
        for row, planned in rollout_plan.load(run.tx, run.progress, run.request).entries
        if row.ring and row.state == "pending" and planned.packages != []
        if run.progress.rings[row.ring]["name"] != OWN_RING
    ]


def _platforms(run: Run, targets: Sequence[Target]) -> dict[int, str]:
    kept = patch_status_store.get_many(run.tx, [run.progress.team_id], [target.place for target in targets])
    return {
        target.position: rollout_tested.platform_of(fleet_installed.of(kept.get(target.place))) for target in targets
    }


def _is_production(fleet: Availability, target: Target) -> bool:
    machine = fleet.find(target.place)
    return machine is None or machine.guest is None or not PRODUCTION.isdisjoint(machine.tags)
