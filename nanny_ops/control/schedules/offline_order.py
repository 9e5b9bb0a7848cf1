"""Orders that agents hold in their signed schedules.

The control plane cannot know whether an unreachable agent has started such an order. So it places the order
under the ID that the agent holds, and leaves its target out of the rollout.
"""

from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime, timedelta
from typing import NamedTuple

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import own_machine
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.forecasts import estimate
from nanny_ops.control.gate.availability import Availability
from nanny_ops.control.gate.patch_gate import PatchGate
from nanny_ops.control.orders import lifecycle
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.lease_store import NOT_STARTED
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.rollouts import order as rollout_order
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.schedules import terms as schedule_terms
from nanny_ops.control.schedules.store import offline_schedule_store
from nanny_ops.control.schedules.store.schedule_run_store import Run
from nanny_ops.control.schedules.store.schedule_store import Schedule
from nanny_ops.errors import NannyError
from nanny_ops.protocol.operation import Status
from nanny_ops.protocol.rollout import MAX_TARGETS


class Draft(NamedTuple):
    """An order for a target, and how long it is expected to take."""

    place: str
    order: StoredOrder
    needs: timedelta


def drafts(tx: Tx, schedule: Schedule, now: datetime, agent_id: str = "") -> list[Draft]:
    """Return an order for each target that may begin without the gate, and is in no unfinished rollout.

    The control plane's own guest is left to the rollout too.
    """
    with tx.together():  # nothing is written, but scripts and policies are read only once
        return list(_drafts(tx, schedule, now, agent_id))


def _drafts(tx: Tx, schedule: Schedule, now: datetime, agent_id: str) -> Iterator[Draft]:
    targets = [
        target
        for target in schedule_terms.choose(tx, schedule, now).targets
        if target.agent is not None and agent_id in {"", target.agent.id}
    ]
    if not targets:
        return
    request, progress = schedule_terms.to_rollout(schedule), rollout_store.open_of_schedule(tx, schedule.id)
    rows = rollout_store.target_page(tx, progress.operation_id, MAX_TARGETS, 0)[0] if progress else []
    taken = {row.place for row in rows if row.state in {"pending", "running"}}
    taken |= own_machine.places(tx, schedule.team_id, targets)
    gate = PatchGate.for_rollout(Availability(tx, schedule.team_id, request.service_tags, now), request)
    estimates = estimate.load(tx, schedule.team_id, request.policy.mode, now)
    for target in targets:
        if target.place in taken or not gate.may_begin_unasked(target, installs=request.policy.mode == "apply"):
            continue
        try:
            order = rollout_order.draft(tx, request, target, "patch", schedule.updated_by, now)
        except NannyError:  # the rollout lists it as left out, with the reason
            continue
        seconds = estimates.patch(target.place) + request.policy.bake_seconds
        yield Draft("/".join(target.place), order, timedelta(seconds=seconds))


def place(tx: Tx, schedule: Schedule, run: Run, now: datetime) -> set[TargetId]:
    """Place the orders that agents hold for a run; return their targets, with those that agents have reported."""
    held = offline_schedule_store.filter_by(tx, schedule_id=schedule.id, occurrence=run.occurrence)
    done = {item.place for item in held if order_store.find(tx, item.id)}
    ids = {(item.agent_id, item.place): item.id for item in held if item.place not in done}
    for draft in drafts(tx, schedule, now) if ids and schedule.offline else ():
        if key := ids.get((draft.order.agent_id, draft.place)):
            lifecycle.create(tx, replace(draft.order, id=key, expires_at=run.end_at - draft.needs))
            done.add(draft.place)
    return {TargetId(scope, target) for scope, _, target in (key.partition("/") for key in done)}


def stop(tx: Tx, run: Run, reason: str, now: datetime) -> int:
    """Withdraw the orders of a run that have not begun; return the number of those that run."""
    orders = offline_schedule_store.open_orders(tx, run)
    for order in orders:
        if order.status in NOT_STARTED:
            # Not cancelled: that would interrupt one that its agent has started without the control plane.
            lifecycle.move(tx, order, Status.EXPIRED, now, outcome="expired", reason=reason)
    return sum(order.status == Status.RUNNING for order in orders)
