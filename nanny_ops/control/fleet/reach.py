"""Addresses of hosts and guests, and why some must not be contacted.

Lab machines have addresses that are reserved for documentation. Packets to such an address would leave the network, and
a route or a neighbour could deliver them to somebody else's machine.
"""

import ipaddress
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from functools import lru_cache

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import selection_store
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.support.name_list import join_names
from nanny_ops.protocol.text.example_address import WHY, is_example


@dataclass(frozen=True)
class Reach:
    """The address that a machine reports, empty if unknown, and the reason if nothing may connect to it."""

    address: str
    reason: str = ""

    @property
    def reachable(self) -> bool | None:
        """Return whether connections are allowed; None if no address is known."""
        return False if self.reason else bool(self.address) or None


@dataclass(frozen=True)
class Places:
    """The addresses that Proxmox VE has for nodes, by scope and name, and the node of each agent."""

    nodes: Mapping[tuple[str, str], str]
    homes: Mapping[str, tuple[str, str]]

    def of_agent(self, agent_id: str, addresses: Iterable[str]) -> Reach:
        """Return the address of an agent's host, from the addresses that it reports.

        Agents of a lab run on a real machine and report its addresses; only their node's address shows that they are
        lab agents.
        """
        found, home = reach(addresses), self.homes.get(agent_id)
        return found if found.reason or home is None else self._on(home, found)

    def of_guest(self, guest: Guest) -> Reach:
        """Return the address of a guest; without one, its node decides whether it may be contacted."""
        addresses = guest.body.get("addresses")
        found = reach(str(address).partition("/")[0] for address in (addresses if isinstance(addresses, list) else ()))
        return found if found.reason or found.address else self._on((guest.scope, guest.node), found)

    def _on(self, home: tuple[str, str], found: Reach) -> Reach:
        address = reachable(self.nodes.get(home, ""))
        return Reach(found.address, f"The address of its node, {address}, {WHY}.") if is_example(address) else found


def places(tx: Tx, teams: Collection[str], reporters: Mapping[tuple[str, str], str] | None = None) -> Places:
    """Return the addresses of the nodes of these teams; ``reporters`` is from selection.reporting, if known."""
    reporters = selection_store.reporting(tx, teams) if reporters is None else reporters
    return Places(selection_store.node_addresses(tx, teams), {agent: place for place, agent in reporters.items()})


def reach(addresses: Iterable[str]) -> Reach:
    """Return the first usable address that a machine reports.

    If it is reserved for documentation, the others are not tried, since they belong to the same lab machine.
    """
    return _classify(next((found for text in addresses if (found := reachable(text))), ""))


@lru_cache(maxsize=8192)
def _classify(address: str) -> Reach:
    return Reach(address, f"Its address {address} {WHY}." if is_example(address) else "")


def summary(excluded: Mapping[str, str]) -> str:
    """Return a sentence about the hosts that a run excludes, empty if there are none."""
    if not excluded:
        return ""
    listed = join_names(sorted(excluded))
    if len(excluded) == 1:
        return f"{listed} was skipped: its address is reserved for documentation."
    return f"{len(excluded)} hosts were skipped: their addresses are reserved for documentation ({listed})."


@lru_cache(maxsize=8192)
def reachable(text: str) -> str:
    """Return an address in its usual form, or an empty string if it does not lead to another machine.

    Cached, since each inventory checks the same addresses.
    """
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        return ""
    # Python accepts any text after a % as the zone of an address. Linux treats the unspecified address as this machine,
    # and an IPv4-mapped IPv6 address as the IPv4 address in it: either could name the control plane itself.
    if "%" in text or getattr(address, "ipv4_mapped", None) is not None:
        return ""
    return "" if address.is_loopback or address.is_unspecified or address.is_link_local else str(address)
