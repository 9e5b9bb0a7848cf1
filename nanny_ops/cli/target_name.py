"""Display names of targets: a guest by its VMID and name, a host by its name."""

from collections.abc import Iterable, Mapping
from typing import Any

from nanny_ops.client import Client

#: A page size that covers all rows.
ALL = 100_000
#: Maximum number of VMIDs per request.
BATCH_SIZE = 200


class Places:
    """The names of hosts and guests, as agents have reported them."""

    def __init__(self, client: Client, targets: Iterable[str]) -> None:
        """Fetch the names of some targets, such as ``lxc:101`` and ``host``."""
        vmids = sorted({target.partition(":")[2] for target in targets} - {""})
        self._hosts = {agent["agent_id"]: agent for agent in client.agents(ALL)}
        self._guests = {
            (guest["cluster"] or guest["agent_id"], guest["vmid"]): guest["name"]
            for start in range(0, len(vmids), BATCH_SIZE)
            for guest in client.inventory("guests", ALL, vmids=",".join(vmids[start : start + BATCH_SIZE]))
        }

    def host(self, agent_id: str) -> str:
        """Return the name of an agent's host, or the id of one that is not known."""
        return str(self._hosts.get(agent_id, {}).get("hostname") or agent_id)

    def target(self, agent_id: str, target: str) -> str:
        """Write ``lxc:101`` as ``101 web1``, and the host as its name."""
        _, _, vmid = target.partition(":")
        if not vmid:
            return self.host(agent_id) or target
        cluster = self._hosts.get(agent_id, {}).get("cluster") or agent_id  # a standalone node is its own scope
        return f"{vmid} {self._guests.get((cluster, int(vmid)), '')}".strip()

    def with_host(self, agent_id: str, target: str) -> str:
        """Format a target with its host: ``101 web1 on pve1``."""
        called, host = self.target(agent_id, target), self.host(agent_id)
        return called if host in (called, "") else f"{called} on {host}"

    def of(self, order: Mapping[str, Any]) -> dict[str, str]:
        """Return the cells ``where`` and ``host`` of an order."""
        agent_id = order["agent_id"]
        return {"where": self.target(agent_id, order["target"]), "host": self.host(agent_id)}
