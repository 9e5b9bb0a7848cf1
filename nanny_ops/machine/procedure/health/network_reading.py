"""The rows of ``network.sh`` and ``reach.sh`` as records. Each address is parsed, so it is safe as an argument."""

import contextlib
import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv4Network, IPv6Address, ip_address
from typing import NamedTuple

from nanny_ops.protocol.dependency import DATA_PORTS, MAX_CONNECTIONS, Connection

#: Interfaces of container engines, which come and go with their containers.
NESTED = re.compile(r"(docker|podman|virbr|lxcbr|lxdbr|incusbr|cni|flannel|cali|veth|hassio).*|br-[0-9a-f]{12}")
#: In place of a port: the question to a name server.
DNS = "dns"
#: The kinds of the findings about a network.
SUBJECTS = ("address", "route", "resolver")
_ESTABLISHED = "01"


class Address(NamedTuple):
    """An IPv4 address; device and network are empty if no route leads out from it, as when its device is down."""

    text: str
    device: str
    network: str
    is_static: bool


class Peer(NamedTuple):
    """The other end of a TCP connection that is open, or was within the last minute."""

    address: str
    #: The port of the server, whichever end that is.
    port: int
    is_open: bool
    #: Of an outbound one: its unit, container or init script; empty if that is unknown.
    owner: str


@dataclass
class Network:
    """A target's network, without loopback, link-local addresses and the bridges of container engines."""

    #: False if the network is unknown, for example because /proc does not show it.
    is_read: bool = False
    addresses: list[Address] = field(default_factory=list)
    #: Prefixes and temporary addresses change by themselves, so single IPv6 addresses are never compared.
    has_ipv6: bool = False
    #: The versions of IP that have a default route.
    default_routes: set[int] = field(default_factory=set)
    has_dhcp_client: bool = False
    resolvers: list[str] = field(default_factory=list)
    inbound: list[Peer] = field(default_factory=list)
    outbound: list[Peer] = field(default_factory=list)
    public_ports: set[int] = field(default_factory=set)
    neighbours: list[str] = field(default_factory=list)
    #: Whether each address that was tried has answered on a port, or as :data:`DNS`.
    reached: dict[tuple[str, str], bool] = field(default_factory=dict)

    def connections(self) -> list[Connection] | None:
        """Return the connections for a report; None if they were not read."""
        if not self.is_read:
            return None
        found = [
            Connection(address=peer.address, port=peer.port, is_inbound=is_inbound, is_open=peer.is_open)
            for is_inbound, peers in ((False, self.outbound), (True, self.inbound))
            for peer in peers
        ]
        # An idle application has no connection to its database, but stays in that guest's ARP table.
        if ports := self.public_ports & DATA_PORTS:
            known = {*self.resolvers, *(one.address for one in found)}
            idle = [address for address in self.neighbours if address not in known]
            found += [Connection(address=one, port=min(ports), is_inbound=True, is_open=False) for one in idle]
        return list(dict.fromkeys(found))[:MAX_CONNECTIONS]


def parse(rows: Iterable[str]) -> Network:
    """Return the network in the rows of a look; malformed ones are skipped."""
    reader = _Reader()
    split = [row.split("\t")[1:] for row in rows if row.startswith("net\t")]
    for fields in sorted(split, key=lambda fields: fields[0] != "route"):
        with contextlib.suppress(ValueError):
            reader.add(fields)
    return reader.network


class _Reader:
    """Takes the routes first, then the addresses, then the connections."""

    def __init__(self) -> None:
        self.network = Network()
        self._devices: dict[IPv4Network, str] = {}
        self._own: set[IPv4Address | IPv6Address] = set()

    def add(self, fields: list[str]) -> None:
        network = self.network
        match fields:
            case ["route", device, destination, mask]:
                self._devices[IPv4Network(f"{_decoded(destination)}/{_decoded(mask)}")] = device[:15]
            case ["ipv4", text, origin]:
                self._add_address(IPv4Address(text), is_static=origin == "static")
            case ["ipv6", digits, device]:
                self._own.add(IPv6Address(bytes.fromhex(digits)))
                network.has_ipv6 |= not NESTED.fullmatch(device)
            case ["default", version]:
                network.default_routes.add(int(version))
            case ["resolver", text]:
                network.resolvers.append(str(ip_address(text.partition("%")[0])))
            case [word]:
                network.is_read |= word == "read"
                network.has_dhcp_client |= word == "dhcp"
            case _:
                self._add_contact(fields)

    def _add_contact(self, fields: list[str]) -> None:
        network = self.network
        match fields:
            case ["in" | "out" as way, digits, port, state, owner] if self._is_outside(_decoded(digits)):
                peer = Peer(str(_decoded(digits)), _port(port), state == _ESTABLISHED, owner.removeprefix("-"))
                (network.inbound if way == "in" else network.outbound).append(peer)
            case ["reach", address, port, result]:
                network.reached[address, port] = result == "yes"
            case ["listens", port]:
                network.public_ports.add(_port(port))
            case ["neighbour", text] if self._is_outside(IPv4Address(text)):
                network.neighbours.append(text)

    def _add_address(self, address: IPv4Address, *, is_static: bool) -> None:
        self._own.add(address)
        device, subnet = self._attachment(address)
        if not address.is_link_local and not NESTED.fullmatch(device):
            self.network.addresses.append(Address(str(address), device, subnet, is_static))

    def _is_outside(self, address: IPv4Address | IPv6Address) -> bool:
        return not (address.is_loopback or address in self._own or NESTED.fullmatch(self._attachment(address)[0]))

    def _attachment(self, address: IPv4Address | IPv6Address) -> tuple[str, str]:
        subnets = [subnet for subnet in self._devices if address in subnet]
        if not subnets:
            return "", ""
        subnet = max(subnets, key=lambda one: one.prefixlen)
        return self._devices[subnet], str(subnet)


def _port(digits: str) -> int:
    return int.from_bytes(bytes.fromhex(digits[:4]))


def _decoded(digits: str) -> IPv4Address | IPv6Address:
    """Return an address that /proc has printed as little-endian words. Raises ValueError."""
    packed = bytes.fromhex(digits)
    address = ip_address(b"".join(packed[at : at + 4][::-1] for at in range(0, len(packed), 4)))
    if isinstance(address, IPv6Address) and address.ipv4_mapped:
        return address.ipv4_mapped
    return address
