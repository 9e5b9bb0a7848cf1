#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""List held packages."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: hold_info
short_description: List held packages
version_added: 0.1.0
description:
  - Lists holds, newest first.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.INFO
options:
  active:
    description: Only active holds.
    type: bool
    default: true
  package:
    description: Only holds for this package.
    type: str
"""

EXAMPLES = r"""
---
- name: List held packages
  nanny.ops.hold_info:
  register: held
"""

RETURN = r"""
---
holds:
  description: The holds.
  returned: success
  type: list
  elements: dict
  contains:
    id:
      description: Its ID.
      type: str
      returned: always
      sample: exception-19ab
    package:
      description: The held package.
      type: str
      returned: always
      sample: containerd
    reason:
      description: The reason.
      type: str
      returned: always
      sample: 1.7.29 breaks Docker in containers
    scope:
      description: V(fleet), V(group), V(host) or V(guest).
      type: str
      returned: always
      sample: group
    active:
      description: Whether it is active.
      type: bool
      returned: always
      sample: true
"""

from ansible_collections.nanny.ops.plugins.module_utils.arguments import run

SPEC = {"active": {"type": "bool", "default": True}, "package": {"type": "str"}}


def work(module, plane):
    """Return the holds that match."""
    wanted = module.params["package"]
    holds = plane.every("exceptions", active=True if module.params["active"] else None)
    matching = [row for row in holds if not wanted or row["package"] == wanted]
    return {"changed": False, "holds": matching}


def main():
    """Run as a module."""
    run(work, SPEC)


if __name__ == "__main__":
    main()
