"""List, show, revoke, confirm and resume agents."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Annotated, Any

from fastapi import Query, Response

from nanny_ops.control.agents import agent_service, policies
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import agent_decision, agent_problem
from nanny_ops.control.http.caller import AsAgent, AsAnyone, AsPerson
from nanny_ops.control.http.page import IdPrefix, Listed, Paging
from nanny_ops.control.http.problem import FLAT
from nanny_ops.control.http.router import Router
from nanny_ops.control.orders import breaker, lifecycle
from nanny_ops.control.orders.capacity import bounds_of
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.state import Control, State
from nanny_ops.protocol.agents import agent as wire
from nanny_ops.protocol.agents.agent import AgentDetail
from nanny_ops.protocol.agents.enrollment import AgentStatus
from nanny_ops.protocol.agents.policy import PolicyReport

router = Router(tags=["agents"])
UNKNOWN: dict[int | str, dict[str, Any]] = {
    403: {"description": "The token belongs to another agent, or the role does not allow it"},
    404: {"description": "No such agent in your teams"},
}


@router.get("/api/agent/{agent_id}", responses={**FLAT, **UNKNOWN})
async def get_agent_status(agent_id: str, caller: AsAnyone, control: Control) -> AgentStatus:
    """Show the status of an agent, to itself or to users of its team."""
    now = control.clock()

    def fetch(tx: Tx) -> AgentStatus:
        found = agent_service.seen_by(tx, caller, agent_id)
        status = agent_service.status(found, now, agent_service.duplicated(tx, [found], now).get(found.id))
        return replace(status, problems=agent_problem.find(tx, [found])[found.id])

    return await control.database.read(fetch)


@router.post("/api/agent-policy", status_code=204, response_class=Response, responses=FLAT)
async def report_agent_policy(body: PolicyReport, agent: AsAgent, control: Control) -> Response:
    """Store the current policy of the agent's machine; readings repeat it from time to time."""
    await control.database.write(lambda tx: policies.ingest(tx, agent, body, control.clock()))
    return Response(status_code=204)


@router.get("/api/agents")
async def list_agents(
    person: AsPerson,
    control: Control,
    paging: Paging,
    hostname: Annotated[str, Query(max_length=255, description="Only on hosts of this name")] = "",
    id_prefix: IdPrefix = "",
) -> Listed[wire.Agent]:
    """List the agents of your teams by name, including revoked ones."""

    def fetch(tx: Tx) -> tuple[list[wire.Agent], int]:
        found, total = agent_store.page(tx, person.teams, paging.limit, paging.offset, hostname, id_prefix)
        return _shown(tx, found, control), total

    return paging.of(*await control.database.read(fetch))


@router.get("/api/agents/{agent_id}", responses=UNKNOWN)
async def get_agent(agent_id: str, person: AsPerson, control: Control) -> AgentDetail:
    """Show an agent with its last reported local policy; ``null`` if it has reported none."""

    def fetch(tx: Tx) -> AgentDetail:
        found = agent_service.seen_by(tx, person, agent_id)
        return AgentDetail(**vars(_shown(tx, [found], control)[0]), policy=policies.get_policy(tx, found))

    return await control.database.read(fetch)


@router.post("/api/agents/{agent_id}/revoke", responses=UNKNOWN)
async def revoke_agent(agent_id: str, person: AsPerson, control: Control) -> wire.Agent:
    """Revoke an agent: all its tokens get status 403, its streams are closed and its investigations cancelled."""

    def revoke(tx: Tx) -> list[wire.Agent]:
        agent = agent_decision.revoke(tx, person, agent_id, control.clock())
        # Other tasks may still be changing a guest, so they keep it locked until they expire.
        for order in order_store.open_of(tx, agent.id):
            if order.kind == "investigation":
                lifecycle.cancel(tx, order, "Its agent was revoked.", control.clock())
        return _shown(tx, [agent], control)

    found = await control.database.write(revoke)
    control.sessions.forget(agent_id)
    control.streams.close_owner(agent_id)  # also those that are not subscribed yet
    return found[0]


@router.post(
    "/api/agents/{agent_id}/confirm",
    responses={**UNKNOWN, 409: {"description": "It is revoked, or reports the node of another agent in a cluster"}},
)
async def confirm_agent(agent_id: str, person: AsPerson, control: Control) -> wire.Agent:
    """Let a duplicate get tasks again; it is flagged anew if its clone still runs. Needs the role operator."""
    found = await control.database.write(
        lambda tx: _shown(tx, [agent_decision.confirm(tx, person, agent_id, control.clock())], control)
    )
    return found[0]


@router.post("/api/agents/{agent_id}/resume", responses=UNKNOWN)
async def resume_agent(agent_id: str, person: AsPerson, control: Control) -> wire.Agent:
    """Resume a node that was paused after repeated failures, so that its tasks of rollouts continue. Needs operator."""
    found = await control.database.write(
        lambda tx: _shown(tx, [breaker.resume(tx, person, agent_id, control.clock())], control)
    )
    return found[0]


def _shown(tx: Tx, found: Sequence[Agent], control: State) -> list[wire.Agent]:
    now = control.clock()
    doubled, unread = agent_service.duplicated(tx, found, now), agent_service.unread(tx, found)
    resting = breaker.paused_nodes(tx, [agent.id for agent in found], bounds_of(control.settings).rest, now)
    shown = [
        agent_service.to_response(agent, now, doubled.get(agent.id), unread.get(agent.id, ()), resting.get(agent.id))
        for agent in found
    ]
    problems = agent_problem.find(tx, found)
    return [replace(agent, problems=problems[agent.agent_id]) for agent in shown]
