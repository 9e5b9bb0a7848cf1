"""Playbook runs: create, list, show, follow, cancel."""

import asyncio
from dataclasses import dataclass
from typing import Annotated, Any, BinaryIO, ClassVar, cast

from fastapi import Body, Query, Response

from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.file_part import PIECE
from nanny_ops.control.http.page import IdPrefix, Listed, Paging
from nanny_ops.control.http.router import Router
from nanny_ops.control.orders import order_service, output
from nanny_ops.control.orders.api.order import Key, cancel_order_as, list_orders
from nanny_ops.control.orders.api.output import HEADERS
from nanny_ops.control.playbooks import runs as playbook_run
from nanny_ops.control.playbooks.api.playbook import ABSENT
from nanny_ops.control.playbooks.catalogue import Entry, require_ansible
from nanny_ops.control.playbooks.folder import OUTPUT
from nanny_ops.control.playbooks.kind import KIND
from nanny_ops.control.playbooks.secret_file import require_readable
from nanny_ops.control.state import Control, State, outputs_of
from nanny_ops.errors import NotFound, Unavailable
from nanny_ops.protocol.playbook_run import PlaybookRun, PlaybookRunEvent, PlaybookRunRequest, PlaybookScope, RunStatus

router = Router(prefix="/api/playbook-runs", tags=["playbooks"])
EXAMPLES: dict[str, Any] = {
    "a check": {"value": {"playbook": "facts", "check": True}},
    "a host without agent": {
        "value": {
            "playbook": "rollout_agents",
            "vars": {"rollout_release": "nanny-agent-0.2.0-0f1e2d3c4b5a6978"},
            "new_hosts": [{"name": "pve4", "address": "192.0.2.14"}],
            "host_keys": [
                "192.0.2.14 ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIBPvY1sFvHnVnTSPmGVxB3YnPmVhSJPnqGmXxk6pP0aT"
            ],
            "limit": ["new"],
            "check": True,
        }
    },
    "some hosts": {"value": {"playbook": "facts", "vars": {"least_free_mb": 1024}, "limit": ["pve1", "tag_web"]}},
}
MISSING: dict[int | str, dict[str, Any]] = {
    403: {"description": "The role does not allow it"},
    404: {"description": "No such run"},
}
CREATE_RESPONSES: dict[int | str, dict[str, Any]] = {
    **ABSENT,
    403: {"description": "Only admins of a team run playbooks"},
    404: {"description": "No such playbook or team"},
    409: {"description": "A check must come first, the playbook cannot be run, or too many runs are queued"},
}
REPEATED = {"description": "The run that the same Idempotency-Key created before", "model": PlaybookRun}
TEXT: dict[int | str, dict[str, Any]] = {
    **MISSING,
    200: {
        "content": {"text/plain": {"schema": {"type": "string"}}},
        "description": "A chunk of the output, from offset on",
    },
    503: {"description": "The output is stored on another control plane"},
}


@dataclass(frozen=True, kw_only=True)
class PlaybookRunOrder(PlaybookRunRequest):
    """A run to create; unknown fields are refused, since a misspelt limit would select the whole fleet."""

    __pydantic_config__: ClassVar[dict[str, str]] = {"extra": "forbid"}


@router.post("", status_code=201, responses={**CREATE_RESPONSES, 200: REPEATED})
async def create_playbook_run(
    body: Annotated[PlaybookRunOrder, Body(openapi_examples=EXAMPLES)],
    person: AsPerson,
    control: Control,
    response: Response,
    idempotency_key: Key = "",
) -> PlaybookRun:
    """Request a run; needs the role admin.

    A run that makes changes needs a successful check run with the same playbook, variables and limit before it, or
    ``no_check_first`` with a reason, which is audited.
    """
    await control.database.read(lambda tx: playbook_run.check_limit(tx, person, body))
    entry, digest = await asyncio.to_thread(_find_playbook, control, body)
    home, settings, now = control.folders.home, control.settings, control.clock()
    run, new = await control.database.write(
        lambda tx: playbook_run.place(tx, person, body, entry, digest, home, settings, now, idempotency_key)
    )
    response.status_code = 201 if new else 200
    response.headers["Location"] = f"/api/playbook-runs/{run.id}"
    return KIND.to_response(run)


@router.post("/scope", responses=CREATE_RESPONSES)
async def preview_playbook_run(
    body: Annotated[PlaybookRunOrder, Body(openapi_examples=EXAMPLES)], person: AsPerson, control: Control
) -> PlaybookScope:
    """Show which hosts a run would target, without creating it; needs the role admin."""
    return await control.database.read(lambda tx: playbook_run.scope(tx, person, body))


@router.get("")
async def list_playbook_runs(
    person: AsPerson,
    control: Control,
    paging: Paging,
    playbook: Annotated[str, Query(max_length=64)] = "",
    status: Annotated[RunStatus | None, Query()] = None,
    id_prefix: IdPrefix = "",
) -> Listed[PlaybookRun]:
    """List runs, newest first."""
    filters = {"script_id": playbook, "status": status, "id": id_prefix}
    given = {name: str(value) for name, value in filters.items() if value}
    return cast("Listed[PlaybookRun]", await list_orders(control, person, "playbook", paging, given))


@router.get("/{run_id}", responses=MISSING)
async def get_playbook_run(run_id: str, person: AsPerson, control: Control) -> PlaybookRun:
    """Show one run with the recap of each host."""
    return KIND.to_response(await control.database.read(lambda tx: order_service.get(tx, person, run_id, "playbook")))


@router.post("/{run_id}/cancel", responses={**MISSING, 409: {"description": "It has ended"}})
async def cancel_playbook_run(run_id: str, person: AsPerson, control: Control) -> PlaybookRun:
    """End a run with all its processes; needs the role admin."""
    return KIND.to_response(await cancel_order_as(control, person, run_id, "playbook"))


@router.get("/{run_id}/events", responses={**MISSING, 200: {"model": Listed[PlaybookRunEvent]}})
async def list_playbook_run_events(
    run_id: str,
    person: AsPerson,
    control: Control,
    paging: Paging,
    after: Annotated[int, Query(ge=0, le=2**62, description="Only events after this seq")] = 0,
) -> Listed[dict[str, Any]]:
    """List the events of a run, oldest first: plays, tasks, and each host's result of each.

    The messages of hosts need the role operator.
    """
    found, total = await control.database.read(
        lambda tx: playbook_run.list_events(tx, person, run_id, paging.limit, paging.offset, after, control.clock())
    )
    return paging.of(found, total)


@router.get("/{run_id}/output", response_class=Response, responses=TEXT)
async def get_playbook_run_output(
    run_id: str,
    person: AsPerson,
    control: Control,
    offset: Annotated[int, Query(ge=0, le=2**53, description="Bytes to skip")] = 0,
) -> Response:
    """Show a chunk of Ansible's output, with secrets masked; needs the role operator."""
    run = await control.database.read(
        lambda tx: output.readable(tx, person, run_id, "playbook", "output", control.clock())
    )
    if control.database.sqlite and run.claim != control.folders.home:
        raise Unavailable("The output is stored on the control plane that executed the run; request it there.")
    data = await asyncio.to_thread(_piece, control, run.id, offset)
    return Response(data, media_type="text/plain", headers={**HEADERS, "X-Run-Status": run.status})


def _find_playbook(control: State, request: PlaybookRunRequest) -> tuple[Entry, str]:
    require_ansible()
    require_readable(control.settings)
    entry = control.catalogue.find(request.playbook)
    return entry, control.catalogue.digest(entry, request.vars)


def _piece(control: State, run_id: str, offset: int) -> bytes:
    try:
        file: BinaryIO | None = control.folders.of(run_id).output.open("rb")
    except FileNotFoundError:  # another control plane may execute it
        file = outputs_of(control).open_file(run_id, OUTPUT)
    if file is None:
        raise NotFound("The run has printed nothing yet.")
    with file:
        file.seek(offset)
        return file.read(PIECE)
