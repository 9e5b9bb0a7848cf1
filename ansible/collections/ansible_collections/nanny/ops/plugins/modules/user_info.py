#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""List user accounts."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: user_info
short_description: List user accounts
version_added: 0.1.0
description:
  - Lists accounts sorted by address, including disabled ones. Requires the role V(admin), and for a token the scope
    V(admin).
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.INFO
options:
  email:
    description: Only the account with this e-mail address.
    type: str
"""

EXAMPLES = r"""
---
- name: List all accounts
  nanny.ops.user_info:
  register: people
"""

RETURN = r"""
---
users:
  description: The accounts.
  returned: success
  type: list
  elements: dict
  contains:
    id:
      description: Its ID.
      type: str
      returned: always
      sample: user-71c2
    email:
      description: Its e-mail address.
      type: str
      returned: always
      sample: op@example.com
    name:
      description: The display name.
      type: str
      returned: always
      sample: op
    is_admin:
      description: Whether it is admin of the whole installation.
      type: bool
      returned: always
      sample: false
    roles:
      description: Its role by team.
      type: dict
      returned: always
      sample: {team-default: operator}
    disabled:
      description: Whether it is disabled.
      type: bool
      returned: always
      sample: false
"""

from ansible_collections.nanny.ops.plugins.module_utils.arguments import run

SPEC = {"email": {"type": "str"}}


def work(module, plane):
    """Return the accounts that match."""
    return {"changed": False, "users": plane.every("users", email=module.params["email"] or None)}


def main():
    """Run as a module."""
    run(work, SPEC)


if __name__ == "__main__":
    main()
