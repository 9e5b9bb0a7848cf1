"""Rollouts: plan, start, approve, control, list and show them."""

from dataclasses import dataclass, replace
from typing import Annotated, Any, ClassVar, Literal

from fastapi import Body, Header, Query, Response
from prometheus_client import CONTENT_TYPE_LATEST
from pydantic import StrictBool, model_validator

from nanny_ops.control.accounts import request_key
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.api.exposition import TEXT
from nanny_ops.control.http import agent_query
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.page import IdPrefix, Listed, Paging
from nanny_ops.control.http.router import Router
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.api.order import KEY_LENGTH
from nanny_ops.control.patch_records import options
from nanny_ops.control.patching import safeguards
from nanny_ops.control.reports import report as report_service
from nanny_ops.control.reports import subject as report_subject
from nanny_ops.control.rollouts import action as rollout_action
from nanny_ops.control.rollouts import kind as rollout_kind
from nanny_ops.control.rollouts import view as rollout_view
from nanny_ops.control.schedules import metrics as schedule_metrics
from nanny_ops.control.state import Control, State
from nanny_ops.errors import NotFound
from nanny_ops.protocol.rollout import (
    MAX_RINGS,
    SETTLED_STATES,
    PlanApprovalRequest,
    Rollout,
    RolloutAction,
    RolloutPlan,
    RolloutRequest,
    RolloutState,
    RolloutTarget,
    TargetState,
)

router = Router(prefix="/api/rollouts", tags=["rollouts"])
EXAMPLES: dict[str, Any] = {
    "all guests, with the default safeguards": {"value": {"careful": True, "all": True}},
    "own rings, after an approval": {
        "value": {
            "careful": True,
            "select": {"tags": ["web"]},
            "rings": [{"tags": ["canary"], "bake_seconds": 900}, {"percent": 100, "max_failures": 1}],
            "approvers": 1,
        }
    },
}
MISSING: dict[int | str, dict[str, Any]] = {404: {"description": "No such rollout, team, window or script"}}
REFUSED: dict[int | str, dict[str, Any]] = {
    **MISSING,
    403: {"description": "The role does not allow it"},
    409: {"description": "The state does not allow it, the plan has changed, or the key was used for another request"},
}
REPEATED = {"description": "The rollout that the same Idempotency-Key created before", "model": Rollout}


@dataclass(frozen=True, kw_only=True)
class RolloutOrder(RolloutRequest):
    """A rollout as an operator orders it; unknown fields are refused, since a misspelt one may drop a safeguard.

    A rollout that installs gets the default safeguards for the fields that it leaves out: a canary, a snapshot or
    backup, service restarts, a health check and a rollback. With ``careful`` it needs no ``policy``.
    """

    __pydantic_config__: ClassVar[dict[str, str]] = {"extra": "forbid"}

    careful: StrictBool = False

    @model_validator(mode="before")
    @classmethod
    def _fill_in(cls, given: Any) -> Any:
        return safeguards.rollout(given) if isinstance(given, dict) else given


Ordered = Annotated[RolloutOrder, Body(openapi_examples=EXAMPLES)]
RingIndex = Annotated[int | None, Query(ge=0, le=MAX_RINGS, description="Index of a ring, from 0")]


@router.post("/plan", responses=REFUSED)
async def plan_rollout(body: Ordered, person: AsPerson, control: Control) -> RolloutPlan:
    """Show what a rollout would do; nothing is stored. Needs the role operator."""
    request = _with_settings(body, control)
    return await agent_query.plan(control, lambda tx: rollout_kind.preview(tx, person, request, control.clock()))


@router.post("", status_code=201, responses={200: REPEATED, **REFUSED})
async def create_rollout(
    body: Ordered,
    person: AsPerson,
    control: Control,
    response: Response,
    idempotency_key: Annotated[str, Header(max_length=KEY_LENGTH)] = "",
) -> Rollout:
    """Start a rollout, which first waits for its approvals and its window. Needs the role operator."""
    request, key = _with_settings(body, control), request_key.read(person, idempotency_key, body)
    found = await control.database.read(lambda tx: order_service.find_repeated(tx, "rollout", key, control.clock()))
    response.status_code = 200
    if found is None:
        prepared = await agent_query.plan(
            control, lambda tx: rollout_kind.prepare(tx, person, request, control.clock())
        )
        found = await control.database.write(lambda tx: rollout_kind.create(tx, prepared, control.clock(), key))
        response.status_code = 201 if found.id == prepared.order.id else 200
    response.headers["Location"] = f"/api/rollouts/{found.id}"
    return await get_rollout(found.id, person, control)


@router.get("")
async def list_rollouts(
    person: AsPerson,
    control: Control,
    paging: Paging,
    id_prefix: IdPrefix = "",
    state: RolloutState | None = None,
    name: Annotated[str, Query(max_length=128)] = "",
    schedule_id: Annotated[str, Query(max_length=64)] = "",
    by_hand: Annotated[
        Literal["include", "omit"], Query(description="Whether to list those that only carry a patch by hand.")
    ] = "include",
) -> Listed[Rollout]:
    """List rollouts, newest first."""
    filters = {"id": id_prefix, "state": state or "", "name": name, "schedule_id": schedule_id, "by_hand": by_hand}
    return paging.of(
        *await control.database.read(lambda tx: rollout_view.page(tx, person, paging.limit, paging.offset, **filters))
    )


@router.get("/metrics", response_class=Response, responses={200: TEXT})
async def export_rollout_metrics(person: AsPerson, control: Control) -> Response:
    """Export schedules and unfinished rollouts for Prometheus. Needs a token with the scope read."""
    text = await control.database.read(lambda tx: schedule_metrics.exposition(tx, person))
    return Response(text, media_type=CONTENT_TYPE_LATEST)


@router.get("/{rollout_id}", responses=MISSING)
async def get_rollout(rollout_id: str, person: AsPerson, control: Control) -> Rollout:
    """Show a rollout with the progress of its rings, and at its end whether anything needs attention."""
    return await control.database.read(lambda tx: _with_attention(tx, person, rollout_id, control))


@router.get("/{rollout_id}/plan", responses=MISSING)
async def get_rollout_plan(rollout_id: str, person: AsPerson, control: Control) -> RolloutPlan:
    """Show the plan of a rollout, with the hash that an approval names."""
    return await control.database.read(lambda tx: rollout_view.plan(tx, person, rollout_id, control.clock()))


@router.get("/{rollout_id}/targets", responses=MISSING)
async def list_rollout_targets(
    rollout_id: str,
    person: AsPerson,
    control: Control,
    paging: Paging,
    state: TargetState | None = None,
    ring: RingIndex = None,
    records: bool = False,
) -> Listed[RolloutTarget]:
    """List the targets of a rollout in order, each with its state and its tasks; ``records`` adds each result."""
    return paging.of(
        *await control.database.read(
            lambda tx: rollout_view.targets(
                tx, person, rollout_id, paging.limit, paging.offset, state or "", ring, records=records
            )
        )
    )


@router.post("/{rollout_id}/approve", responses=REFUSED)
async def approve_rollout(rollout_id: str, body: PlanApprovalRequest, person: AsPerson, control: Control) -> Rollout:
    """Approve a plan by its hash. A plan that has changed is refused and replaced by the current one."""
    await control.database.write(lambda tx: rollout_action.refresh(tx, person, rollout_id, control.clock()))
    return await control.database.write(
        lambda tx: rollout_action.approve(tx, person, rollout_id, body.plan_hash, control.clock())
    )


@router.post("/{rollout_id}/pause", responses=REFUSED)
async def pause_rollout(rollout_id: str, person: AsPerson, control: Control) -> Rollout:
    """Start no further task until the rollout is resumed; running tasks finish."""
    return await act(control, person, rollout_id, "pause")


@router.post("/{rollout_id}/halt", responses=REFUSED)
async def halt_rollout(rollout_id: str, person: AsPerson, control: Control) -> Rollout:
    """Stop a rollout as a failed ring does, with its event and its alert."""
    return await act(control, person, rollout_id, "halt")


@router.post("/{rollout_id}/resume", responses=REFUSED)
async def resume_rollout(rollout_id: str, person: AsPerson, control: Control) -> Rollout:
    """Continue a paused or halted rollout; the failures that halted it are accepted."""
    return await act(control, person, rollout_id, "resume")


@router.post("/{rollout_id}/retry", responses=REFUSED)
async def retry_rollout(rollout_id: str, person: AsPerson, control: Control) -> Rollout:
    """Retry the failed and missed targets of the current ring, or those of a completed rollout in a new one."""
    return await act(control, person, rollout_id, "retry")


@router.post("/{rollout_id}/abort", responses=REFUSED)
async def abort_rollout(rollout_id: str, person: AsPerson, control: Control) -> Rollout:
    """End a rollout permanently; running tasks finish."""
    return await act(control, person, rollout_id, "abort")


@router.post("/{rollout_id}/skip-ring", responses=REFUSED)
async def skip_rollout_ring(rollout_id: str, person: AsPerson, control: Control, ring: RingIndex = None) -> Rollout:
    """Skip the rest of the current ring and its bake time; with ``ring`` only if that is the current one."""
    return await act(control, person, rollout_id, "skip-ring", ring)


async def act(
    control: State, person: Person, rollout_id: str, action: RolloutAction, ring: int | None = None
) -> Rollout:
    """Apply an action. Raises NotFound, Forbidden, Conflict."""
    return await control.database.write(
        lambda tx: rollout_action.act(tx, person, rollout_id, action, control.clock(), ring)
    )


def _with_attention(tx: Tx, person: Person, rollout_id: str, control: State) -> Rollout:
    rollout, now = rollout_view.get(tx, person, rollout_id), control.clock()
    if rollout.state not in SETTLED_STATES:
        return rollout
    try:
        subject = report_subject.get(tx, person, rollout.id, now)
    except NotFound:  # a schedule has planned it ahead of a run, or the run is no longer stored
        return replace(rollout, needs_attention=rollout.outcome != "ok")
    report = report_service.build(tx, subject, control.settings, now)
    return replace(rollout, needs_attention=report.needs_attention or report.holds_security_updates)


def _with_settings(request: RolloutRequest, control: State) -> RolloutRequest:
    return replace(request, policy=options.with_defaults(request.policy, control.settings))
