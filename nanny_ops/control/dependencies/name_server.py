"""The guests that serve DNS to other machines. While one of them is patched, no other may find its repositories."""

import re
from collections import Counter
from functools import cached_property

from nanny_ops.control.db.database import Tx
from nanny_ops.control.dependencies import addresses, store
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.store import patch_status_store, proxmox_store
from nanny_ops.control.fleet.store.proxmox_store import Guest

#: The key in a target's patch status with the addresses on which it listened on port 53 at its last check.
LISTENS = "dns_addresses"
_ANY_ADDRESS = frozenset({"0.0.0.0", "::"})  # noqa: S104  nothing is bound here


class NameServers:
    """Tells the name servers among a team's guests within one transaction; it reads only what it is asked about."""

    def __init__(self, tx: Tx, team_id: str) -> None:
        """Read nothing yet."""
        self._tx = tx
        self._team_id = team_id
        self._known: dict[tuple[str, str], bool] = {}

    def includes(self, machine: Candidate) -> bool:
        """Return whether a guest or node names this guest as its name server, or it answers on port 53 from outside."""
        if machine.guest is None:
            return False
        if machine.place not in self._known:
            guest = proxmox_store.known_guest(self._tx, machine.guest.scope, machine.guest.vmid)
            self._known[machine.place] = guest is not None and (self._is_named(guest) or self._listens(guest))
        return self._known[machine.place]

    def _is_named(self, guest: Guest) -> bool:
        own_servers = _in_setting(str(guest.body.get("nameserver") or ""))
        for address in addresses.of_guest(guest.body):
            others = self._clients[address] - (1 if address in own_servers else 0)
            if others > 0:
                return True
        return False

    def _listens(self, guest: Guest) -> bool:
        """Return whether it listens on all addresses or on one that others reach.

        That leaves out the stub of systemd-resolved, and the dnsmasq of a bridge inside the guest: a guest's reported
        addresses have neither loopback nor the bridges of container engines.
        """
        kept = patch_status_store.find(self._tx, guest.scope, f"{guest.kind}:{guest.vmid}")
        bound = addresses.parsed(kept.body.get(LISTENS, ())) if kept is not None else set()
        return not bound.isdisjoint(_ANY_ADDRESS | addresses.of_guest(guest.body))

    @cached_property
    def _clients(self) -> Counter[str]:
        """Return how many guests and nodes name each address as a name server."""
        clients: Counter[str] = Counter()
        for setting, number in store.name_servers_of_guests(self._tx, self._team_id).items():
            clients.update(dict.fromkeys(_in_setting(setting), number))
        for servers in store.name_servers_of_nodes(self._tx, self._team_id):
            clients.update(addresses.parsed(servers))
        return clients


def _in_setting(setting: str) -> set[str]:
    """Return the addresses in the option ``nameserver`` of a guest."""
    return addresses.parsed(re.split(r"[\s,;]+", setting))
