"""Client methods for the assistant's tools."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from nanny_ops.client.call import Calls, segment
from nanny_ops.client.lazy_module import LazyModule

if TYPE_CHECKING:
    from nanny_ops.protocol import assistant as wire
    from nanny_ops.protocol import run as wire_run
else:
    wire, wire_run = LazyModule("nanny_ops.protocol.assistant"), LazyModule("nanny_ops.protocol.run")


class ToolCalls(Calls):
    """Methods of :class:`nanny_ops.client.Client` for tools."""

    def tools(self) -> list[wire.ToolInfo]:
        """List the tools."""
        return self._records(wire.ToolInfo, "/api/tools")

    def call_tool(self, name: str, arguments: Mapping[str, Any]) -> wire.ToolResult:
        """Call a tool; nothing is changed. Raises NotFound, ValidationFailed."""
        answer = self._send("POST", f"/api/tools/{segment(name)}", body=dict(arguments), repeatable=True)
        return self._record(wire.ToolResult, self._json(answer))

    def propose_tool(self, name: str, arguments: Mapping[str, Any]) -> wire_run.AgentAnswer:
        """Store a tool's actions as a run that awaits approval. Raises NotFound, ValidationFailed."""
        answer = self._send("POST", f"/api/tools/{segment(name)}/proposals", body=dict(arguments))
        return self._record(wire_run.AgentAnswer, self._json(answer))
