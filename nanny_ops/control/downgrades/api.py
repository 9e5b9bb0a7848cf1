"""Downgrades: plan, place, read, and answer the questions of a search."""

from typing import TYPE_CHECKING, Annotated, Any

from fastapi import Body, Response

from nanny_ops.control.accounts import audit
from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades import kind as downgrade_kind
from nanny_ops.control.downgrades import plan as downgrade_plan
from nanny_ops.control.downgrades.search import answers
from nanny_ops.control.http import agent_query
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.router import Router
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.api.order import Key, Route, add_routes, strict
from nanny_ops.control.state import Control
from nanny_ops.protocol.downgrade_run import DowngradePlan, DowngradeRequest, DowngradeRun, SearchAnswer

if TYPE_CHECKING:
    Request = DowngradeRequest
    Answer = SearchAnswer
else:
    Request = strict(DowngradeRequest)
    Answer = strict(SearchAnswer)

router = Router(prefix="/api/downgrades", tags=["patches"])
EXAMPLES: dict[str, Any] = {
    "one update": {"value": {"guest": "web1", "packages": ["nginx"]}},
    "a search": {"value": {"agent_id": "agent-123", "vmid": 101, "search": True}},
}
Sent = Annotated[Request, Body(openapi_examples=EXAMPLES)]
PLAN_RESPONSES: dict[int | str, dict[str, Any]] = {
    403: {"description": "The role does not allow it"},
    404: {"description": "No such agent"},
    409: {"description": "The guest is gone, or a template"},
}
CREATE_RESPONSES: dict[int | str, dict[str, Any]] = {
    200: {"description": "The downgrade that the same Idempotency-Key created before", "model": DowngradeRun},
    400: {"description": "No shipped script fits the target"},
    403: {"description": "The role does not allow it"},
    404: {"description": "No such agent"},
    409: {
        "description": "An update cannot be downgraded (details.refusal), the agent or its policy does not allow it, "
        "the target has an open downgrade, or the key was used for another request"
    },
}
ANSWER_RESPONSES: dict[int | str, dict[str, Any]] = {
    403: {"description": "The role does not allow it"},
    404: {"description": "No such task"},
    409: {"description": "The search is not waiting for the result of this test"},
}


@router.post("/plan", responses=PLAN_RESPONSES)
async def plan_downgrade(body: Sent, person: AsPerson, control: Control) -> DowngradePlan:
    """List the recent updates of a target, and say what a request would do; needs the role operator."""

    def read(tx: Tx) -> DowngradePlan:
        order_service.get_agent(tx, person, body.agent_id)
        return downgrade_plan.show(tx, person, body, control.settings, control.clock())

    return await control.database.read(read)


@router.post("", status_code=201, responses=CREATE_RESPONSES)
async def create_downgrade(
    body: Sent, person: AsPerson, control: Control, response: Response, idempotency_key: Key = ""
) -> DowngradeRun:
    """Downgrade recent updates and keep the data, or search for the faulty update; needs the role operator."""
    order, new = await agent_query.place(
        control, lambda tx: downgrade_kind.place(tx, person, body, idempotency_key, control.settings, control.clock())
    )
    response.status_code = 201 if new else 200
    response.headers["Location"] = f"{router.prefix}/{order.id}"
    return downgrade_kind.KIND.to_response(order)


@router.post("/{order_id}/answer", responses=ANSWER_RESPONSES)
async def answer_search(order_id: str, body: Answer, person: AsPerson, control: Control) -> DowngradeRun:
    """Give a search with ``ask`` the result of the test that it waits for; idempotent, and needs the role operator."""

    def write(tx: Tx) -> DowngradeRun:
        order, now = order_service.get(tx, person, order_id, "downgrade"), control.clock()
        person.require(order.team_id, "operator", "patch")
        order = answers.answer(tx, order, SearchAnswer(step=body.step, result=body.result), now)
        audit.note(tx, "downgrade.answer", order.id, now, order.team_id, step=body.step, result=body.result)
        return downgrade_kind.KIND.to_response(order)

    return await control.database.write(write)


add_routes(router, "downgrade", get=Route("Show a downgrade with its result.", {404: {"description": "No such task"}}))
