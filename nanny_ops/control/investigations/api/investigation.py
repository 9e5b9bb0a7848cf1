"""Investigations: create, take turns, read, cancel, and approve proposed actions."""

import uuid
from dataclasses import asdict
from typing import Annotated, Any, Literal, TypeVar

import msgspec
from fastapi import Body, Path, Query, Response
from fastapi.responses import JSONResponse
from pydantic import ValidationError

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.http import agent_query
from nanny_ops.control.http.caller import AsAgent, AsAnyone, AsPerson
from nanny_ops.control.http.page import Listed, Paging
from nanny_ops.control.http.problem import FLAT, from_error
from nanny_ops.control.http.request_body import validator
from nanny_ops.control.http.router import Router
from nanny_ops.control.investigations import kind as investigation_kind
from nanny_ops.control.investigations import transcripts
from nanny_ops.control.investigations.investigator import Turn
from nanny_ops.control.orders import lifecycle
from nanny_ops.control.orders.api.order import Key, Route, add_routes, list_orders, place_order
from nanny_ops.control.state import Control
from nanny_ops.errors import BadRequest, ValidationFailed
from nanny_ops.protocol.diagnosis import DiagnosticStep
from nanny_ops.protocol.investigation import (
    ChatChoice,
    ChatCompletion,
    ChatMessage,
    Investigation,
    InvestigationReport,
    InvestigationRequest,
    InvestigationStep,
    InvestigationTurn,
    ProposedAction,
)
from nanny_ops.protocol.operation import Outcome, Status

T = TypeVar("T")
router = Router(prefix="/api/investigations", tags=["investigations"])
#: The model that a completion names if its turn names none; the settings select the actual model.
DEFAULT_MODEL = "tensorzero::function_name::diagnose_and_heal"
#: Fields that look as if they named a guest. Other unknown fields are ignored.
MISNAMED_FIELDS = ("lxc_id", "guest", "guest_id", "vm_id")
EXAMPLES: dict[str, Any] = {
    "create": {"value": {"agent_id": "agent-123", "issue": "PostgreSQL answers slowly", "priority": "high"}},
    "turn": {
        "value": {
            "model": "tensorzero::function_name::diagnose_and_heal",
            "messages": [{"role": "user", "content": "Issue: PostgreSQL is slow"}],
            "investigation_id": "inv-550e8400-e29b-41d4-a716-446655440000",
        }
    },
}
MISSING: dict[int | str, dict[str, Any]] = {
    403: {"description": "Another agent's, or the role does not allow it"},
    404: {"description": "No such investigation or agent"},
}
ANSWERED: dict[int | str, dict[str, Any]] = {
    **MISSING,
    400: {"description": "Messages without an investigation_id, or, for agents, a field with a wrong value"},
    409: {"description": "The investigation has ended, the guest is stopped or gone, or the agent is revoked"},
    429: {"description": "The model's provider limits requests; repeat the turn after Retry-After"},
    500: {"description": "The model's provider refuses the configured key or model"},
    502: {"description": "The model cannot be reached, or its answer is invalid"},
    504: {"description": "The model did not answer in time"},
}
CREATED = {**ANSWERED, 200: {"description": "The answer to a turn", "model": ChatCompletion}}
REFUSED = {**MISSING, 409: {"description": "The state of the investigation or its target does not allow it"}}


@router.post("", status_code=201, response_model=Investigation, responses=CREATED)
async def create_investigation(
    body: Annotated[dict[str, Any], Body(openapi_examples=EXAMPLES)],
    caller: AsAnyone,
    control: Control,
    idempotency_key: Key = "",
) -> Investigation | Response:
    """Start an investigation; with ``investigation_id`` the body is a turn of one that is open."""
    if body.get("investigation_id"):
        turn = _validate(InvestigationTurn, body)
        return JSONResponse(asdict(await append_investigation_turn(turn.investigation_id, turn, caller, control)))
    if "messages" in body:
        raise BadRequest("A model turn needs the investigation_id of an open investigation.")
    if misnamed := next((name for name in MISNAMED_FIELDS if body.get(name)), None):
        raise ValidationFailed(f"{misnamed}: name the guest in the field vmid.", field=misnamed)
    request = investigation_kind.KIND.apply_settings(_validate(InvestigationRequest, body), control.settings)
    if isinstance(caller, HostAgent):
        order = await control.database.write(
            lambda tx: investigation_kind.create_own(tx, caller, request, control.clock())
        )
    else:
        order, _ = await place_order(control, caller, "investigation", request, idempotency_key)
    return investigation_kind.KIND.to_response(order)


@router.post("/{investigation_id}/messages", responses=ANSWERED)
async def append_investigation_turn(
    investigation_id: str, body: InvestigationTurn, caller: AsAnyone, control: Control
) -> ChatCompletion:
    """Take a turn: send the system's description or a step's results, and get the next step or the diagnosis."""
    messages = [message.content for message in body.messages if message.role == "user"]
    if not messages:
        raise ValidationFailed("messages: one of them must have the role user.", field="messages")
    turn = control.legacy.read_turn(messages) if body.turn is None else Turn(messages[-1], body.turn)
    answer = await control.investigator.run_turn(caller, investigation_id, turn)
    content: object = answer.content
    if turn.uses_shell and isinstance(content, DiagnosticStep):
        content = control.legacy.write_step(content, strings=control.legacy.is_older_agent(caller))
    return ChatCompletion(
        id=f"chatcmpl-{uuid.uuid4()}",
        created=int(control.clock().timestamp()),
        model=body.model or DEFAULT_MODEL,
        choices=[ChatChoice(message=ChatMessage(role="assistant", content=msgspec.json.encode(content).decode()))],
        usage=answer.usage,
        episode_id=answer.episode_id,
        turn=answer.turn,
    )


@router.get("", response_model=Listed[Investigation])
async def list_investigations(
    person: AsPerson,
    control: Control,
    paging: Paging,
    agent_id: Annotated[str | None, Query(max_length=64)] = None,
    status: Literal["pending", "delivered", "in_progress", "running", "completed", "failed", "cancelled", "expired"]
    | None = None,
    outcome: Outcome | None = None,
    id_prefix: Annotated[str | None, Query(alias="id", max_length=64, description="Only ids with this prefix")] = None,
) -> Any:
    """List investigations, newest first; all filters must match."""
    stored = Status.RUNNING if status == "in_progress" else status
    given = {"agent_id": agent_id, "status": stored, "outcome": outcome, "id": id_prefix}
    filters = {name: str(value) for name, value in given.items() if value is not None}
    return await list_orders(control, person, "investigation", paging, filters)


@router.get("/{investigation_id}", responses=MISSING)
async def get_investigation(investigation_id: str, caller: AsAnyone, control: Control) -> Investigation:
    """Show an investigation with its diagnosis, to members of the team and to its agent."""
    return await control.database.read(
        lambda tx: investigation_kind.KIND.to_detail(
            tx, investigation_kind.get(tx, caller, investigation_id), control.clock()
        )
    )


@router.get("/{investigation_id}/steps", responses=MISSING)
async def list_investigation_steps(
    investigation_id: str, person: AsPerson, control: Control, paging: Paging
) -> Listed[InvestigationStep]:
    """List the commands and traces of an investigation with their output; needs the role operator."""
    steps = await control.database.read(
        lambda tx: transcripts.read_steps(tx, person, investigation_id, control.clock())
    )
    return paging.of(steps[paging.offset :][: paging.limit], len(steps))


add_routes(router, "investigation", cancel=Route("Cancel an investigation; needs the role operator.", REFUSED))


@router.post("/{investigation_id}/actions/{number}/approve", responses=REFUSED)
async def approve_investigation_action(
    investigation_id: str,
    number: Annotated[int, Path(ge=1, le=1000)],
    person: AsPerson,
    control: Control,
) -> ProposedAction:
    """Approve a proposed action, which runs if a new check confirms it; needs the role that its task needs."""
    approvals = control.investigator.approvals
    return await agent_query.place(
        control, lambda tx: approvals.approve(tx, person, investigation_id, number, control.clock())
    )


@router.post("/{investigation_id}/report", responses={**FLAT, **MISSING})
async def report_investigation(
    investigation_id: str, body: InvestigationReport, agent: AsAgent, control: Control
) -> Investigation:
    """Report why an investigation ended; one that has already ended is unchanged."""
    order, new = await control.database.write(
        lambda tx: investigation_kind.report(tx, agent, investigation_id, body, control.clock())
    )
    if new:
        lifecycle.count_end(control.counts, order)
    return investigation_kind.KIND.to_response(order)


def _validate(record: type[T], body: dict[str, Any]) -> T:
    try:
        return validator(record).validate_python(body)
    except ValidationError as error:
        raise from_error(error) from None
