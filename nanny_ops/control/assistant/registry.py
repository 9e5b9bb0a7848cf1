"""All tools by name, for the supervisor, the API and the MCP server."""

from dataclasses import replace
from datetime import datetime
from functools import cache

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.assistant.fleet_view import FleetView, missing
from nanny_ops.control.assistant.run_state import Context
from nanny_ops.control.assistant.tool import Computation, Tool
from nanny_ops.control.assistant.tools import (
    activity,
    availability,
    backups,
    cost,
    cves,
    investigation,
    knowledge,
    load,
    logs,
    nodes,
    patching,
    placement,
    stored_results,
    time_to_fix,
    tuning,
    updates,
)
from nanny_ops.control.assistant.tools import (
    capacity as capacity_tools,
)
from nanny_ops.control.assistant.tools import (
    inventory as inventory_tools,
)
from nanny_ops.control.assistant.tools import (
    reboot as reboot_tools,
)
from nanny_ops.control.assistant.tools import (
    review as review_tools,
)
from nanny_ops.control.db.database import Tx
from nanny_ops.control.documents import corpus_builtin
from nanny_ops.control.manual import index as manual_index
from nanny_ops.control.settings import Settings
from nanny_ops.control.support.computation import compute
from nanny_ops.protocol.assistant import ToolInfo, ToolResult

_MODULES = (
    review_tools,
    inventory_tools,
    updates,
    cves,
    time_to_fix,
    backups,
    availability,
    nodes,
    load,
    capacity_tools,
    cost,
    placement,
    activity,
    stored_results,
    logs,
    knowledge,
    tuning,
    patching,
    reboot_tools,
    investigation,
)
TOOLS: dict[str, Tool] = {tool.name: tool for module in _MODULES for tool in module.TOOLS}


def find(name: str) -> Tool:
    """Return a tool. Raises NotFound."""
    if name not in TOOLS:
        raise missing("tool", name, TOOLS)
    return TOOLS[name]


@cache
def describe() -> list[ToolInfo]:
    """Return all tools with their schemas."""
    return [tool.describe() for tool in TOOLS.values()]


def call(tx: Tx, person: Person, settings: Settings, now: datetime, name: str, arguments: object) -> ToolResult:
    """Call a tool; nothing is written. Raises Forbidden, NotFound, ValidationFailed, Conflict."""
    limit, begun = _begin(FleetView(tx, person, settings, now), name, arguments)
    return _first_rows(begun() if callable(begun) else begun, limit)


async def read(context: Context, name: str, arguments: object) -> ToolResult:
    """Call a tool in a transaction of its own. Raises as :func:`call`, and RateLimited."""
    if find(name) in knowledge.TOOLS:
        await corpus_builtin.refresh(context.database, context.person.teams, context.clock())
        await manual_index.refresh(context.database, context.clock())
    limit, begun = await context.database.read(
        lambda tx: _begin(FleetView(tx, context.person, context.settings, context.clock()), name, arguments)
    )
    return _first_rows(await compute(context.person.id, begun) if callable(begun) else begun, limit)


def _begin(view: FleetView, name: str, arguments: object) -> tuple[int, ToolResult | Computation]:
    view.person.allow("read")
    tool = find(name)
    args = tool.parse(arguments)
    return args.limit, tool.run(view, args)


def _first_rows(result: ToolResult, limit: int) -> ToolResult:
    rows, advice = result.rows[:limit], result.recommendations[:limit]
    return replace(result, rows=rows, total=len(result.rows), recommendations=advice)
