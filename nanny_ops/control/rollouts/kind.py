"""The kind ``rollout``: an order that the control plane runs itself, the parent of its patches and reboots."""

import uuid
from collections.abc import Callable, Collection
from dataclasses import dataclass, fields, replace
from datetime import datetime, timedelta
from typing import Any

import msgspec

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.request_key import RequestKey
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import failure_history
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.orders import lifecycle, order_service
from nanny_ops.control.orders.parent import ParentKind
from nanny_ops.control.orders.store import order_store, wakeup_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.pause import switch
from nanny_ops.control.rollouts import plan as rollout_plan
from nanny_ops.control.rollouts import step, timing
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Progress
from nanny_ops.control.windows import window_service
from nanny_ops.control.windows.occurrence import Span
from nanny_ops.errors import Conflict, ValidationFailed
from nanny_ops.protocol.operation import OPEN
from nanny_ops.protocol.order import Order
from nanny_ops.protocol.rollout import RolloutPlan, RolloutRequest
from nanny_ops.protocol.text.clock import parse_stamp
from nanny_ops.protocol.window import NIGHT_SECONDS


class RolloutKind(ParentKind[RolloutRequest, Order]):
    """Patches and reboots many targets, ring by ring."""

    name = "rollout"
    noun = "rollout"
    request = RolloutRequest
    placed_by = "POST /api/rollouts or 'nanny-ops patch GUEST'"

    def advance(self, tx: Tx, order: StoredOrder, now: datetime) -> datetime | None:
        """Advance by one step."""
        return step.advance(Run.load(tx, order, now))

    def admit(self, tx: Tx, parent: StoredOrder, child: StoredOrder, now: datetime) -> str:
        """Check window, services and quorum again."""
        return step.admit(Run.load(tx, parent, now), child)

    def stop(self, tx: Tx, order: StoredOrder, now: datetime) -> StoredOrder | None:
        """Abort a rollout; it stays running until its running orders have ended."""
        return abort(Run.load(tx, order, now), "Cancelled.") if order.status in OPEN else None

    def describe(self, order: StoredOrder) -> dict[str, Any]:
        """Return the name, the mode and the reason for an emergency."""
        request = order.request_as(RolloutRequest)
        emergency = {"emergency": request.policy.emergency} if request.policy.emergency else {}
        return {"name": request.name, "mode": request.policy.mode, **emergency}


KIND = RolloutKind()


@dataclass(frozen=True)
class Prepared:
    """A rollout that is planned and not yet stored."""

    order: StoredOrder
    progress: Progress
    plan: rollout_plan.Plan


def preview(
    tx: Tx,
    person: Person,
    request: RolloutRequest,
    now: datetime,
    start: datetime | None = None,
    end: datetime | None = None,
) -> RolloutPlan:
    """Return the plan of a request, for a window from ``start`` to ``end`` if given. Raises as :func:`prepare`."""
    span = Span(start, end) if start and end else None
    prepared = prepare(tx, person, replace(request, plan_hash=""), now, start=start, span=span)
    shown = rollout_plan.to_response(tx, prepared.progress, prepared.plan, now)
    if request.policy.mode == "apply":
        shown = replace(shown, refusal=switch.reason_against(tx, prepared.order.team_id, start or now))
    if request.stands_in_for_schedule:
        end = prepared.progress.until
    if end is None:
        return shown
    return replace(shown, time_warning=timing.warning(prepared.plan.workload(tx), end - (start or now)))


def start(
    tx: Tx,
    person: Person,
    request: RolloutRequest,
    now: datetime,
    schedule_id: str = "",
    leave_out: Collection[TargetId] = (),
    *,
    occurrence: int | None = None,
    span: Span | None = None,
) -> StoredOrder:
    """Plan and store a rollout. Raises as :func:`prepare` and :func:`create`, before anything is written."""
    only = (lambda place: place not in leave_out) if leave_out else None
    prepared = prepare(tx, person, request, now, only, span=span)
    prepared.progress.schedule_id = schedule_id
    # If the database goes back in time within the window, the same ID makes the same steps, which agents have run.
    key = f"rollout-{uuid.uuid5(uuid.NAMESPACE_URL, f'{schedule_id}/{occurrence}')}"
    if occurrence is not None and order_store.find(tx, key) is None:
        prepared = Prepared(
            replace(prepared.order, id=key), replace(prepared.progress, operation_id=key), prepared.plan
        )
    return create(tx, prepared, now)


def prepare(
    tx: Tx,
    person: Person,
    request: RolloutRequest,
    now: datetime,
    only: Callable[[TargetId], bool] | None = None,
    *,
    start: datetime | None = None,
    span: Span | None = None,
) -> Prepared:
    """Plan a rollout; it only reads, so no writer waits. Raises Forbidden, NotFound, Conflict, ValidationFailed."""
    team_id = person.team_for("operator", "patch", request.team_id)
    if not request.name.isprintable():
        raise ValidationFailed("name: use printable characters only.", field="name")
    if request.accept_loss and not request.by_hand:
        raise ValidationFailed("accept_loss: is only for targets that you name; set by_hand.", field="accept_loss")
    window_id = window_service.visible(tx, person.within(team_id), request.window).id if request.window else ""
    until = _parse_until(request, now) or _own_limit(request, now)
    rollout_plan.check(tx, team_id, request)
    # The hash must be the same after the request was stored, which turns 2 into 2.0 where a float is declared.
    spec = msgspec.to_builtins({field.name: getattr(request, field.name) for field in fields(RolloutRequest)})
    plan = rollout_plan.make(tx, team_id, msgspec.convert(spec, RolloutRequest), now, only, start=start, span=span)
    if request.plan_hash and not rollout_plan.is_hash(request.plan_hash, plan.digest()):
        raise Conflict("The plan does not have this hash any more; plan again, and give the new hash.")
    order = KIND.build(team_id, spec, person.id, now)
    return Prepared(order, Progress(order.id, team_id, request.name, "", window_id, "waiting", until=until), plan)


def create(tx: Tx, prepared: Prepared, now: datetime, key: RequestKey | None = None) -> StoredOrder:
    """Store a planned rollout, or return the one that the same key has created. Raises Conflict."""
    order = prepared.order
    if key is not None:
        if earlier := order_service.find_repeated(tx, KIND.name, key, now):
            return earlier
        order = replace(order, request_key=key.name, request_digest=key.digest)
    if prepared.plan.request.policy.mode == "apply":
        switch.require_none(tx, order.team_id, now)
    run = Run(tx, lifecycle.create(tx, order), replace(prepared.progress), prepared.plan.request, now)
    rollout_store.add(tx, run.progress)
    rollout_plan.save(tx, run.progress, prepared.plan)
    run.emit("created")
    if run.request.accept_loss and run.request.policy.mode == "apply":
        for target, _ in prepared.plan.entries:
            failure_history.accept_failure(tx, target.place, now)
    if run.request.approvers:
        run.request_approval("The plan needs approval.")
    run.save()
    wakeup_store.add(tx, order, now)
    return run.order


def abort(run: Run, reason: str) -> StoredOrder:
    """Start nothing more, and end the rollout once its running orders have ended. Idempotent."""
    if run.progress.state != "aborting":
        run.enter("aborting", reason, "aborting")
        lifecycle.log_audit(run.tx, run.order, "cancel", run.now)
        step.advance(run)
    return run.order


def wake(tx: Tx, schedule_id: str, now: datetime) -> None:
    """Make a schedule's unfinished rollout check its window again."""
    if progress := rollout_store.open_of_schedule(tx, schedule_id):
        wakeup_store.add_by_id(tx, progress.operation_id, progress.team_id, now)


def abort_scheduled(tx: Tx, schedule_id: str, now: datetime) -> None:
    """Abort the unfinished rollout of a schedule that is deleted."""
    progress = rollout_store.open_of_schedule(tx, schedule_id)
    order = progress and order_store.get(tx, progress.operation_id, KIND.name, [progress.team_id])
    if order and order.status in OPEN:
        abort(Run.load(tx, order, now), "The deletion of the schedule stopped this rollout.")


def _own_limit(request: RolloutRequest, now: datetime) -> datetime | None:
    """Return the end of a careful rollout that starts at once: a long backup must not move its patches into the day."""
    if not request.stands_in_for_schedule or request.window or request.approvers:
        return None
    return now + timedelta(seconds=NIGHT_SECONDS + sum(ring.bake_seconds for ring in request.rings))


def _parse_until(request: RolloutRequest, now: datetime) -> datetime | None:
    if not request.until:
        return None
    if request.window:
        raise ValidationFailed("until: give either a window or until.", field="until")
    if not request.until.isprintable():
        raise ValidationFailed("until: write a time such as 2027-01-31T06:00:00Z.", field="until")
    if not now < (until := parse_stamp(request.until)) <= now + order_service.MAX_EXPIRY:
        raise ValidationFailed("until: give a time in the next 30 days.", field="until")
    return until
