"""The assistant's tools: list, call, and turn a call into a plan that awaits approval."""

from dataclasses import asdict, dataclass
from functools import partial
from typing import Annotated, Any

from fastapi import Body, Depends, Request

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.assistant.run_state import Context
from nanny_ops.control.chat.api import turn as turn_api
from nanny_ops.control.chat.turn import Question
from nanny_ops.control.http import agent_query
from nanny_ops.control.http.access import count_request
from nanny_ops.control.http.caller import reader
from nanny_ops.control.http.limit import admit
from nanny_ops.control.http.router import Router
from nanny_ops.control.investigations import assisted
from nanny_ops.control.state import state_of
from nanny_ops.control.support.limit import EXECUTION
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.assistant import ToolCall, ToolInfo, ToolResult
from nanny_ops.protocol.run import AgentAnswer

router = Router(prefix="/api/tools", tags=["assistant"])
Arguments = Annotated[
    dict[str, Any] | None, Body(examples=[{"tags": ["prod"]}], description="See the tool's input_schema")
]
REFUSED: dict[int | str, dict[str, Any]] = {
    404: {"description": "No such tool, or nothing matches the arguments"},
    409: {"description": "The target's state does not allow it"},
}


@dataclass(frozen=True)
class Toolbox:
    """The tools as the sender of a request may use them; they are loaded at the first such request."""

    request: Request
    person: Person

    async def tools(self) -> list[ToolInfo]:
        """Return the tools; those that investigate only for a token that was made for them."""
        from nanny_ops.control.assistant import investigating, registry

        return registry.describe() + (investigating.describe() if assisted.has_scope(self.person) else [])

    async def call(self, name: str, arguments: dict[str, Any]) -> ToolResult:
        """Call a tool. Raises Forbidden, NotFound, ValidationFailed, Conflict."""
        from nanny_ops.control.assistant import investigating, registry

        control = state_of(self.request)
        if name in investigating.TOOLS:
            call = investigating.Call(
                person=self.person,
                database=control.database,
                settings=control.settings,
                clock=control.clock,
                planner=control.investigator.planner,
                place=partial(agent_query.place, control),
            )
            return await investigating.run(call, name, arguments)
        context = Context(database=control.database, settings=control.settings, clock=control.clock, person=self.person)
        return await registry.read(context, name, arguments)

    async def propose(self, name: str, arguments: dict[str, Any]) -> AgentAnswer:
        """Start a run with one call in a new thread, and return its plan. Raises as :meth:`call`, and RateLimited."""
        from nanny_ops.control.assistant import investigating, registry

        control = state_of(self.request)
        if name in investigating.TOOLS or registry.find(name).execute is None:
            raise ValidationFailed(f"{name} only reads; call it with POST {router.prefix}/{name}.")
        await self.call(name, arguments)  # a refusal is the caller's error, not an answer in a thread
        admit(self.request.scope, control.limits.hit(EXECUTION, "execution", self.person.id))
        question = Question(text=f"Proposal: {name}", calls=[asdict(ToolCall(tool=name, arguments=arguments))])
        return await turn_api.wait(control, self.person, await turn_api.send(control, self.person, question))


async def _toolbox(request: Request) -> Toolbox:
    person = await reader(request)
    count_request(request, person.id)
    return Toolbox(request, person)


Tools = Annotated[Toolbox, Depends(_toolbox)]


@router.get("")
async def list_tools(toolbox: Tools) -> list[ToolInfo]:
    """List the tools, each with the JSON schema of its arguments."""
    return await toolbox.tools()


@router.post("/{name}", responses=REFUSED)
async def run_tool(name: str, toolbox: Tools, arguments: Arguments = None) -> ToolResult:
    """Call a tool. Nothing is changed: a tool that is not read-only returns a preview of its actions.

    ``investigate`` and ``run_diagnostics`` run read-only commands, and need a token with the scope investigate.
    """
    return await toolbox.call(name, arguments or {})


@router.post("/{name}/proposals", status_code=201, responses=REFUSED)
async def create_tool_proposal(name: str, toolbox: Tools, arguments: Arguments = None) -> AgentAnswer:
    """Store a tool's actions as a run that awaits approval."""
    return await toolbox.propose(name, arguments or {})
