"""Knock at a port of a guest that shares a network with this node."""

import socket
import sys
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path
from typing import Literal

#: ``refused`` comes from a kernel that runs, but has no service on that port.
Reply = Literal["open", "refused", "silent"]
#: Seconds to wait for a reply.
TIMEOUT = 2.0


@dataclass(frozen=True)
class Neighbours:
    """The networks of this node, as the kernel's table of IPv4 routes has them."""

    routes: Path = Path("/proc/net/route")

    def is_on(self, bridge: str, address: IPv4Address) -> bool:
        """Return whether the node reaches an address on this bridge or one of its VLANs, without a router.

        Behind a router the same private address may be another machine's, and a firewall may answer in its place.
        """
        try:
            rows = [line.split() for line in self.routes.read_text().splitlines()[1:]]
        except OSError:
            return False
        for device, destination, gateway, _, _, _, _, mask, *_ in rows:
            if device.partition(".")[0] != bridge or int(gateway, 16) or not int(mask, 16):
                continue
            if address in IPv4Network(f"{_address(destination)}/{_address(mask)}"):
                return True
        return False

    def knock(self, address: str, port: int) -> Reply:
        """Open a TCP connection and close it again, without sending a byte."""
        try:
            socket.create_connection((address, port), TIMEOUT).close()
        except ConnectionRefusedError:
            return "refused"
        except OSError:
            return "silent"
        return "open"


def _address(field: str) -> IPv4Address:
    return IPv4Address(int(field, 16).to_bytes(4, sys.byteorder))
