"""Find an agent by id or host name."""

from typing import Any

from nanny_ops.cli.short_id import match
from nanny_ops.client import Client
from nanny_ops.errors import Conflict, NotFound


def find(client: Client, name: str) -> dict[str, Any]:
    """Return the agent with this id, else the active one with this host name, else the one with this id prefix.

    Raises NotFound, or Conflict if several match.
    """
    known = client.agents(100_000)
    if exact := [agent for agent in known if agent["agent_id"] == name]:
        return exact[0]
    found = [agent for agent in known if agent["hostname"] == name and agent["status"] != "revoked"]
    if not found and (whole := match(name, (agent["agent_id"] for agent in known))):
        found = [agent for agent in known if agent["agent_id"] == whole]
    if not found:
        raise NotFound(f"There is no agent '{name}'; 'nanny-ops agent list' shows all.")
    if len(found) > 1:
        raise Conflict(f"{len(found)} agents have the host name '{name}'; give an id from 'nanny-ops agent list'.")
    return found[0]
