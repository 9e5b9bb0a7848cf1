"""What a node of Proxmox VE offers a new container: an id, a storage, a template and a network."""

import json
import re
from dataclasses import dataclass, replace
from functools import cached_property
from ipaddress import IPv4Address, IPv4Interface
from typing import Any, Self

from nanny_ops.errors import MachineError, SettingsError
from nanny_ops.installer.host import Host
from nanny_ops.installer.options import Options

#: Gibibytes of the container's disk; the programs take less than one.
DISK = 8
#: Types of storage on which a container has snapshots.
WITH_SNAPSHOTS = frozenset({"btrfs", "lvmthin", "rbd", "zfspool"})
#: Proxmox VE -> the Debians that its containers may have, the preferred one first. Early 8.x refuse Debian 13.
DEBIANS = {"8": ("12",), "9": ("13", "12")}


@dataclass(frozen=True)
class Network:
    """The container's interface; without an ``address`` it uses DHCP."""

    bridge: str
    vlan: int = 0
    address: IPv4Interface | None = None
    gateway: IPv4Address | None = None
    #: The node's own address and gateway in this network, which are the defaults for a fixed address.
    of_node: IPv4Interface | None = None
    node_gateway: IPv4Address | None = None

    def with_address(self, text: str, gateway: str = "") -> Self:
        """Return it with a fixed address, or for ``dhcp`` without. Raises SettingsError."""
        if text.lower() in ("", "dhcp"):
            if gateway:
                raise SettingsError("--gateway needs --address.")
            return self
        try:
            address = IPv4Interface(text)
            via = IPv4Address(gateway) if gateway else None
        except ValueError as error:
            raise SettingsError(f"Give IPv4 addresses, such as 192.0.2.50/24: {error}.") from error
        if "/" not in text:
            if self.of_node is None or address.ip not in self.of_node.network:
                raise SettingsError(f"{text} is not in the node's network; add its prefix length, as in {text}/24.")
            address = IPv4Interface((address.ip, self.of_node.network.prefixlen))
        network = address.network
        if via is None and self.node_gateway is not None and self.node_gateway in network:
            via = self.node_gateway
        if via is not None and via not in network:
            raise SettingsError(f"The gateway {via} is not in the network {network}.")
        if address.ip in (network.network_address, network.broadcast_address, via, self.of_node and self.of_node.ip):
            raise SettingsError(
                f"{address.ip} is the address of the node, its gateway or its network; take a free one."
            )
        return replace(self, address=address, gateway=via)

    @property
    def setting(self) -> str:
        """Return it as the value of ``net0``."""
        parts = {"name": "eth0", "bridge": self.bridge, "tag": self.vlan, "ip": self.address or "dhcp"}
        return ",".join(f"{key}={value}" for key, value in (parts | {"gw": self.gateway}).items() if value)

    def warnings(self) -> list[str]:
        """Return what will not work in it."""
        if self.address is None or self.gateway is not None:
            return []
        warning = (
            f"Without a gateway the container reaches only {self.address.network}, so mail, advisories and its own "
            "updates may fail. Give --gateway"
        )
        if self.of_node is not None and self.of_node.ip in self.address.network:
            return [f"{warning} {self.of_node.ip} if the node routes this network."]
        return [f"{warning}."]

    def __str__(self) -> str:
        """Describe it for a person."""
        where = f"{self.bridge}, VLAN {self.vlan}" if self.vlan else self.bridge
        if self.address is None:
            return f"{where}, address from DHCP"
        return f"{where}, address {self.address}, {f'gateway {self.gateway}' if self.gateway else 'no gateway'}"


@dataclass(frozen=True)
class Node:
    """The node on which the installer runs; nothing here changes it."""

    host: Host

    def get(self, path: str, *options: str) -> Any:
        """Return an answer of the API. Raises MachineError."""
        printed = self.host.must("pvesh", "get", path, *options, "--output-format", "json")
        try:
            return json.loads(printed.rpartition("\n")[2])  # storage plugins may print warnings before it
        except ValueError as error:
            raise MachineError(f"'pvesh get {path}' gave no answer: {printed[-200:]}") from error

    @cached_property
    def members(self) -> list[dict[str, Any]]:
        """Return the rows of the cluster's status: one for each node, and one for the cluster if there is one."""
        return list(self.get("/cluster/status"))

    @property
    def name(self) -> str:
        """Return this node's name."""
        return next(str(row["name"]) for row in self.members if row.get("local"))

    @property
    def names(self) -> list[str]:
        """Return the names of all nodes."""
        return sorted(row["name"] for row in self.members if row["type"] == "node")

    def demand_quorum(self) -> None:
        """Raise MachineError if the cluster cannot be changed."""
        if any(row["type"] == "cluster" and not row.get("quorate") for row in self.members):
            raise MachineError("The cluster has no quorum; see 'pvecm status'. Nothing was changed.")

    def root_email(self) -> str:
        """Return the address that was given when Proxmox VE was installed, if it is not the example."""
        found = str(self.get("/access/users/root@pam").get("email", ""))
        return "" if "@" not in found or found.endswith(".invalid") else found

    def free_vmid(self, wanted: int) -> int:
        """Return the wanted id, or the next free one. Raises SettingsError if it is taken."""
        if any(row["vmid"] == wanted for row in self.guests):
            raise SettingsError(f"There is a guest {wanted} already; give another --vmid, or none.")
        return wanted or int(self.get("/cluster/nextid"))

    @cached_property
    def guests(self) -> list[dict[str, Any]]:
        """Return the guests of the cluster."""
        return list(self.get("/cluster/resources", "--type", "vm"))

    @cached_property
    def _storages(self) -> list[dict[str, Any]]:
        rows = self.get(f"/nodes/{self.name}/storage", "--enabled", "1")
        return sorted((row for row in rows if row.get("active")), key=lambda row: row["storage"])

    def _storages_for(self, content: str) -> list[dict[str, Any]]:
        return [row for row in self._storages if content in row["content"].split(",")]

    def storage(self, wanted: str) -> str:
        """Return the wanted storage, or the roomiest of those with snapshots, or of all. Raises SettingsError."""
        rows = self._storages_for("rootdir")
        listed = ", ".join(f"{row['storage']} ({row.get('avail', 0) >> 30} GiB free)" for row in rows) or "none"
        fit = [row for row in rows if (row["storage"] == wanted if wanted else row.get("avail", 0) >> 30 >= DISK)]
        if not fit:
            problem = (
                f"'{wanted}' is not an active storage for containers" if wanted else f"No storage has {DISK} GiB free"
            )
            raise SettingsError(f"{problem}. For --storage there is: {listed}.")
        return str(max(fit, key=lambda row: (row["type"] in WITH_SNAPSHOTS, row.get("avail", 0)))["storage"])

    def template_storage(self) -> str:
        """Return the storage for a template that is downloaded. Raises SettingsError."""
        rows = self._storages_for("vztmpl")
        if not rows:
            raise SettingsError("No storage holds container templates; allow that content under Datacenter, Storage.")
        return str(max(rows, key=lambda row: (row["storage"] == "local", row.get("avail", 0)))["storage"])

    def templates(self) -> list[str]:
        """Return the volumes of the templates that the node has."""
        paths = (f"/nodes/{self.name}/storage/{row['storage']}/content" for row in self._storages_for("vztmpl"))
        return [row["volid"] for path in paths for row in self.get(path, "--content", "vztmpl")]

    @cached_property
    def release(self) -> str:
        """Return the version of Proxmox VE."""
        return str(self.get("/version")["version"])

    @cached_property
    def debians(self) -> tuple[str, ...]:
        """Return the Debians that a container may have here. Raises SettingsError for an old Proxmox VE."""
        major = self.release.partition(".")[0]
        if int(major) < 8:
            raise SettingsError(f"This is Proxmox VE {major}; nanny-ops needs 8 or newer.")
        return DEBIANS.get(major, DEBIANS["9"])

    def best_template(self, names: list[str]) -> str:
        """Return the newest standard template of the preferred Debian for this architecture; empty if there is none."""
        architecture = self.host.must("dpkg", "--print-architecture")
        for debian in self.debians:
            form = rf"(?:.*/)?debian-{debian}-standard_([^_]+)_{architecture}\.tar\.\w+"
            found = [match for name in names if (match := re.fullmatch(form, name))]
            if found:
                return max(found, key=lambda match: [int(part) for part in re.findall(r"\d+", match[1])])[0]
        return ""

    def network(self, wanted: Options) -> Network:
        """Return the wanted network, by default the one that has the node's gateway. Raises SettingsError."""
        path = f"/nodes/{self.name}/network"
        bridges = sorted(row["iface"] for row in self.get(path, "--type", "any_bridge"))
        if wanted.bridge not in ("", *bridges) or not bridges:
            raise SettingsError(f"Give one of the node's bridges as --bridge: {', '.join(bridges) or 'it has none'}.")
        rows = sorted(self.get(path), key=lambda row: ("gateway" not in row, "cidr" not in row, row["iface"]))
        allowed = [wanted.bridge] if wanted.bridge else bridges
        own = [network for network in map(_network_of, rows) if network.bridge in allowed] or [Network(allowed[0])]
        fitting = [network for network in own if wanted.vlan in (0, network.vlan)]
        network = fitting[0] if fitting else Network(own[0].bridge, wanted.vlan)
        return network.with_address(wanted.address, wanted.gateway)

    def demand_free(self, network: Network) -> None:
        """Raise SettingsError if another machine is known to have the container's address."""
        if network.address is None:
            return
        address = str(network.address.ip)
        if any(row.get("ip") == address for row in self.members) or self.host.succeeds("ping", "-c1", "-W1", address):
            raise SettingsError(f"Another machine has the address {address}; take a free one.")


def _network_of(interface: dict[str, Any]) -> Network:
    """Return the network that an interface of the node is in: a bridge, a VLAN on one, or a port of Open vSwitch."""
    device, _, tag = interface["iface"].partition(".")
    vlan = int(interface.get("vlan-id") or interface.get("ovs_tag") or (tag if tag.isdecimal() else 0))
    own, via = interface.get("cidr", ""), interface.get("gateway", "")
    return Network(
        interface.get("vlan-raw-device") or interface.get("ovs_bridge", device),
        vlan,
        of_node=IPv4Interface(own) if "." in own else None,
        node_gateway=IPv4Address(via) if "." in via else None,
    )
