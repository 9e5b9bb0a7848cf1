"""Where the guests of a drained node were last seen: an admin or HA may have moved one since the node's last reading.

This is only for showing. The steps decide by fresh readings.
"""

from collections.abc import Sequence
from dataclasses import replace

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import inventory_store
from nanny_ops.control.maintenance.drain import reading_of
from nanny_ops.control.orders.store import order_store
from nanny_ops.protocol.logic import drain_changes
from nanny_ops.protocol.maintenance import MaintenanceNode
from nanny_ops.protocol.text.clock import EPOCH


def with_moves(tx: Tx, nodes: Sequence[MaintenanceNode]) -> list[MaintenanceNode]:
    """Return the nodes with the migrations that the inventory has seen since their last readings."""
    return [_with_moves(tx, node) if node.drained else node for node in nodes]


def left(tx: Tx, nodes: Sequence[MaintenanceNode]) -> list[str]:
    """Return sentences on each setting and guest that is not as before the maintenance."""
    return drain_changes.left(with_moves(tx, nodes))


def _with_moves(tx: Tx, node: MaintenanceNode) -> MaintenanceNode:
    orders = order_store.get_many(tx, list(node.orders.values())).values()
    read_at = [
        order.finished_at for order in orders if order.kind == "drain" and order.finished_at and reading_of(order)
    ]
    agent = agent_store.find(tx, node.agent_id)
    if agent is None or not read_at or any(order.team_id != agent.team_id for order in orders):
        return node
    stated = [(guest.vmid, guest.location) for guest in node.guests]
    rows = inventory_store.guests_elsewhere(tx, agent.cluster_pk or agent.id, stated)
    # Both times count, since a report that has arrived after the reading may have been made before it.
    moves = {row.vmid: row.node for row in rows if min(row.moved_at or EPOCH, row.told_at or EPOCH) > max(read_at)}
    return replace(
        node, guests=[replace(guest, location=moves.get(guest.vmid, guest.location)) for guest in node.guests]
    )
