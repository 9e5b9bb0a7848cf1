"""What the scripts in ``machine/procedure/health/network`` print in a simulated guest."""

from collections.abc import Sequence
from ipaddress import IPv4Address

from tests.fakes.night.guest import Inside, Trait

#: A server is a message broker, whose clients stay connected.
BROKER, MAIL = 4222, 25
_SENDER = "198.51.100.7"


def reading(guest: Inside) -> list[str]:
    """Return the rows of ``network.sh``."""
    rows = ["read"]
    if guest.has_network:
        rows += [f"route eth0 {_hex('192.0.2.0')} {_hex('255.255.255.0')}", f"ipv4 {guest.address} static", "default 4"]
    if guest.server and guest.is_connected:
        rows.append(f"out {_hex(guest.server.address)} {BROKER:04X} 01 {guest.unit}")
    rows += [f"in {_hex(client.address)} {BROKER:04X} 01 -" for client in guest.clients if client.is_connected]
    if Trait.TAKES_MAIL in guest.traits and guest.is_reachable:
        rows.append(f"in {_hex(_SENDER)} {MAIL:04X} 06 -")
    return [f"net {row}".replace(" ", "\t") for row in rows]


def reach(guest: Inside, arguments: Sequence[str]) -> list[str]:
    """Return the rows of ``reach.sh``."""
    server = guest.server
    if server is None or server.address not in arguments or not guest.has_network:
        return []
    return [f"net\treach\t{server.address}\t{BROKER}\t{'yes' if server.is_reachable else 'no'}"]


def _hex(address: str) -> str:
    return IPv4Address(address).packed[::-1].hex().upper()
