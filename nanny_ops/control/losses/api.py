"""What a request would lose, and the copies that undo it."""

from typing import Annotated, Any
from urllib.parse import unquote

from fastapi import Body, Request
from fastapi.routing import iter_route_contexts

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.console.form import parse
from nanny_ops.control.http import agent_query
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
    if not _has_route(request, body):
        raise ValidationFailed(
            f"path: no route below /api takes {body.method} at this path; /openapi.json lists the routes.", field="path"
        )
    return await describe(body, person, control)


async def describe(body: LossRequest, person: Person, control: State, *, is_form: bool = False) -> Losses:
    """Return the losses of a request, and keep its copy if it says so. Raises Forbidden, ValidationFailed."""
    if not unquote(body.path).isprintable():
        raise ValidationFailed("path: must not contain control characters.", field="path")
    now = control.clock()
    try:
        draft = await _draft(control, person, body)
        found = await agent_query.plan(
            control,
            lambda tx: forecast.of(Context(tx, person, control.settings, control.clock(), body, draft, is_form)),
        )
        losses = await _with_answer_of_node(found.losses, body, person, control)
    except (BadRequest, Conflict, NotFound, ValidationFailed) as error:
        return Losses(losses=[], refusal=error.message if person.has_scope("read") else forecast.NEEDS_READ)
    if body.keep and (original := found.original):
        await control.database.write(lambda tx: copies.keep(tx, original, now))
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


async def _with_answer_of_node(losses: list[Loss], body: LossRequest, person: Person, control: State) -> list[Loss]:
    """Add to the dry run of a node's reboot whether its cluster can spare it. Raises Conflict if it would refuse."""
    if body.keep or [loss.code for loss in losses] != [orders.UPTIME] or not person.has_scope("read"):
        return losses
    found = await control.database.read(
        lambda tx: orders.rebooted_node(Context(tx, person, control.settings, control.clock(), body))
    )
    if found is None:
        return losses
    agent, force = found
    answer = await reboot_dry_run.ask(control.database, control.clock, agent, person.id, force=force)
    return [*losses, Loss(code="cluster", text=answer, asks=False)]


def _has_route(request: Request, described: LossRequest) -> bool:
    path = described.path.partition("?")[0]
    return path.startswith("/api/") and any(
        described.method in (route.methods or ()) and route.path_regex.match(path)
        for route in iter_route_contexts(request.app.routes)
    )


async def _draft(control: State, person: Person, request: LossRequest) -> Schedule | None:
    """Return the dry run of a schedule's change, which may have to fetch calendars."""
    act, keys = losing_acts.find(request) or (None, [])
    if act is not losing_acts.Act.CHANGE_SCHEDULE:
        return None
    definition = parse(schedule_api.ScheduleDefinition, request.body)
    return await schedule_api.replace_schedule(keys[0], definition, person, control, dry=True)
