# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Fail if facts have replaced a variable of the collection."""

from __future__ import annotations

DOCUMENTATION = r"""
name: check_facts
short_description: Fail if facts have replaced a variable of the collection
version_added: 0.10.0
description:
  - By default, a managed host can replace any variable of the inventory by returning a fact of the same name.
  - The lookup fails if a fact of the current host has the name of a variable of this collection, such as
    C(nanny_control_plane) or C(agent_url), or of a variable that such a variable uses in a template.
  - Any module can return facts. Use the lookup as the condition of a block, so that it runs before each task.
  - The playbooks, roles and modules of this collection make this check themselves.
author:
  - The authors of nanny-ops (@nanny-ops)
"""

EXAMPLES = r"""
---
- name: Use the variables of the inventory nanny.ops.fleet
  when: lookup('nanny.ops.check_facts')
  block:
    - name: Ask whether the control plane is ready
      ansible.builtin.uri:
        url: "{{ nanny_control_plane.url }}/health/ready"
"""

RETURN = r"""
_raw:
  description: Always V(true).
  type: list
  elements: bool
"""

from ansible.plugins.lookup import LookupBase
from ansible_collections.nanny.ops.plugins.plugin_utils import facts


class LookupModule(LookupBase):
    """Checks the facts of the current host."""

    def run(self, terms, variables=None, **kwargs):  # noqa: ARG002 - the signature of a lookup
        """Return true, or raise an error."""
        facts.check(variables)
        return [True]
