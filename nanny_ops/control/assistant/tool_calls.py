"""Make the calls of one step, each with its pair of events."""

import asyncio
import random
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field, replace
from typing import Any, TypeVar

from msgspec import to_builtins

from nanny_ops.control.assistant import registry
from nanny_ops.control.assistant.fleet_view import FleetView
from nanny_ops.control.assistant.run_state import PREVIOUS, STEPS, Context, Emit, RunState
from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders.store import order_store
from nanny_ops.errors import Conflict, NannyError
from nanny_ops.protocol.assistant import Action, ActionOutcome, Evidence, ToolCall, ToolResult
from nanny_ops.protocol.operation import ENDED, Status
from nanny_ops.protocol.run import TOOL_CALL, TOOL_RESULT

T = TypeVar("T")
MAX_CALLS = 12
#: Seconds before each further attempt after a failure of the database.
BACKOFF = (0.2, 1.0)
#: Seconds that a run waits for an agent to begin an investigation and to end it, and between two polls. The next
#: message of the thread waits as long.
START_WAIT, END_WAIT, POLL = 2.0, 15.0, 0.25


def execute_action(tx: Tx, context: Context, action: Action) -> ActionOutcome:
    """Execute an approved action as the context's user. Raises Forbidden, and Conflict for an outdated plan."""
    context.person.require(action.team_id, "operator", "patch")
    execute = registry.find(action.tool).execute
    if execute is None:
        raise Conflict("This step is advice; perform it yourself.")
    view = FleetView(tx, context.person.within(action.team_id), context.settings, context.clock())
    return execute(view, action, f"{context.run_id}/{action.step_id}")


@dataclass
class ToolCalls:
    """The calls of a step. ``limit`` says which limit has ended them early."""

    context: Context
    state: RunState
    step: str
    emit: Emit
    deadline: float
    evidence: list[Evidence] = field(default_factory=list)
    limit: str = ""

    async def make(self, call: ToolCall) -> None:
        """Call a tool; a refusal becomes its result. Raises NannyError if the control plane keeps failing."""
        earlier = [*self.state.evidence, *self.evidence]
        if len(earlier) >= MAX_CALLS:
            self.limit = f"A question may call {MAX_CALLS} tools; ask the rest separately."
        elif time.monotonic() >= self.deadline:
            self.limit = "The time limit was reached."
        if self.limit:
            return
        if call.arguments.get("targets") == [PREVIOUS] and (found := self.state.found_by(earlier)):
            call = replace(call, arguments={**call.arguments, "targets": found})
        key, started = f"E{len(earlier) + 1}", time.monotonic()
        event: dict[str, Any] = {
            "tool_call_id": f"{self.context.run_id}-{key}",
            "tool_name": call.tool,
            "sub_agent_name": STEPS[self.step],
        }
        await self.emit(TOOL_CALL, {**event, "tool_args": call.arguments})
        failure = None
        try:
            async with asyncio.timeout(self.deadline - started):
                result = await retry(lambda: self._call(call, key))
        except TimeoutError:
            self.limit = "The time limit was reached."
            result = ToolResult(status="error", summary=f"{call.tool} did not finish.")
        except NannyError as error:
            result, failure = ToolResult(status="error", summary=error.message), error
        self.evidence.append(Evidence(id=key, tool=call.tool, arguments=call.arguments, result=result))
        event |= {"result": to_builtins(result), "success": result.status != "error"}
        await self.emit(TOOL_RESULT, {**event, "duration_ms": round((time.monotonic() - started) * 1000, 1)})
        if failure and is_transient(failure):
            raise failure

    async def _call(self, call: ToolCall, key: str) -> ToolResult:
        if call.arguments.get("targets") == [PREVIOUS]:  # no targets at all would select the whole fleet
            return ToolResult(summary="That leaves no host or guest for the rest of the question.")
        result = await registry.read(self.context, call.tool, call.arguments)
        triage = self.state.results.triage
        # An investigation only reads, so an operator's request starts it; a program's or model's needs an approval.
        if (
            self.state.calls
            or (triage and triage.provider != "rules")
            or [item.kind for item in result.actions] != ["investigation"]
        ):
            return result
        action = replace(result.actions[0], step_id=key)
        outcome = await self.context.database.write(lambda tx: execute_action(tx, self.context, action))
        if call.tool == "start_investigation":
            await self._await_diagnosis(outcome.ids[0])
        status = await registry.read(self.context, "investigation_status", {"investigation_id": outcome.ids[0]})
        return (
            replace(status, summary=f"{outcome.message} {status.summary}")
            if call.tool == "tell_investigation"
            else status
        )

    async def _await_diagnosis(self, key: str) -> None:
        started = time.monotonic()
        while (
            order := await self.context.database.read(lambda tx: order_store.find(tx, key))
        ) and order.status not in ENDED:
            if time.monotonic() - started >= (END_WAIT if order.status == Status.RUNNING else START_WAIT):
                return
            await asyncio.sleep(POLL)


def is_transient(error: NannyError) -> bool:
    """Return whether an error is the control plane's, and not a refusal of the request."""
    return error.status >= 500


async def retry(attempt: Callable[[], Awaitable[T]]) -> T:
    """Repeat an attempt after transient errors."""
    for pause in BACKOFF:
        try:
            return await attempt()
        except NannyError as error:
            if not is_transient(error):
                raise
        await asyncio.sleep(pause * random.uniform(0.5, 1))  # noqa: S311  jitter
    return await attempt()
