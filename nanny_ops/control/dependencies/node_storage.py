"""The running guests that lose their disks while a node, or a guest of that node, is down."""

from collections.abc import Collection

from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.dependencies import storage_server, store
from nanny_ops.control.fleet.store import inventory_store
from nanny_ops.control.support.name_list import join_names


def reboot_objection(tx: Tx, agent: Agent) -> str:
    """Return why a node must not go down with the guests that the inventory has on it; empty if it may."""
    reporter = inventory_store.reporters_by_agent(tx, [agent.id]).get(agent.id)
    if agent.cluster_pk is None or reporter is None:
        return ""
    guests = store.guests_of(tx, agent.team_id, agent.cluster_pk)
    here = [guest.vmid for guest in guests if guest.node == reporter.node and guest.status != "stopped"]
    return " ".join(cut_off_by_reboot(tx, agent, here))


def cut_off_by_reboot(tx: Tx, agent: Agent, stopping: Collection[int]) -> list[str]:
    """Return a sentence for the node and for each guest that stops with it, if guests elsewhere have disks there."""
    if agent.cluster_pk is None:
        return []
    found = _sentence("The node", storage_server.served_by_node(tx, agent), stopping)
    for vmid in stopping:
        found += _sentence(f"Guest {vmid}", storage_server.served_by(tx, agent.cluster_pk, vmid), stopping)
    return found


def cut_off_by_restart(tx: Tx, agent: Agent, vmid: int) -> list[str]:
    """Return a sentence if a container, which stops for its migration, serves the disks of running guests."""
    return _sentence(f"Guest {vmid}", storage_server.served_by(tx, agent.cluster_pk or agent.id, vmid), ())


def _sentence(server: str, served: storage_server.Served, stopping: Collection[int]) -> list[str]:
    if names := [guest.name for guest in served.running if guest.vmid not in stopping]:
        return [f"{server} would go down, and serves the disks of running guests; first stop {join_names(names)}."]
    if names := [guest.name for guest in served.unread if guest.vmid not in stopping]:
        advice = "Stop them, or have an agent on their node report them."
        return [f"{server} would go down, and may serve guests whose disks are unknown: {join_names(names)}. {advice}"]
    return []
