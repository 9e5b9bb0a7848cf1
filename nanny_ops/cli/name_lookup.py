"""Names of machines, clusters and teams, shown instead of their ids."""

import re
from collections.abc import Callable, Mapping

from nanny_ops.client import Client
from nanny_ops.errors import NannyError

ID = re.compile(r"\b(agent|cluster|team|guest|node)-(?:[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|default)\b")
#: A page size that covers all rows.
ALL = 100_000


class Names:
    """Replaces ids by names, which are fetched at the first id of each kind."""

    def __init__(self, connect: Callable[[], Client]) -> None:
        """Take the means to connect to the control plane."""
        self._connect = connect
        self._known: dict[str, Mapping[str, str]] = {}

    def __call__(self, text: str) -> str:
        """Return the text with names; an id whose name is unknown or cannot be fetched is kept."""
        return ID.sub(lambda found: self._of(found[1]).get(found[0], found[0]), text)

    def _of(self, kind: str) -> Mapping[str, str]:
        if kind not in self._known:
            try:
                with self._connect() as client:
                    self._known[kind] = _names(client, kind)
            except NannyError:
                self._known[kind] = {}
        return self._known[kind]


def _names(client: Client, kind: str) -> Mapping[str, str]:
    if kind == "agent":
        return {agent["agent_id"]: agent["hostname"] for agent in client.agents(ALL)}
    if kind == "cluster":
        return {cluster["id"]: cluster["cluster_name"] for cluster in client.inventory("clusters", ALL)}
    if kind == "guest":
        return {guest["id"]: f"{guest['vmid']} {guest['name']}".strip() for guest in client.inventory("guests", ALL)}
    if kind == "node":
        return {node["id"]: node["name"] for node in client.inventory("nodes", ALL)}
    return {team.id: team.name for team in client.teams(ALL)}
