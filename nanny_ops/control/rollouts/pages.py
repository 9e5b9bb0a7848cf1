"""Rollouts: their rings, their plans, and the buttons that approve and control them."""

from typing import Annotated, Literal

from fastapi import Form, Response

from nanny_ops.control.console import directory
from nanny_ops.control.console.page import AsVisit, make_router
from nanny_ops.control.http.page import Paging
from nanny_ops.control.orders import order_service
from nanny_ops.control.rollouts import api as rollout_api
from nanny_ops.control.rollouts import view as rollout_view
from nanny_ops.control.rollouts.state import has_report
from nanny_ops.protocol.rollout import PlanApprovalRequest, RolloutAction, RolloutState, TargetState

router = make_router()
NOTICES: dict[RolloutAction, str] = {
    "pause": "Paused. Running tasks will finish.",
    "halt": "Halted. Running tasks will finish.",
    "resume": "Resumed.",
    "retry": "The failed and missed targets will be retried.",
    "skip-ring": "Ring skipped.",
    "abort": "Aborted. Running tasks will finish.",
}


@router.get("/rollouts")
@directory.page("Rollouts", "schedules#rings-and-approval", also="rings")
async def show_rollouts(visit: AsVisit, paging: Paging, state: RolloutState | Literal[""] = "") -> Response:
    """List rollouts; a patch by hand is among the orders."""
    listed = await rollout_api.list_rollouts(visit.person, visit.control, paging, state=state or None, by_hand="omit")
    return visit.render("rollout_list.html", listed=listed, state=state)


@router.get("/rollouts/{rollout_id}")
@directory.page("Rollout", "schedules#rings-and-approval")
async def show_rollout(
    visit: AsVisit,
    rollout_id: str,
    paging: Paging,
    state: TargetState | Literal[""] = "",
    ring: rollout_api.RingIndex = None,
    follow: bool = False,
) -> Response:
    """Show a rollout as rings, with its targets; with ``follow``, lead to the patch of its only target."""
    rollout = await visit.control.database.read(lambda tx: rollout_view.get(tx, visit.person, rollout_id))
    if rollout.request.is_reviewed:
        return visit.redirect(f"/console/dry-runs/{rollout.id}")
    listed = await rollout_api.list_rollout_targets(
        rollout_id, visit.person, visit.control, paging, state or None, ring
    )
    if (follow or rollout.request.by_hand) and listed.total == len(listed.items) == 1:
        (target,) = listed.items
        is_only_checked = target.orders.get("patch") == target.orders.get("check") and not rollout.finished_at
        if "patch" in target.orders and not is_only_checked:
            return visit.redirect(f"/console/orders/{target.orders['patch']}")
        return visit.render("rollout_waiting.html", rollout=rollout, target=target)
    order = await visit.control.database.read(lambda tx: order_service.get(tx, visit.person, rollout.id))
    values = {"listed": listed, "state": state, "chosen": ring, "has_report": has_report(order)}
    return visit.render("rollout.html", rollout=rollout, **values)


@router.get("/rollouts/{rollout_id}/plan")
@directory.page("Plan of a rollout", "schedules#rings-and-approval")
async def show_plan(visit: AsVisit, rollout_id: str, paging: Paging) -> Response:
    """Show a plan. The page is not live: the hash in its form must be that of what the person has read."""
    rollout = await visit.control.database.read(lambda tx: rollout_view.get(tx, visit.person, rollout_id))
    plan = await rollout_api.get_rollout_plan(rollout_id, visit.person, visit.control)
    rows = [(ring.name, target) for ring in plan.rings for target in ring.targets]
    listed = paging.of(rows[paging.offset : paging.offset + paging.limit], len(rows))
    return visit.render(
        "rollout_plan.html", rollout=rollout, plan=plan, listed=listed, targets=[row[1] for row in rows]
    )


@router.post("/rollouts/{rollout_id}/approve")
@directory.action("Approve the plan of a rollout", "/console/rollouts?state=awaiting_approval")
async def approve_plan(visit: AsVisit, rollout_id: str, plan_hash: Annotated[str, Form(max_length=64)]) -> Response:
    """Approve the plan that was shown."""
    rollout = await rollout_api.approve_rollout(
        rollout_id, PlanApprovalRequest(plan_hash=plan_hash), visit.person, visit.control
    )
    return visit.redirect(f"/console/rollouts/{rollout.id}", "Plan approved.")


@router.post("/rollouts/{rollout_id}/{action}")
@directory.action("Pause, resume or abort a rollout", "/console/rollouts", also="halt retry skip ring")
async def control_rollout(
    visit: AsVisit, rollout_id: str, action: RolloutAction, ring: Annotated[int | None, Form()] = None
) -> Response:
    """Pause, halt, resume, retry, abort, or skip the ring that was shown."""
    rollout = await rollout_api.act(
        visit.control, visit.person, rollout_id, action, ring if action == "skip-ring" else None
    )
    return visit.redirect(f"/console/rollouts/{rollout.id}", NOTICES[action])
