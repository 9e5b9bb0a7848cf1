"""Client methods for agents."""

from __future__ import annotations

from typing import Any

from nanny_ops.client.call import PAGE, Calls, segment


class AgentCalls(Calls):
    """Methods of :class:`nanny_ops.client.Client` for agents."""

    def agents(self, limit: int = PAGE) -> list[dict[str, Any]]:
        """List agents by name."""
        return list(self._every("/api/agents", {}, limit))

    def agent(self, agent_id: str) -> dict[str, Any]:
        """Show an agent's status, with the policy of its machine. Raises NotFound."""
        return self._object("GET", f"/api/agents/{segment(agent_id)}", "agent_id")

    def revoke_agent(self, agent_id: str) -> dict[str, Any]:
        """Revoke an agent. Raises NotFound, Forbidden."""
        return self._object("POST", f"/api/agents/{segment(agent_id)}/revoke", "agent_id")

    def resume_agent(self, agent_id: str) -> dict[str, Any]:
        """Resume an agent's paused node. Raises NotFound, Forbidden."""
        return self._object("POST", f"/api/agents/{segment(agent_id)}/resume", "agent_id")

    def confirm_agent(self, agent_id: str) -> dict[str, Any]:
        """Let a duplicate get orders again. Raises NotFound, Forbidden, Conflict."""
        return self._object("POST", f"/api/agents/{segment(agent_id)}/confirm", "agent_id")
