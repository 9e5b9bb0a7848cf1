"""Client methods for teams; a team is named by its id or its name."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from nanny_ops.client.call import Calls, segment
from nanny_ops.client.lazy_module import LazyModule
from nanny_ops.client.user import ending

if TYPE_CHECKING:
    from nanny_ops.protocol import team as wire
else:
    wire = LazyModule("nanny_ops.protocol.team")


class TeamCalls(Calls):
    """Methods of :class:`nanny_ops.client.Client` for teams."""

    def teams(self, limit: int, **filters: str) -> list[wire.Team]:
        """List your teams by name; the filter is name."""
        return [self._record(wire.Team, row) for row in self._every("/api/teams", filters, limit)]

    def team(self, team: str) -> wire.TeamDetail:
        """Show a team with counts of what it owns. Raises NotFound."""
        return self._record(wire.TeamDetail, self._team("GET", team))

    def add_team(self, name: str) -> wire.TeamDetail:
        """Create a team. Raises Forbidden, ValidationFailed, Conflict."""
        return self._record(wire.TeamDetail, self._json(self._send("POST", "/api/teams", body={"name": name})))

    def rename_team(self, team: str, name: str) -> wire.TeamDetail:
        """Rename a team. Raises NotFound, Forbidden, ValidationFailed, Conflict."""
        return self._record(wire.TeamDetail, self._team("PATCH", team, body={"name": name}))

    def remove_team(self, team: str, *, purge: bool = False) -> wire.Team:
        """Remove a team that is empty, or with ``purge`` one that is not. Raises NotFound, Forbidden, Conflict."""
        query = {"purge": "true"} if purge else None
        return self._record(wire.Team, self._json(self._send("DELETE", f"/api/teams/{segment(team)}", query=query)))

    def members(self, team: str, limit: int) -> list[wire.Member]:
        """List the members of a team. Raises NotFound, Forbidden."""
        return [self._record(wire.Member, row) for row in self._every(f"/api/teams/{segment(team)}/members", {}, limit)]

    def join_team(self, team: str, email: str, role: str) -> wire.Member:
        """Give an account a role in a team. Raises NotFound, Forbidden, Conflict."""
        return self._record(wire.Member, self._team("PUT", team, f"/members/{segment(email)}", {"role": role}))

    def leave_team(self, team: str, email: str, *, end_left_behind: bool = False) -> wire.Member:
        """Remove an account from a team. Raises NotFound, Forbidden, Conflict."""
        path = f"/api/teams/{segment(team)}/members/{segment(email)}"
        answer = self._send("DELETE", path, query=ending(end_left_behind=end_left_behind))
        return self._record(wire.Member, self._json(answer))

    def team_key(self, team: str, *, renew: bool = False) -> wire.TeamKey:
        """Return the SSH key of a team's playbooks, created if missing. Raises NotFound, Forbidden, Conflict."""
        if renew:
            return self._record(wire.TeamKey, self._json(self._send("POST", f"/api/teams/{segment(team)}/ssh-key")))
        return self._record(wire.TeamKey, self._team("GET", team, "/ssh-key"))

    def move_agent(self, agent_id: str, team: str, *, cluster: bool = False) -> wire.AgentsMoved:
        """Move an agent to another team. Raises NotFound, Forbidden, Conflict."""
        path, body = f"/api/agents/{segment(agent_id)}/team", {"team_id": team, "cluster": cluster}
        return self._record(wire.AgentsMoved, self._json(self._send("PUT", path, body=body, repeatable=True)))

    def _team(self, method: str, team: str, rest: str = "", body: dict[str, str] | None = None) -> dict[str, Any]:
        path = f"/api/teams/{segment(team)}{rest}"
        return self._fields(self._send(method, path, body=body, repeatable=True))
