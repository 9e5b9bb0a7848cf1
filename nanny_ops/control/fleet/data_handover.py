"""Move the data of an agent to the cluster that it joins, or to the new agent after its machine was enrolled again.

Outside a cluster, nodes and guests belong to the agent that reports them, so a machine that is enrolled again would
have each guest twice. The new agent takes over the data of the old one, by the rules of :func:`is_same_machine`.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.admission import QUIET, is_same_host, may_replace
from nanny_ops.control.fleet.store import (
    fact_store,
    inventory_store,
    patch_status_store,
    proxmox_store,
    snapshot_store,
    storage_store,
    task_store,
    usage_store,
)
from nanny_ops.control.fleet.store.proxmox_store import Node
from nanny_ops.control.guests import succession
from nanny_ops.control.guests.store import record_store
from nanny_ops.control.holds.store import hold_store
from nanny_ops.control.update_status.store import package_store
from nanny_ops.protocol.agents.enrollment import OFFLINE_AFTER
from nanny_ops.protocol.text.clock import EPOCH, SECOND

#: The certificate that identifies a cluster, or a node outside one.
AUTHORITY = "pve-root-ca.pem"


@dataclass(frozen=True)
class Machine:
    """A node outside a cluster; ``authority`` is the fingerprint of its root CA, empty if unknown."""

    name: str
    ip: str
    authority: str

    def may_be(self, other: "Machine") -> bool:
        """Return whether a node of the same name has this address, and no other root CA."""
        return bool(self.ip) and self.ip == other.ip and len({self.authority, other.authority} - {""}) < 2


def machine(node: Node) -> Machine:
    """Return the identity of a stored node."""
    return Machine(node.name, node.ip, authority(node.body))


def authority(body: Mapping[str, Any]) -> str:
    """Return the fingerprint of the root CA in a node's body, empty if it has none."""
    found = [
        certificate.get("fingerprint")
        for certificate in body.get("certificates") or ()
        if certificate.get("file") == AUTHORITY
    ]
    return str(found[0] or "") if found else ""


def is_same_machine(former: Agent | None, other: Machine, own: Machine, since: datetime, at: datetime) -> bool:
    """Check whether an agent replaces a former one whose node has the same name.

    A revoked agent is replaced unless it is known to be another machine. A silent one must have the same address or
    root CA. One that reported recently may be a second machine of that name: it must have been silent ``since`` the
    new agent came, with the same address and root CA; if the CA is unknown, it must have missed two readings.
    """
    same_place = other.ip == own.ip
    same_ca = bool(own.authority) and other.authority == own.authority
    other_ca = bool(own.authority and other.authority) and not same_ca
    if former is None or former.status == "revoked":
        return same_place or not other_ca
    last_seen = former.last_seen or EPOCH
    if at - last_seen > OFFLINE_AFTER * SECOND:
        return same_place or same_ca
    is_quiet = same_ca or (not other_ca and at - last_seen >= QUIET * SECOND)
    return bool(own.ip) and same_place and last_seen <= since and is_quiet


def take_over(tx: Tx, agent_id: str, team_id: str, own: Machine, at: datetime) -> None:
    """Move data of earlier identities of the same machine to an agent outside a cluster."""
    for node in proxmox_store.standalone_nodes(tx, team_id, own.name, except_agent=agent_id):
        former, agent = agent_store.find(tx, node.scope), agent_store.find(tx, agent_id)
        if former and agent and former.status != "revoked" and not may_replace(tx, agent, former, at):
            continue
        if is_same_machine(former, machine(node), own, _last_active_at(tx, agent_id), at):
            _move_packages(tx, former, agent)
            merge_scope(tx, node.scope, agent_id, None, at)


def succeed(tx: Tx, agent_id: str, scope: str, node: str) -> None:
    """Move data of former agents on the same node of a cluster, where the node's name identifies the machine.

    Agents that have reported since the new one came keep theirs.
    """
    for last in inventory_store.reporters_on(tx, scope, node, except_agent=agent_id):
        former = agent_store.find(tx, last.agent_id)
        if former is not None and (
            former.status == "revoked" or (former.last_seen or EPOCH) <= _last_active_at(tx, agent_id)
        ):
            _move_packages(tx, former, agent_store.find(tx, agent_id))
            inventory_store.delete_reporter(tx, former.id)


def hand_over(tx: Tx, former: Agent, at: datetime) -> None:
    """Move data of a revoked agent to the agent that its machine was enrolled as since, if there is one."""
    for other in proxmox_store.nodes_in(tx, former.id):
        for node in proxmox_store.standalone_nodes(tx, former.team_id, other.name, except_agent=former.id):
            successor = agent_store.find(tx, node.scope)
            is_active = successor is not None and successor.status != "revoked"
            if is_active and is_same_machine(former, machine(other), machine(node), at, at):
                _move_packages(tx, former, successor)
                merge_scope(tx, former.id, node.scope, None, at)
                return


def give_back(tx: Tx, agent_id: str, holder_id: str, node: str, now: datetime) -> None:
    """Take a node from an agent, and return what it has taken over from the node's holder."""
    agent, holder = agent_store.find(tx, agent_id), agent_store.find(tx, holder_id)
    if agent is None or holder is None:
        return
    if holder.cluster_pk is None:
        if proxmox_store.known_node(tx, holder.id, node) is None:
            _move_packages(tx, agent, holder)
            merge_scope(tx, agent.id, holder.id, None, now)
    elif any(
        last.agent_id == agent.id for last in inventory_store.reporters_on(tx, holder.cluster_pk, node, holder.id)
    ):
        _move_packages(tx, agent, holder)
        inventory_store.delete_reporter(tx, agent.id)
        proxmox_store.join(tx, agent.id, None)


def _last_active_at(tx: Tx, agent_id: str) -> datetime:
    """Return the time of an agent's last report, or of its enrollment."""
    agent, last = agent_store.find(tx, agent_id), inventory_store.reporter(tx, agent_id)
    return max(agent.created_at if agent else EPOCH, last.heard_at if last else EPOCH)


def _move_packages(tx: Tx, former: Agent | None, successor: Agent | None) -> None:
    """Move package data to another agent, unless the two run on different machines.

    Package data of a revoked agent is not trusted and dropped; exceptions were added by users and are kept.
    """
    if former is None or successor is None or not is_same_host(former, successor):
        return
    if former.status != "revoked":
        package_store.inherit(tx, former.id, successor.id)
        patch_status_store.inherit(tx, former.id, successor.id)
    hold_store.inherit(tx, former.id, successor.id)


def move(tx: Tx, agent_id: str, cluster_pk: str | None) -> None:
    """Assign an agent to a cluster, or to none; its package data moves with it.

    The guests stay with the cluster until the agent reports them in their new place.
    """
    former = proxmox_store.cluster_of(tx, agent_id)
    if former == cluster_pk:
        return
    if former is not None:
        record_store.keep_orders(tx, agent_id)
        patch_status_store.follow(tx, former, cluster_pk or agent_id, agent_id)
    proxmox_store.join(tx, agent_id, cluster_pk)


def merge_scope(tx: Tx, old: str, new: str, cluster_pk: str | None, now: datetime) -> None:
    """Move all data of one scope into another; data that every report repeats is dropped instead."""
    succession.before_merge(tx, old, new, now)
    proxmox_store.rescope(tx, old, new, cluster_pk)
    snapshot_store.rescope(tx, old, new)
    patch_status_store.rescope(tx, old, new)
    if inventory_store.scope(tx, old) is None:
        return
    usage_store.move(tx, old, new)
    task_store.rescope(tx, old, new, cluster_pk)
    storage_store.drop_scope(tx, old)
    fact_store.drop_scope(tx, old)
    inventory_store.delete_scope(tx, old)
