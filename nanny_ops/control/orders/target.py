"""The host or guest that an order is for."""

from dataclasses import dataclass

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.orders.store import relocation_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.errors import Conflict, ValidationFailed
from nanny_ops.protocol.operation import guest_kind, parse_guest

HOST = "host"
KINDS = {"lxc": "a container", "qemu": "a virtual machine"}


@dataclass(frozen=True)
class Target:
    """``name`` is ``host``, ``lxc:<vmid>`` or ``qemu:<vmid>``; ``guest`` is None if it has not been reported yet."""

    name: str = HOST
    vmid: int | None = None
    guest: Guest | None = None


def guest_of(tx: Tx, order: StoredOrder, agent: Agent | None) -> Guest | None:
    """Return the guest that an order of this agent was for, wherever it is now; None if its team has no such guest."""
    if order.guest_id is not None:
        key, team_id = order.guest_id, order.team_id
        return tx.found(("guest by id", team_id, key), lambda: proxmox_store.guest(tx, key, [team_id]))
    if agent is None or order.vmid is None:
        return None
    guest = proxmox_store.known_guest(tx, agent.cluster_pk or agent.id, order.vmid)
    return guest if guest is not None and guest.team_id == order.team_id else None


def agent_on(tx: Tx, team_id: str, scope: str, node: str) -> Agent | None:
    """Return the team's agent that takes the orders for the guests of a node."""
    agent_id = relocation_store.agent_on(tx, scope, node)
    return agent_store.get(tx, agent_id, [team_id]) if agent_id else None


def find(tx: Tx, agent: Agent, vmid: str | int, lxc_id: str = "") -> Target:
    """Return the target that an order names.

    A guest that has not been reported yet is assumed to be a container, unless the order names a virtual machine;
    the agent refuses the order if there is no such guest. Raises Conflict for a guest that is gone or a template,
    ValidationFailed for one of another kind.
    """
    number = parse_guest(lxc_id, vmid)
    if number is None:
        return Target()
    named = guest_kind(str(vmid)) or ("lxc" if lxc_id else "")
    guest = proxmox_store.known_guest(tx, agent.cluster_pk or agent.id, number)
    if guest is None:
        return Target(f"{named or 'lxc'}:{number}", number)
    if guest.gone_at is not None:
        raise Conflict(f"Guest {number} ({guest.name}) no longer exists.", vmid=number)
    if named and guest.kind != named:
        raise ValidationFailed(f"vmid: guest {number} ({guest.name}) is {KINDS[guest.kind]}.", field="vmid")
    if guest.template:
        raise Conflict(f"Guest {number} ({guest.name}) is a template; nothing runs in it.", vmid=number)
    return Target(f"{guest.kind}:{number}", number, guest)
