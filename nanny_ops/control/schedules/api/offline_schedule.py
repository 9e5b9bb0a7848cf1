"""The signed schedule of an agent, and its report of orders that it started by itself."""

from typing import Annotated, Any

from fastapi import Body

from nanny_ops.control.http.caller import AsAgent
from nanny_ops.control.http.problem import FLAT
from nanny_ops.control.http.router import Router
from nanny_ops.control.schedules import offline_schedule
from nanny_ops.control.state import Control
from nanny_ops.protocol.agents.offline_schedule import PATH, OfflineScheduleRequest, OfflineStart, SignedSchedule
from nanny_ops.protocol.operation import AckAnswer

router = Router(prefix=PATH, tags=["schedules"])
FIRST: dict[str, Any] = {"the first request": {"value": {"version": ""}}}
START: dict[str, Any] = {"a start": {"value": {"claim": "5f1c0b7e9a2d4c36", "started_at": "2027-01-02T01:00:07Z"}}}


@router.post("", responses=FLAT)
async def issue_agent_schedule(
    body: Annotated[OfflineScheduleRequest, Body(openapi_examples=FIRST)], agent: AsAgent, control: Control
) -> SignedSchedule:
    """Sign the tasks that the agent may start while it cannot reach the control plane."""
    if body.version == await control.database.read(lambda tx: offline_schedule.version(tx, agent, control.clock())):
        return SignedSchedule(version=body.version)
    return await control.database.write(lambda tx: offline_schedule.issue(tx, agent, control.signer, control.clock()))


@router.post("/{order_id}/start", responses={**FLAT, 404: {"description": "No such task was signed for the agent"}})
async def report_offline_start(
    order_id: str, body: Annotated[OfflineStart, Body(openapi_examples=START)], agent: AsAgent, control: Control
) -> AckAnswer:
    """Record a task that the agent started from its schedule, so that it can send the result; idempotent."""
    return await control.database.write(lambda tx: offline_schedule.adopt(tx, agent, order_id, body, control.clock()))
