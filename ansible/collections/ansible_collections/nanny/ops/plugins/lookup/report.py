# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Look up the results of patches."""

from __future__ import annotations

DOCUMENTATION = r"""
name: report
short_description: Results of patches
version_added: 0.1.0
description:
  - Returns patches with their packages and reports, either by task ID or the newest patch of a target.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane.plugin
options:
  _terms:
    description: Task IDs of patches. Without an ID, the newest patch that matches the options is returned.
    type: list
    elements: str
  agent_id:
    description: The agent of the node.
    type: str
  vmid:
    description: The guest.
    type: int
  mode:
    description: The mode of the patch.
    type: str
    choices: [apply, dry-run]
  status:
    description: The status of the patch.
    type: str
    choices: [pending, delivered, running, completed, failed, cancelled, expired]
"""

EXAMPLES = r"""
---
- name: Show the result of this guest's last patch
  ansible.builtin.debug:
    msg: "{{ lookup('nanny.ops.report', agent_id=nanny.agent_id, vmid=nanny.vmid, mode='apply').outcome }}"
"""

RETURN = r"""
_raw:
  description: The patches, each with C(outcome), C(package_list), C(report) and C(record). Empty if no patch
    matches.
  type: list
  elements: dict
"""

from ansible.errors import AnsibleLookupError
from ansible.plugins.lookup import LookupBase
from ansible_collections.nanny.ops.plugins.module_utils.control_plane import ControlPlaneError, control_plane
from ansible_collections.nanny.ops.plugins.plugin_utils import facts

CONNECTION = ("url", "token", "ca_file", "validate_certs", "request_timeout", "request_tries")
FILTERS = ("agent_id", "vmid", "mode", "status")


class LookupModule(LookupBase):
    """Looks up orders."""

    def run(self, terms, variables=None, **kwargs):
        """Return the selected orders."""
        facts.check(variables)
        self.set_options(var_options=variables, direct=kwargs)
        try:
            plane = control_plane({name: self.get_option(name) for name in CONNECTION})
            ids = list(terms) or self._newest(plane)
            return [plane.ask("patch", operation_id=operation_id) for operation_id in ids]
        except ControlPlaneError as error:
            raise AnsibleLookupError(str(error)) from error

    def _newest(self, plane):
        filters = {name: self.get_option(name) for name in FILTERS}
        return [row["id"] for row in plane.every("patches", most=1, **filters)]
