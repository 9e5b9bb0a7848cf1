# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Look up variables of other hosts, unless facts have replaced them."""

from __future__ import annotations

DOCUMENTATION = r"""
name: host_variables
short_description: Variables of other hosts, unless facts have replaced them
version_added: 0.10.0
description:
  - Reads C(hostvars), after the check of P(nanny.ops.check_facts#lookup) for each given host.
author:
  - The authors of nanny-ops (@nanny-ops)
options:
  _terms:
    description: Hosts of the inventory.
    type: list
    elements: str
"""

EXAMPLES = r"""
---
- name: Show the agent of web1
  ansible.builtin.debug:
    msg: "{{ lookup('nanny.ops.host_variables', 'web1').nanny.agent_id }}"
"""

RETURN = r"""
_raw:
  description: The variables of each host.
  type: list
  elements: dict
"""

from ansible.plugins.lookup import LookupBase
from ansible_collections.nanny.ops.plugins.plugin_utils import facts


class LookupModule(LookupBase):
    """Looks up the variables of hosts."""

    def run(self, terms, variables=None, **kwargs):  # noqa: ARG002 - the signature of a lookup
        """Return the variables of each host."""
        if "hostvars" not in variables:  # in the keyword hosts, with --syntax-check or --list-hosts
            return [{} for _host in terms]
        return [facts.host_variables(variables, host) for host in terms]
