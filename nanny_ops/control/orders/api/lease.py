"""Routes for agents: list open operations, claim them, renew their leases, and give back those that were lost."""

from typing import Annotated, Any, Literal

from fastapi import Query

from nanny_ops.control.http.caller import AsAgent
from nanny_ops.control.http.problem import FLAT
from nanny_ops.control.http.router import Router
from nanny_ops.control.orders import leases, lifecycle, recovery
from nanny_ops.control.orders.capacity import bounds_of
from nanny_ops.control.schedules import lost_run
from nanny_ops.control.state import Control, State
from nanny_ops.errors import Forbidden, TargetBusy
from nanny_ops.protocol.agents.recovery import KnownOrders, LostOrders, RecoveredOrder
from nanny_ops.protocol.operation import Ack, AckAnswer, OpenOperations, Renew

router = Router(tags=["operations"], responses=FLAT)
ANSWERS: dict[int | str, dict[str, Any]] = {
    403: {"description": "Another agent's task"},
    404: {"description": "No such task"},
}
WAITS = {
    **ANSWERS,
    423: {"description": "The target is busy, too many tasks run, or another claim holds the lease; see Retry-After"},
}
FENCED = {**ANSWERS, 409: {"description": "Another claim holds the lease"}}


@router.get("/api/agent/{agent_id}/operations", responses=ANSWERS)
async def list_open_operations(
    agent_id: str, agent: AsAgent, control: Control, _state: Annotated[Literal["open"], Query(alias="state")] = "open"
) -> OpenOperations:
    """List the agent's open operations, oldest first; each item is a channel and a record."""
    if agent_id != agent.id:
        raise Forbidden("An agent may only ask for its own tasks.")
    return OpenOperations(items=await control.streams.open_orders.get(agent.id))


@router.post("/api/operations/{operation_id}/ack", responses=WAITS)
async def acknowledge_operation(operation_id: str, body: Ack, agent: AsAgent, control: Control) -> AckAnswer:
    """Record that the agent has received the task, or start it; ``proceed`` says whether the agent should continue."""
    bounds, hold = bounds_of(control.settings), control.own_reading.wait_reason
    reply = await control.database.write(
        lambda tx: leases.acknowledge(tx, agent, operation_id, body, control.clock(), bounds, hold=hold)
    )
    return to_answer(control, reply)


@router.post("/api/operations/{operation_id}/renew", responses=FENCED)
async def renew_operation_lease(
    operation_id: str, agent: AsAgent, control: Control, body: Renew | None = None
) -> AckAnswer:
    """Renew the lease of a running operation; ``proceed`` says whether the agent should continue."""
    renewal, now = body or Renew(), control.clock()
    return await control.database.write(lambda tx: leases.renew(tx, agent, operation_id, renewal, now))


@router.post("/api/operations/lost")
async def find_lost_operations(body: KnownOrders, agent: AsAgent, control: Control) -> LostOrders:
    """List those of the agent's tasks that have no result here, as after a restore from a backup."""
    days, now = control.settings.operation_retention_days, control.clock()
    return LostOrders(ids=await control.database.read(lambda tx: recovery.find_lost(tx, agent, body, days, now)))


@router.post("/api/operations/{operation_id}/recover", responses=ANSWERS)
async def recover_operation(operation_id: str, body: RecoveredOrder, agent: AsAgent, control: Control) -> AckAnswer:
    """Record a lost task that the agent has begun, so that its result is accepted. Idempotent."""
    answer = await control.database.write(lambda tx: recovery.recover(tx, agent, operation_id, body, control.clock()))
    await control.database.write(lambda tx: lost_run.correct(tx, operation_id, control.clock()))
    return answer


def to_answer(control: State, reply: leases.Reply) -> AckAnswer:
    """Return the response for a reply, and count an ended order. Raises the reply's error if the agent must wait."""
    if reply.ended is not None:
        lifecycle.count_end(control.counts, reply.ended)
    if reply.answer is None:
        control.counts.deferrals.labels(reply.bound).inc()
        raise reply.wait or TargetBusy
    return reply.answer
