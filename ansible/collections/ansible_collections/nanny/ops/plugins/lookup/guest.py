# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Look up the guests that hosts of any inventory are."""

from __future__ import annotations

DOCUMENTATION = r"""
name: guest
short_description: The guests that hosts of any inventory are
version_added: 0.9.0
description:
  - Finds each host among the guests of the control plane, by its variable C(proxmox_vmid) or else by its name.
  - The name is C(proxmox_name) or the host's name in the inventory. A name without a domain matches the same name with
    a domain.
  - The guest must agree with each of C(proxmox_vmid), the name, C(proxmox_vmtype), the cluster of C(proxmox_node), and
    the cluster name in C(nanny_cluster). Unless the host has both a VMID and a name, an IP address in C(ansible_host)
    must be among the guest's addresses, if those are known.
  - A host gets no guest if several guests match, or if another of the given hosts is the same guest.
  - A host that has its guest's name gets no guest if another guest of the cluster has that name and is not in the
    inventory, because an inventory plugin may have merged the two. C(nanny_guest_id) selects one of them.
  - Hosts of the inventory P(nanny.ops.fleet#inventory) need no request.
  - Without O(token), the URL, the token and the CA come from the file that P(nanny.ops.token_file#lookup) finds.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane.plugin
options:
  url:
    required: false
  token:
    required: false
  _terms:
    description: Hosts of the inventory, or names or VMIDs of guests.
    type: list
    elements: str
    required: true
"""

EXAMPLES = r"""
---
- name: Show the node of this host's guest
  ansible.builtin.debug:
    msg: "{{ match.guest.node if match.guest else match.reason }}"
  vars:
    match: "{{ lookup('nanny.ops.guest', inventory_hostname) }}"
"""

RETURN = r"""
_raw:
  description: One result for each host.
  type: list
  elements: dict
  contains:
    host:
      description: The host, as it was given.
      type: str
    guest:
      description: The guest's C(guest_id), C(agent_id), C(vmid), C(name), C(node) and C(cluster), or null.
      type: dict
    reason:
      description: Why the host has no guest.
      type: str
    needs_attention:
      description: Whether the host seems to be a guest, but could not be identified.
      type: bool
"""

from ansible.errors import AnsibleLookupError
from ansible.plugins.lookup import LookupBase
from ansible_collections.nanny.ops.plugins.module_utils.control_plane import ControlPlaneError, control_plane
from ansible_collections.nanny.ops.plugins.plugin_utils import facts, host_match, token_file

CONNECTION = ("url", "token", "ca_file", "validate_certs", "request_timeout", "request_tries")


class LookupModule(LookupBase):
    """Looks up guests."""

    def run(self, terms, variables=None, **kwargs):
        """Return a result for each host; the control plane is asked at most once."""
        facts.check(variables)
        self.set_options(var_options=variables, direct=kwargs)
        inventory_hosts = set(variables["groups"]["all"])
        results, matcher = [], None
        for host in dict.fromkeys(map(str, terms)):
            own = facts.host_variables(variables, host) if host in inventory_hosts else {}
            row = own.get("nanny")
            if isinstance(row, dict) and row.get("guest_id"):
                results.append(host_match.found(host, row))
            elif isinstance(row, dict) and row.get("kind") == "host":
                results.append(host_match.not_found(host, host_match.NOT_A_GUEST, False))
            elif host in host_match.CONTROLLER:
                results.append(host_match.not_found(host, "It is the controller.", False))
            else:
                matcher = matcher or host_match.Matcher(
                    self._rows(variables),
                    inventory_hosts,
                    lambda other: self._identity(facts.host_variables(variables, other)),
                )
                results.append(matcher.match(host, self._identity(own)))
        return host_match.refuse_duplicates(results)

    def _identity(self, own):
        """Return the variables that identify a guest, as text."""
        values = {name: own.get(name) for name in host_match.VARIABLES}
        if isinstance(row := own.get("nanny"), dict):
            values["nanny_guest_id"] = row.get("guest_id") or values["nanny_guest_id"]
        return {name: str(value) for name, value in values.items() if value not in (None, "")}

    def _rows(self, variables):
        options = {name: self.get_option(name) for name in CONNECTION}
        if not options["token"]:
            options["token_file"] = token_file.for_task(variables, self._templar, options["url"])
        try:
            return control_plane(options).every("hosts")
        except ControlPlaneError as error:
            raise AnsibleLookupError(str(error)) from error
