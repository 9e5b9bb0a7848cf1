#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""List investigations with their diagnoses."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: investigation_info
short_description: List investigations with their diagnoses
version_added: 0.2.0
description:
  - Returns one investigation, or those that match all filters, newest first.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.INFO
options:
  investigation_id:
    description: Only this investigation.
    type: str
  agent_id:
    description: Only investigations by this agent.
    type: str
  status:
    description: Only investigations with this status.
    type: str
    choices: [pending, delivered, in_progress, completed, failed, cancelled, expired]
  outcome:
    description: Only investigations with this outcome, such as V(ok) or V(partial).
    type: str
  limit:
    description: The maximum number to return.
    type: int
    default: 100
"""

EXAMPLES = r"""
---
- name: Read the latest diagnosis
  nanny.ops.investigation_info:
    status: completed
    limit: 1
  register: latest
"""

RETURN = r"""
---
investigations:
  description: The investigations, each as M(nanny.ops.investigation) returns it.
  returned: success
  type: list
  elements: dict
  sample: [{id: inv-8d2b, status: completed, outcome: ok, target: "lxc:101"}]
"""

from ansible_collections.nanny.ops.plugins.module_utils.arguments import run

SPEC = {
    "investigation_id": {"type": "str"},
    "agent_id": {"type": "str"},
    "status": {
        "type": "str",
        "choices": ["pending", "delivered", "in_progress", "completed", "failed", "cancelled", "expired"],
    },
    "outcome": {"type": "str"},
    "limit": {"type": "int", "default": 100},
}


def work(module, plane):
    """Return the investigations that match."""
    options = module.params
    if options["investigation_id"]:
        investigations = [plane.ask("investigation", investigation_id=options["investigation_id"])]
    else:
        filters = {name: options[name] for name in ("agent_id", "status", "outcome")}
        investigations = plane.every("investigations", most=options["limit"], **filters)
    return {"changed": False, "investigations": investigations}


def main():
    """Run as a module."""
    run(work, SPEC)


if __name__ == "__main__":
    main()
