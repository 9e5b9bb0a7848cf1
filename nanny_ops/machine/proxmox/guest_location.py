"""The location of a guest in the API."""

from dataclasses import dataclass, replace
from typing import Any, Literal

from nanny_ops.errors import ProxmoxGone
from nanny_ops.machine.proxmox.task import Api

#: Name of the responding node in paths.
HERE = "localhost"


@dataclass(frozen=True)
class Guest:
    """A guest and its node."""

    node: str
    kind: Literal["lxc", "qemu"]
    vmid: int

    @property
    def path(self) -> str:
        """Return its path in the API."""
        return f"nodes/{self.node}/{self.kind}/{self.vmid}"

    @property
    def sid(self) -> str:
        """Return its resource ID in the HA manager."""
        return f"{'ct' if self.kind == 'lxc' else 'vm'}:{self.vmid}"

    @property
    def program(self) -> str:
        """Return the command with which an admin manages it."""
        return "pct" if self.kind == "lxc" else "qm"

    def __str__(self) -> str:
        """Return its name for messages."""
        where = "" if self.node == HERE else f" on {self.node}"
        return f"{'container' if self.kind == 'lxc' else 'virtual machine'} {self.vmid}{where}"


def locate(api: Api, guest: Guest) -> Guest:
    """Return the guest on the node that has it now; the result equals ``guest`` unless it has moved.

    Raises ProxmoxGone if no node has it, and what the client raises.
    """
    if guest.node == HERE:  # the cluster's list has the node's real name, which would look like a move
        try:
            api.get(f"{guest.path}/status/current")
        except ProxmoxGone:
            return _listed(api, guest)
        return guest
    return _listed(api, guest)


def other_node(api: Api, kind: Literal["lxc", "qemu"], vmid: int) -> str:
    """Return the node of a guest, or nothing if the responding node has it. Raises as :func:`locate`."""
    node = locate(api, Guest(HERE, kind, vmid)).node
    return "" if node == HERE else node


def status_anywhere(api: Api, guest: Guest) -> dict[str, Any]:
    """Return the guest's ``status/current``, from another node if it has moved. Raises as :func:`locate`."""
    try:
        status: dict[str, Any] = api.get(f"{guest.path}/status/current")
    except ProxmoxGone:
        status = api.get(f"{_listed(api, guest).path}/status/current")
    return status


def _listed(api: Api, guest: Guest) -> Guest:
    """Look a guest up in the cluster's list; its nodes are current, while its states lag behind by seconds."""
    for row in api.get("cluster/resources", type="vm"):
        if int(row.get("vmid", 0)) == guest.vmid and row.get("type") == guest.kind:
            return replace(guest, node=str(row["node"]))
    raise ProxmoxGone(f"The {guest} does not exist on any node of the cluster.")
