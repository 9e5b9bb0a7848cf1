"""The string that names a target: ``lxc:101``, ``qemu:101``, or ``host``.

Where several hosts share a table, a host is ``host:`` and the ID of its agent.
"""

from typing import NamedTuple

HOST = "host"


class TargetKey(NamedTuple):
    """The parts of such a string."""

    #: host, lxc or qemu; a later release may send another.
    kind: str
    #: The ID of a guest, as it is written; empty for a host.
    vmid: str = ""
    #: Of a host, if the string has it.
    agent_id: str = ""

    @property
    def is_host(self) -> bool:
        """Return whether it is a host."""
        return self.kind == HOST

    @property
    def is_container(self) -> bool:
        """Return whether it is a container."""
        return self.kind == "lxc"

    @property
    def is_vm(self) -> bool:
        """Return whether it is a virtual machine."""
        return self.kind == "qemu"

    @property
    def in_order(self) -> str:
        """Return it as an order and the API have it: a host without its agent."""
        return self._joined(":")

    @property
    def in_request(self) -> str:
        """Return it as the field ``vmid`` of a request has it: ``lxc-101``, and empty for a host."""
        return self._joined("-") if self.vmid else ""

    @property
    def lxc_id(self) -> str:
        """Return the field of that name: ``lxc-101``, and empty for any other kind of target."""
        return self.in_request if self.is_container else ""

    @property
    def resource(self) -> str:
        """Return a guest as Proxmox VE names its resources, ``lxc/101``; a host stays ``host``."""
        return self._joined("/")

    def _joined(self, separator: str) -> str:
        return f"{self.kind}{separator}{self.vmid}" if self.vmid else self.kind


def parse(text: str) -> TargetKey:
    """Split the string of a target; it raises nothing, since orders also have targets of other kinds."""
    kind, _, rest = text.partition(":")
    if kind == HOST:
        return TargetKey(kind, agent_id=rest)
    return TargetKey(kind, vmid=rest)
