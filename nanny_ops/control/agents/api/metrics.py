"""Host metrics: ingest from agents, list for users."""

from datetime import datetime
from functools import partial
from typing import Annotated, Any

from fastapi import Query, Request, Response
from pydantic import RootModel
from starlette.types import Scope

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents import agent_service
from nanny_ops.control.agents import metrics as agent_metrics
from nanny_ops.control.http.admission import read_body
from nanny_ops.control.http.body_limit import REPORT, SIGN_IN
from nanny_ops.control.http.caller import AsPerson, bearer, only_agent
from nanny_ops.control.http.limit import admit
from nanny_ops.control.http.page import Listed
from nanny_ops.control.http.problem import FLAT
from nanny_ops.control.http.request_body import Record, read
from nanny_ops.control.http.router import Router
from nanny_ops.control.state import Control, State, set_dialect
from nanny_ops.errors import NotFound
from nanny_ops.protocol.agents.dialect import API_V1
from nanny_ops.protocol.agents.metrics import Accepted, SystemMetrics

router = Router(tags=["metrics"])
READING = Record(
    SystemMetrics,
    {
        "agent_id": "agent-550e8400-e29b-41d4-a716-446655440000",
        "timestamp": "2026-01-31T02:00:00Z",
        "hostname": "pve1",
        "platform": "debian",
        "platform_family": "debian",
        "platform_version": "12.8",
        "kernel_version": "6.8.12-4-pve",
        "cpu_usage": 12.5,
        "cpu_cores": 16,
        "memory_usage": 31234.5,
        "memory_total": 68719476736,
        "memory_used": 32751652864,
        "memory_free": 4294967296,
        "memory_available": 35433480192,
        "disk_usage": 71.4,
        "disk_total": 536870912000,
        "disk_used": 363998478336,
        "disk_free": 146028888064,
    },
    strict=True,
)


class Reading(RootModel[dict[str, Any]]):
    """One reading of a host: fields of SystemMetrics, without those that its agent did not send."""


ACCEPTED_BODY = b'{"success":true,"message":"Metrics ingested successfully"}'
REFUSALS: dict[int | str, dict[str, Any]] = {
    200: {"description": "Written", "model": Accepted},
    400: {"description": "The body is not JSON, or a field has a wrong value; details name it"},
    401: {"description": "No valid token"},
    403: {"description": "The token belongs to a user or another agent, or the agent is revoked"},
    404: {"description": "The action names an agent that is not in your teams"},
    409: {"description": "The current state does not allow the action"},
    413: {"description": "More than 1 MiB"},
    429: {"description": "Too many readings in a minute, new or backfilled, or the control plane is busy"},
}
UNKNOWN: dict[int | str, dict[str, Any]] = {404: {"description": "No such agent in your teams, or no reading"}}
Instant = Annotated[str | None, Query(max_length=64, description="ISO 8601", examples=["2026-01-31T02:00:00Z"])]


@router.post("/api/agent", responses={**FLAT, **REFUSALS}, response_class=Response)
@READING.is_body_of
async def ingest_metrics(request: Request, control: Control) -> Response:
    """Store one reading of a host. The response is sent after the commit; a repeated timestamp is stored once.

    A body with an ``action`` comes from NannyAgent, and is answered in its format.
    """
    length = request.headers.get("content-length")
    if length is not None and int(length) <= SIGN_IN.size:  # anybody may send this much
        raw = await read(request.receive, length, SIGN_IN)
    else:
        raw = await read_body(request, REPORT, strangers=True)
    if (action := control.legacy.read_action(raw)) is not None:
        return await control.legacy.answer_action(request, action, partial(_keep, control, request.scope))
    caller, _ = await control.sessions.resolve(bearer(request.headers.get("authorization")), control.clock())
    request.state.principal = caller
    agent = only_agent(caller)
    agent_metrics.shed(control.overload, agent, raw, control.clock())
    await _keep(control, request.scope, agent, READING.parse(raw), raw)
    if agent.dialect != API_V1:
        await set_dialect(control, agent.id, API_V1)
    return Response(ACCEPTED_BODY, media_type="application/json")


async def _keep(control: State, scope: Scope, caller: HostAgent, reading: SystemMetrics, raw: bytes) -> None:
    now = control.clock()

    def within_limits(at: datetime) -> None:
        admit(scope, control.limits.reading(caller.id, at.timestamp(), now.timestamp()))

    await control.readings.ingest(control.database, caller, reading, raw, now, within_limits)


@router.get("/api/agent/{agent_id}/metrics", responses={**UNKNOWN, 200: {"model": Listed[Reading]}})
async def list_agent_metrics(
    agent_id: str,
    caller: AsPerson,
    control: Control,
    since: Instant = None,
    until: Instant = None,
    limit: Annotated[int, Query(ge=1, le=500)] = 50,
    offset: Annotated[int, Query(ge=0, le=2**31)] = 0,
) -> Response:
    """List the readings of an agent, newest first, from ``since`` up to, but not including, ``until``."""
    between = agent_metrics.between(since, until)
    found, total = await control.database.read(
        lambda tx: agent_metrics.page(tx, agent_service.seen_by(tx, caller, agent_id), between, limit, offset)
    )
    head = f'{{"total":{total},"limit":{limit},"offset":{offset},"items":['.encode()
    body = head + b",".join(map(agent_metrics.to_response, found)) + b"]}"
    return Response(body, media_type="application/json", headers={"X-Total-Count": str(total)})


@router.get("/api/agent/{agent_id}/metrics/latest", responses={**UNKNOWN, 200: {"model": Reading}})
async def get_latest_agent_metrics(agent_id: str, caller: AsPerson, control: Control) -> Response:
    """Show the newest reading of an agent."""
    found, _ = await control.database.read(
        lambda tx: agent_metrics.page(tx, agent_service.seen_by(tx, caller, agent_id), (None, None), 1, 0)
    )
    if not found:
        raise NotFound("No metrics of this agent are stored.")
    return Response(agent_metrics.to_response(found[0]), media_type="application/json")
