# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide which guest of the control plane a host of an inventory is.

An inventory may describe machines that the control plane does not know, such as another cluster with the same VMIDs.
So a guest must agree with everything that the inventory says about the host, and must be the only guest that does.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from functools import cached_property
from ipaddress import ip_address

#: The variables of a host that identify its guest.
VARIABLES = (
    "ansible_host",
    "nanny_cluster",
    "nanny_guest_id",
    "proxmox_name",
    "proxmox_node",
    "proxmox_vmid",
    "proxmox_vmtype",
)
#: Ansible's names for the controller.
CONTROLLER = ("localhost", "127.0.0.1", "::1")
NOT_A_GUEST = "It is a node or another host with its own agent, not a guest."


def found(host, row):
    """Return the result for a host that is the guest of a row of the control plane."""
    guest = {key: row.get(key) for key in ("guest_id", "agent_id", "vmid", "name", "node", "cluster")}
    return {"host": host, "guest": guest, "reason": "", "needs_attention": False}


def not_found(host, reason, needs_attention=True):
    """Return the result for a host without a guest; a host that is plainly no guest needs no attention."""
    return {"host": host, "guest": None, "reason": reason, "needs_attention": needs_attention}


def refuse_duplicates(results):
    """Return the results, without a guest for hosts that share one: their holds and options may differ."""
    hosts = defaultdict(list)
    for result in results:
        if result["guest"]:
            hosts[result["guest"]["guest_id"]].append(result["host"])
    checked = []
    for result in results:
        same = hosts[result["guest"]["guest_id"]] if result["guest"] else []
        if len(same) > 1:
            reason = "%s are the same guest, %s. Select only one." % (" and ".join(same), _describe(result["guest"]))
            checked.append(not_found(result["host"], reason))
        else:
            checked.append(result)
    return checked


class Matcher:
    """Finds guests among the rows of the control plane's list of hosts."""

    def __init__(self, rows, inventory_hosts, variables_of):
        """Index the rows.

        ``inventory_hosts`` has the names of all hosts, also those outside the play. ``variables_of`` returns the
        variables of such a host, as :meth:`match` takes them.
        """
        self._inventory_hosts, self._variables_of = inventory_hosts, variables_of
        self._guests = [row for row in rows if row["kind"] != "host"]
        self._agent_hosts = {_short(row["name"]) for row in rows if row["kind"] == "host"}
        self._short_names = Counter(_short(host) for host in inventory_hosts)
        self._by_vmid, self._by_short_name, self._nodes = defaultdict(list), defaultdict(list), defaultdict(set)
        for row in self._guests:
            self._by_vmid[str(row["vmid"])].append(row)
            self._by_short_name[_short(row["name"])].append(row)
        for row in rows:
            self._nodes[_place(row)].add(_short(row["node"]))

    def match(self, host, variables):
        """Return the result for a host; ``variables`` has those of :data:`VARIABLES` that the host has, as text."""
        result = self._identify(host, variables)
        guest = result["guest"]
        if not guest or "nanny_guest_id" in variables or not _same_name(host, guest["name"]):
            return result
        # community.proxmox merges guests of one name into a host with the groups of all and the VMID of the last.
        twins = [
            row
            for row in self._by_short_name[_short(guest["name"])]
            if row["name"] == guest["name"] and _place(row) == _place(guest) and row["guest_id"] != guest["guest_id"]
        ]
        if all(row["guest_id"] in self._listed for row in twins):
            return result
        choices = " or ".join("%s for %s" % (row["guest_id"], _describe(row)) for row in (guest, *twins))
        reason = "Several guests are named %s, and the inventory may have merged them into one host." % guest["name"]
        return not_found(host, "%s Rename a guest, or set nanny_guest_id: %s." % (reason, choices))

    @cached_property
    def _listed(self):
        """The IDs of the guests that are hosts of the inventory."""
        results = (self._identify(host, self._variables_of(host)) for host in self._inventory_hosts)
        return {result["guest"]["guest_id"] for result in results if result["guest"]}

    def _identify(self, host, variables):
        if "nanny_guest_id" in variables:
            rows = [row for row in self._guests if row["guest_id"] == variables["nanny_guest_id"]]
            return found(host, rows[0]) if rows else not_found(host, "No guest has the ID in nanny_guest_id.")
        vmid = variables.get("proxmox_vmid", host if host.isdecimal() else None)
        name = variables.get("proxmox_name", None if host.isdecimal() or _address(host) else host)
        if vmid is not None:
            rows = self._by_vmid.get(vmid)
            if not rows:
                return not_found(host, "No agent has reported a guest with the VMID %s." % vmid)
        else:
            rows = [row for row in self._by_short_name.get(_short(name or ""), ()) if _same_name(name, row["name"])]
            if refusal := self._check_name(host, name, rows, variables):
                return refusal
        conflicts = [self._conflict(row, name, variables, host, vmid and name) for row in rows]
        agreeing = [row for row, conflict in zip(rows, conflicts, strict=True) if not conflict]
        if not agreeing:
            return not_found(host, " ".join(conflicts))
        if len(agreeing) > 1:
            advice = "Set proxmox_vmid or nanny_cluster for the host."
            return not_found(host, "Several guests match: %s. %s" % (", ".join(map(_describe, agreeing)), advice))
        return found(host, agreeing[0])

    def _check_name(self, host, name, rows, variables):
        """Return the result for a host without a VMID if its name does not identify a guest, else None."""
        if name is None:
            return not_found(host, "An address does not identify a guest. Set proxmox_vmid for a guest.", False)
        has_agent = _short(name) in self._agent_hosts
        if not rows:
            unknown = "No agent has reported a guest named %s." % name
            return not_found(host, NOT_A_GUEST if has_agent else unknown, "proxmox_name" in variables)
        if "proxmox_name" in variables:
            return None
        advice = "Set proxmox_vmid if the host is the guest."
        if has_agent:
            return not_found(host, "A guest and a host with an agent are both named %s. %s" % (name, advice))
        if self._short_names[_short(host)] > 1 and any(row["name"].lower() != host.lower() for row in rows):
            return not_found(host, "Several hosts of the inventory have the name %s. %s" % (_short(host), advice))
        return None

    def _conflict(self, row, name, variables, host, has_vmid_and_name):
        """Return how a guest contradicts the inventory, or an empty text."""
        guest = "The guest %s" % _describe(row)
        if name is not None and not _same_name(name, row["name"]):
            return "%s is not named %s. Correct proxmox_vmid, or set proxmox_name." % (guest, name)
        if variables.get("proxmox_vmtype", row["kind"]) != row["kind"]:
            return "%s has the type %s, not %s." % (guest, row["kind"], variables["proxmox_vmtype"])
        if variables.get("nanny_cluster", row["cluster"]) != row["cluster"]:
            return "%s is not in the cluster %s." % (guest, variables["nanny_cluster"])
        # Any node of the cluster will do, since the guest may have migrated.
        if _short(variables.get("proxmox_node", row["node"])) not in self._nodes[_place(row)]:
            return "%s is not in a cluster with the node %s." % (guest, variables["proxmox_node"])
        # VMID and name together outweigh an address, which may be that of a VPN, or of the node for pct.
        address = None if has_vmid_and_name else _address(variables.get("ansible_host", host))
        known = [_address(str(text).partition("/")[0]) for text in row["facts"].get("addresses") or ()]
        if address and known and address not in known:
            advice = "Set proxmox_vmid and proxmox_name if the host is this guest."
            return "%s does not have the address %s. %s" % (guest, address, advice)
        return ""


def _place(row):
    return ("cluster", row["cluster"]) if row["cluster"] else ("node", row["node"])


def _short(name):
    return name.lower().partition(".")[0]


def _same_name(first, second):
    """Return whether two names are equal, or differ only in that one has no domain."""
    first, second = first.lower().rstrip("."), second.lower().rstrip(".")
    return first in (second, _short(second)) or second == _short(first)


def _address(text):
    try:
        return ip_address(text)
    except ValueError:
        return None


def _describe(row):
    cluster = " in the cluster %s" % row["cluster"] if row["cluster"] else ""
    return "%s (%s on %s%s)" % (row["name"], row["vmid"], row["node"], cluster)
