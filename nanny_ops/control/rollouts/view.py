"""Rollouts as the API shows them."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import condition
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import NEVER, StoredOrder
from nanny_ops.control.patching.interface import (
    CaveatCounts,
    caveats_of,
    count_caveats,
    patches_with_lost_service,
    unprotected_patches,
)
from nanny_ops.control.rollouts import plan as rollout_plan
from nanny_ops.control.rollouts import target_record
from nanny_ops.control.rollouts import verdict as rollout_verdict
from nanny_ops.control.rollouts.state import Run, request_of, to_repair
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Progress
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.rollout import (
    FINAL_STATES,
    PlanApproval,
    RingState,
    RingStatus,
    Rollout,
    RolloutAction,
    RolloutPlan,
    RolloutTarget,
)
from nanny_ops.protocol.text.clock import stamp, stamp_optional

_WORKING: tuple[RolloutAction, ...] = ("pause", "halt", "retry", "skip-ring", "abort")
#: What each state allows; ``retry`` also needs a failed or missed target.
ACTIONS: dict[str, tuple[RolloutAction, ...]] = {
    "awaiting_approval": ("abort",),
    "waiting": _WORKING,
    "running": _WORKING,
    "baking": _WORKING,
    "paused": ("resume", "halt", "retry", "skip-ring", "abort"),
    "halted": ("retry", "resume", "skip-ring", "abort"),
    "completed": ("retry",),
}


def get(tx: Tx, person: Person, rollout_id: str) -> Rollout:
    """Return a rollout of one of the person's teams. Raises NotFound."""
    order = order_service.get(tx, person, rollout_id, "rollout")
    return to_response(tx, order, rollout_store.get(tx, order.id))


def page(tx: Tx, person: Person, limit: int, offset: int, **filters: str) -> tuple[list[Rollout], int]:
    """Return a page, newest first, and the total; filters are id, name, state, schedule_id and by_hand."""
    found, total = rollout_store.page(tx, person.teams, limit, offset, **filters)
    known = order_store.get_many(tx, [progress.operation_id for progress in found])
    return _responses(tx, [(known[item.operation_id], item) for item in found if item.operation_id in known]), total


def plan(tx: Tx, person: Person, rollout_id: str, now: datetime) -> RolloutPlan:
    """Return the plan of a rollout. Raises NotFound.

    One that awaits approval is recomputed, as on approval, but not stored: reading drops no approval.
    """
    run = Run.load(tx, order_service.get(tx, person, rollout_id, "rollout"), now)
    if run.progress.state == "awaiting_approval":
        current = run.current_plan()
        progress = run.progress if run.has_stored(current) else replace(run.progress, plan_hash="")
        return rollout_plan.to_response(tx, progress, current, now)
    return rollout_plan.to_response(tx, run.progress, rollout_plan.load(tx, run.progress, run.request), now)


def targets(
    tx: Tx,
    person: Person,
    rollout_id: str,
    limit: int,
    offset: int,
    state: str = "",
    ring: int | None = None,
    *,
    records: bool = False,
) -> tuple[list[RolloutTarget], int]:
    """Return a page of a rollout's targets in order, and the total. Raises NotFound.

    ``records`` costs several queries per target, so a list that is polled does without.
    """
    order = order_service.get(tx, person, rollout_id, "rollout")
    found, total = rollout_store.target_page(tx, order.id, limit, offset, state, ring)
    causes = {child.id: caveats_of(child).unprotected for child in _unprotected(tx, order)}
    losses = {child.id: caveats_of(child).lost for child in patches_with_lost_service(tx, order.id)}
    conditions = condition.of_team(tx, order.team_id)
    same = ("ring", "name", "node", "state", "step", "outcome", "reason")
    return [
        RolloutTarget(
            target=target_key.parse(row.target).in_order,
            **{key: getattr(row, key) for key in same},
            orders=row.orders.to_stored(),
            unprotected=causes.get(row.orders.patch, ""),
            lost=losses.get(row.orders.patch, ""),
            condition=conditions.get(row.place, condition.WORKS),
            needs_repair=conditions.get(row.place, condition.WORKS).may_be_broken,
            verdict=rollout_verdict.of(row),
            record=target_record.of(tx, row) if records else None,
        )
        for row in found
    ], total


def to_response(tx: Tx, order: StoredOrder, progress: Progress) -> Rollout:
    """Return a rollout with the progress of its rings."""
    return _responses(tx, [(order, progress)])[0]


def _responses(tx: Tx, found: Sequence[tuple[StoredOrder, Progress]]) -> list[Rollout]:
    if not (ids := [order.id for order, _ in found]):
        return []
    counts, levels = rollout_store.counts_of_many(tx, ids), rollout_store.verdict_counts(tx, ids)
    caveats = count_caveats(tx, ids)
    return [
        _response(tx, order, progress, counts[order.id], levels[order.id], caveats[order.id])
        for order, progress in found
    ]


def _response(
    tx: Tx,
    order: StoredOrder,
    progress: Progress,
    counts: dict[int, Counter[str]],
    levels: dict[str, int],
    caveats: CaveatCounts,
) -> Rollout:
    total = sum(counts.values(), Counter[str]())
    ended = progress.state in FINAL_STATES
    can_retry = {"failed", "missed"} & set(total if ended else counts[progress.ring]) and not (
        ended and progress.schedule_id
    )
    rings = [
        RingStatus(
            name=ring.name,
            state=_ring_state(progress, number),
            size=counts[number].total(),
            error_budget=ring.error_budget,
            counts=dict(counts[number]),
        )
        for number, ring in enumerate(progress.rings)
    ]
    return Rollout(
        id=order.id,
        team_id=order.team_id,
        name=progress.name,
        state=progress.state,
        status=order.status,
        outcome=order.outcome,
        reason=order.reason,
        request=request_of(order),
        schedule_id=progress.schedule_id,
        ring=progress.ring,
        rings=rings,
        counts=dict(total),
        actions=[action for action in ACTIONS.get(progress.state, ()) if action != "retry" or can_retry],
        plan_hash=progress.plan_hash,
        approvals=[PlanApproval(**approval) for approval in progress.approvals],
        approval_expires_at=stamp_optional(progress.approval_expires_at),
        window_end=None if ended or progress.window_end == NEVER else stamp_optional(progress.window_end),
        bake_until=stamp_optional(progress.bake_until),
        created_by=order.created_by,
        created_at=stamp(order.created_at),
        started_at=stamp_optional(order.started_at),
        finished_at=stamp_optional(order.finished_at),
        unprotected=0 if request_of(order).policy.protect == "none" else caveats.unprotected,
        lost=caveats.lost,
        to_repair=to_repair(tx, order),
        verdict_counts=levels,
    )


def _unprotected(tx: Tx, order: StoredOrder) -> list[StoredOrder]:
    return [] if request_of(order).policy.protect == "none" else unprotected_patches(tx, order.id)


def _ring_state(progress: Progress, number: int) -> RingState:
    ring = progress.rings[number]
    if ring.skipped:
        return "skipped"
    if number < progress.ring or progress.state == "completed":
        return "passed"
    if progress.state in FINAL_STATES:
        return "stopped"
    if number == progress.ring and progress.state in {"halted", "baking"}:
        return "halted" if progress.state == "halted" else "baking"
    return "running" if ring.started and progress.state == "running" else "pending"
