"""What the scripts in ``machine/procedure/health/network`` print in a simulated guest."""

from collections.abc import Sequence
from ipaddress import IPv4Address

from tests.fakes.night.guest import Inside, Trait
from tests.fakes.night.stage import DAY, EVENING

#: A server is a message broker, whose clients stay connected.
BROKER, MAIL = 4222, 25
#: The database outside the cluster.
DATABASE, POSTGRES = "192.0.2.250", 5432
#: Seconds before the window at which the last visitor leaves.
_LAST_VISITOR = 120
_SENDER = "198.51.100.7"


def reading(guest: Inside) -> list[str]:
    """Return the rows of ``network.sh``."""
    rows = ["read"]
    if guest.has_network:
        rows += [f"route eth0 {_hex('192.0.2.0')} {_hex('255.255.255.0')}", f"ipv4 {guest.address} static", "default 4"]
    if guest.server and guest.is_connected:
        rows.append(f"out {_hex(guest.server.address)} {BROKER:04X} 01 {guest.unit}")
    if _is_at_database(guest):
        rows.append(f"out {_hex(DATABASE)} {POSTGRES:04X} 01 {guest.unit}")
    rows += [f"in {_hex(client.address)} {BROKER:04X} 01 -" for client in guest.clients if client.is_connected]
    if Trait.TAKES_MAIL in guest.traits and guest.is_reachable:
        rows.append(f"in {_hex(_SENDER)} {MAIL:04X} 06 -")
    return [f"net {row}".replace(" ", "\t") for row in rows]


def reach(guest: Inside, arguments: Sequence[str]) -> list[str]:
    """Return the rows of ``reach.sh``."""
    servers = {(DATABASE, POSTGRES): not guest.database_is_down}
    if guest.server is not None:
        servers[guest.server.address, BROKER] = guest.server.is_reachable
    return [
        f"net\treach\t{address}\t{port}\t{'yes' if is_up else 'no'}"
        for (address, port), is_up in servers.items()
        if address in arguments and guest.has_network
    ]


def _is_at_database(guest: Inside) -> bool:
    has_visitors = guest.stage.seconds() % DAY < EVENING - _LAST_VISITOR
    is_wanted = Trait.USES_DATABASE in guest.traits and (has_visitors or Trait.STAYS_CONNECTED in guest.traits)
    return is_wanted and guest.is_reachable and not guest.database_is_down


def _hex(address: str) -> str:
    return IPv4Address(address).packed[::-1].hex().upper()
