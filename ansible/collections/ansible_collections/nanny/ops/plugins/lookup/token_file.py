# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Look up the path of the token file."""

from __future__ import annotations

DOCUMENTATION = r"""
name: token_file
short_description: The path of the token file that nanny.ops.site has written
version_added: 0.9.0
description:
  - Returns the file that E(NANNY_TOKEN_FILE) or the variable C(site_token_file) names.
  - Otherwise chooses among the files below C(~/.config/nanny-ops/sites), or below E(XDG_CONFIG_HOME). It takes the
    file of the given inventory, then that of an inventory in the same directory or in the current directory, and then
    that of the only installation.
  - An inventory with the group C(control_plane) gets only its own file.
  - The lookup fails if several installations match, unless E(NANNY_URL) names one of them.
  - Pass the result to the option C(token_file) of a module. The token itself is in no variable.
author:
  - The authors of nanny-ops (@nanny-ops)
options:
  _terms:
    description: An inventory file. The lookup then returns where its token file belongs, whether that exists or not.
    type: list
    elements: str
  former:
    description: Return the token files that version 0.9.0 has left beside the given inventory file.
    type: bool
    default: false
    version_added: 0.10.0
"""

EXAMPLES = r"""
---
- name: Patch all guests with the token of nanny.ops.site
  nanny.ops.rollout:
    token_file: "{{ lookup('nanny.ops.token_file') }}"
    all: true
    careful: true
"""

RETURN = r"""
_raw:
  description: The absolute path, or an empty string if there is no token file.
  type: list
  elements: str
"""

from ansible.plugins.lookup import LookupBase
from ansible_collections.nanny.ops.plugins.plugin_utils import facts, token_file


class LookupModule(LookupBase):
    """Finds the token file."""

    def run(self, terms, variables=None, **kwargs):
        """Return the path."""
        self.set_options(direct=kwargs)
        if not terms:
            return [token_file.for_task(variables, self._templar)]
        facts.check(variables)
        if self.get_option("former"):
            sources = variables.get("ansible_inventory_sources") or []
            return [file for term in terms for file in token_file.former(term, sources)]
        return [token_file.place(term) for term in terms]
