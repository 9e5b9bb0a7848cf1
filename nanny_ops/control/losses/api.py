"""What a request would lose, and the copies that undo it."""

from collections.abc import Callable
from dataclasses import replace
from functools import cache
from typing import Annotated, Any, get_args, get_origin, get_type_hints
from urllib.parse import unquote

from fastapi import Body, Request, params
from fastapi.routing import iter_route_contexts
from pydantic import TypeAdapter

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.console.form import parse
from nanny_ops.control.db.database import Tx
from nanny_ops.control.http import agent_query, named_guest
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.page import Listed, Paging
from nanny_ops.control.http.router import Router
from nanny_ops.control.losses import copies, forecast
from nanny_ops.control.losses.describe import orders
from nanny_ops.control.losses.describe.context import Context
from nanny_ops.control.maintenance import reboot_dry_run
from nanny_ops.control.schedules.api import schedule as schedule_api
from nanny_ops.control.state import Control, State
from nanny_ops.errors import BadRequest, Conflict, NotFound, ValidationFailed
from nanny_ops.protocol.logic import losing_acts
from nanny_ops.protocol.loss import Loss, Losses, LossRequest, SavedCopy
from nanny_ops.protocol.schedule import Schedule

router = Router(prefix="/api", tags=["losses"])
EXAMPLES: dict[str, Any] = {"the removal of a schedule": {"value": {"method": "DELETE", "path": "/api/schedules/web"}}}
REFUSED: dict[int | str, dict[str, Any]] = {
    403: {"description": "The role does not allow it"},
    404: {"description": "No such copy"},
    409: {"description": "Its name is taken, or another schedule overlaps"},
}


@router.post("/losses", responses={403: REFUSED[403]})
async def preview_losses(
    body: Annotated[LossRequest, Body(openapi_examples=EXAMPLES)], person: AsPerson, control: Control, request: Request
) -> Losses:
    """Say what another request would destroy or replace; it is never performed. Needs the role of that request."""
    if _endpoint(request, body) is None:
        raise ValidationFailed(
            f"path: no route below /api takes {body.method} at this path; /openapi.json lists the routes.", field="path"
        )
    return await describe(request, body, person, control)


async def describe(
    request: Request, body: LossRequest, person: Person, control: State, *, is_form: bool = False
) -> Losses:
    """Return the losses of a request, and keep its copy if it says so. Raises Forbidden, ValidationFailed."""
    if not unquote(body.path).isprintable():
        raise ValidationFailed("path: must not contain control characters.", field="path")
    now, parser = control.clock(), _parser(_endpoint(request, body))
    try:
        body = await _with_guest_ids(body, person, control)
        draft = await _draft(control, person, body)

        def context(tx: Tx) -> Context:
            return Context(tx, person, control.settings, control.clock(), body, draft, is_form, parser)

        found = await agent_query.plan(control, lambda tx: forecast.of(context(tx)))
        losses = found.losses if body.keep else await _with_answer_of_node(found.losses, context, person, control)
    except (BadRequest, Conflict, NotFound, ValidationFailed) as error:
        return Losses(losses=[], refusal=error.message if person.has_scope("read") else forecast.NEEDS_READ)
    if body.keep and (original := found.original):
        request.state.saved_copy = await control.database.write(lambda tx: copies.keep(tx, original, now))
    return Losses(losses=losses)


@router.get("/saved-copies")
async def list_saved_copies(person: AsPerson, control: Control, paging: Paging) -> Listed[SavedCopy]:
    """List the copies that the caller's roles may restore, newest first."""
    now = control.clock()
    found, total = await control.database.read(lambda tx: copies.page(tx, person, paging.limit, paging.offset, now))
    return paging.of(found, total)


@router.post("/saved-copies/{copy_id}/restore", responses=REFUSED)
async def restore_saved_copy(copy_id: str, person: AsPerson, control: Control) -> SavedCopy:
    """Make an object as it was when the copy was kept; needs the role that may change the object."""
    restored = await control.database.write(lambda tx: copies.restore(tx, person, copy_id, control.clock()))
    control.bus.wake()
    return restored


async def _with_answer_of_node(
    losses: list[Loss], context: Callable[[Tx], Context], person: Person, control: State
) -> list[Loss]:
    """Add to the dry run of a node's reboot whether its cluster can spare it. Raises Conflict if it would refuse."""
    if [loss.code for loss in losses] != [orders.UPTIME] or not person.has_scope("read"):
        return losses
    found = await control.database.read(lambda tx: orders.rebooted_node(context(tx)))
    if found is None:
        return losses
    agent, force = found
    answer = await reboot_dry_run.ask(control.database, control.clock, agent, person.id, force=force)
    return [*losses, answer]


def _endpoint(request: Request, described: LossRequest) -> Callable[..., Any] | None:
    """Return the function of the route that would take the described request."""
    path = described.path.partition("?")[0]
    if path.startswith("/api/"):
        for route in iter_route_contexts(request.app.routes):
            if described.method in (route.methods or ()) and route.path_regex.match(path):
                return route.endpoint
    return None


@cache
def _parser(endpoint: Callable[..., Any] | None) -> TypeAdapter[Any] | None:
    """Return the parser of a route's parameter ``body``, so that a description cannot read a request differently."""
    declared: Any = get_type_hints(endpoint, include_extras=True).get("body") if endpoint else None
    if get_origin(declared) is Annotated:
        declared, *marks = get_args(declared)
        for mark in marks:
            if not isinstance(mark, params.Body):  # which has only the examples
                declared = Annotated[declared, mark]
    return TypeAdapter(declared) if declared else None


async def _with_guest_ids(request: LossRequest, person: Person, control: State) -> LossRequest:
    path = request.path.partition("?")[0]
    if not named_guest.needs_lookup(path, request.body):
        return request
    body = await control.database.read(lambda tx: named_guest.with_ids(tx, person, path, request.body))
    return replace(request, body=body)


async def _draft(control: State, person: Person, request: LossRequest) -> Schedule | None:
    """Return the dry run of a schedule's change, which may have to fetch calendars."""
    act, keys = losing_acts.find(request) or (None, [])
    if act is not losing_acts.Act.CHANGE_SCHEDULE:
        return None
    definition = parse(schedule_api.ScheduleDefinition, request.body)
    return await schedule_api.replace_schedule(keys[0], definition, person, control, dry=True, sent=request.body)
