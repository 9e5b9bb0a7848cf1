"""The Ansible inventory of a team's fleet: running machines and their addresses, nothing else.

A host that must not be contacted, such as a lab machine, has the reason instead of an address and is excluded from
every run.

Names and addresses come from agents, and Ansible evaluates templates in an inventory on the control plane, so anything
that is not a plain name or address is omitted.
"""

import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.reach import Reach, places, reach, reachable
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.support.validators import tags
from nanny_ops.errors import ValidationFailed

#: Maximum number of agents and guests in one inventory.
MAX_ROWS = 100_000
NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,252}")
_FOREIGN = re.compile(r"[^A-Za-z0-9_]")
#: Names that are reserved in Ansible or in a play. A host of that name would receive tasks delegated to the control
#: plane, with the run's token, or be in a group that it does not belong to.
RESERVED = frozenset({"localhost", "127.0.0.1", "all", "ungrouped", "agents", "guests", "lxc", "new", "qemu"})
#: The variable with the reason why a host must not be contacted; it has no ``ansible_host``.
UNREACHABLE = "nanny_unreachable_reason"
LABELS = ("cluster_", "node_", "tag_")


@dataclass
class Inventory:
    """Hosts with Ansible's variables for each, and groups of them."""

    hosts: dict[str, dict[str, Any]] = field(default_factory=dict)
    groups: dict[str, set[str]] = field(default_factory=dict)

    def add(self, name: str, other: str, about: dict[str, Any], groups: Iterable[str]) -> None:
        """Add a host under its name, or under ``other`` if the name is taken or reserved."""
        key = other if name in self.hosts or _is_reserved(name) else name
        self.hosts[key] = about
        for group in groups:
            self.groups.setdefault(group, set()).add(key)

    def add_new_hosts(self, new: Mapping[str, str]) -> "Inventory":
        """Add hosts that are not in the fleet, by name and address. Raises ValidationFailed.

        A host that has joined the fleet since, such as by an earlier run of the same playbook, is used as it is.
        """
        for name, address in new.items():
            where = reachable(address)
            if not NAME.fullmatch(name) or _is_reserved(name) or not where:
                raise ValidationFailed(f"new_hosts: '{name[:64]}' has no plain name and IP address.", field="new_hosts")
            found = _address_variable(reach([address]))
            known = self.hosts.get(name)
            if known is not None and known.get("ansible_host") != found.get("ansible_host"):
                raise ValidationFailed(f"new_hosts: '{name}' is known, with another address.", field="new_hosts")
            self.hosts[name] = known or found
            self.groups.setdefault("new", set()).add(name)
        return self

    def only(self, terms: Collection[str]) -> dict[str, Any]:
        """Return the inventory in Ansible's format, limited to the named hosts and groups. Raises ValidationFailed."""
        wanted = self._match_hosts(terms) - self.excluded(terms).keys()
        hosts = {name: about for name, about in sorted(self.hosts.items()) if name in wanted}
        children: dict[str, Any] = {
            group: {"hosts": {name: {} for name in sorted(members & wanted)}}
            for group, members in sorted(self.groups.items())
        }
        return {"all": {"hosts": hosts, "children": children}}

    def excluded(self, terms: Collection[str]) -> dict[str, str]:
        """Return which of the hosts and groups named must not be contacted, and why. Raises ValidationFailed."""
        reasons = {name: self.hosts[name].get(UNREACHABLE, "") for name in sorted(self._match_hosts(terms))}
        return {name: reason for name, reason in reasons.items() if reason}

    def _match_hosts(self, terms: Collection[str]) -> set[str]:
        return set(self.hosts) if not terms else {host for term in terms for host in self._resolve_term(term)}

    def _resolve_term(self, term: str) -> set[str]:
        if term in self.hosts:
            return {term}
        if term in self.groups:
            return self.groups[term]
        raise ValidationFailed(f"limit: there is no host or group '{term[:64]}' in the inventory.", field="limit")


def build(tx: Tx, team_id: str) -> Inventory:
    """Return the inventory of a team: its agents' hosts, and its guests that run and whose address is known."""
    found = Inventory()
    own = [item for item in agent_store.page(tx, [team_id], MAX_ROWS, 0)[0] if item.status != "revoked"]
    guests, _ = proxmox_store.guest_page(tx, [team_id], MAX_ROWS, 0, proxmox_store.GuestFilter(status="running"))
    named = proxmox_store.names(tx, [team_id], "cluster")
    known = places(tx, [team_id])
    for agent in own:
        about = _address_variable(known.of_agent(agent.id, [agent.primary_ip, *agent.all_ips]))
        if about and NAME.fullmatch(agent.hostname):
            about["nanny_agent_id"] = agent.id
            labels = ["agents", *_labels("cluster", named.get(agent.cluster_pk or "")), *_tagged(agent.tags)]
            found.add(agent.hostname, f"{agent.hostname}-{agent.id[-8:]}", about, labels)
    for guest in guests:
        about = _address_variable(known.of_guest(guest))
        if about and NAME.fullmatch(guest.name):
            about |= {"nanny_guest_id": guest.id, "nanny_vmid": str(guest.vmid)}
            labels = ["guests", guest.kind, *_labels("cluster", named.get(guest.cluster_pk or ""))]
            labels += [*_labels("node", guest.node), *_tagged(tags(guest.tags))]
            found.add(guest.name, f"{guest.name}-{guest.vmid}", about, labels)
    return found


def _address_variable(found: Reach) -> dict[str, Any]:
    """Return the variable with a host's address, or with the reason not to contact it; none if no address is known."""
    if found.reason:
        return {UNREACHABLE: found.reason}
    return {"ansible_host": found.address} if found.address else {}


def _is_reserved(name: str) -> bool:
    return name in RESERVED or name.startswith(LABELS)


def _labels(kind: str, name: str | None) -> list[str]:
    """Return the group for a name; group names consist of letters, digits and underscores."""
    return [f"{kind}_{_FOREIGN.sub('_', name)}"] if name else []


def _tagged(words: Iterable[str]) -> list[str]:
    return [label for word in words for label in _labels("tag", word)]
