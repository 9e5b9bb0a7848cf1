#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""List rollouts."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: rollout_info
short_description: List rollouts
version_added: 0.2.0
description:
  - Lists rollouts, newest first, optionally with their plans and targets.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.INFO
options:
  rollout_id:
    description: Only this rollout; the other filters are ignored.
    type: str
  name:
    description: Only rollouts of this name.
    type: str
  schedule_id:
    description: Only the rollouts that this schedule started.
    type: str
  rollout_state:
    description: Only the rollouts in this state.
    type: str
    choices: [awaiting_approval, waiting, running, baking, paused, halted, aborting, completed, aborted, expired]
  details:
    description:
      - Add C(plan) and C(targets) to each rollout.
      - A finished target has a C(record), as in RV(nanny.ops.order#module:record).
    type: bool
    default: false
  limit:
    description: Maximum number of rollouts.
    type: int
    default: 50
"""

EXAMPLES = r"""
---
- name: Find halted rollouts
  nanny.ops.rollout_info:
    rollout_state: halted
    details: true
  register: found
"""

RETURN = r"""
---
rollouts:
  description: The rollouts, each with its C(state), C(reason), C(rings), C(counts) and C(plan_hash).
  type: list
  elements: dict
  returned: success
  sample: [{"name": "web-2027-01", "state": "halted"}]
"""

from ansible_collections.nanny.ops.plugins.module_utils.arguments import run

SPEC = {
    "rollout_id": {"type": "str"},
    "name": {"type": "str"},
    "schedule_id": {"type": "str"},
    "rollout_state": {
        "type": "str",
        "choices": [
            "awaiting_approval",
            "waiting",
            "running",
            "baking",
            "paused",
            "halted",
            "aborting",
            "completed",
            "aborted",
            "expired",
        ],
    },
    "details": {"type": "bool", "default": False},
    "limit": {"type": "int", "default": 50},
}


def work(module, plane):
    """Return the rollouts."""
    options = module.params
    if options["rollout_id"]:
        rollouts = [plane.ask("rollout", rollout_id=options["rollout_id"])]
    else:
        filters = {"name": options["name"], "schedule_id": options["schedule_id"], "state": options["rollout_state"]}
        rollouts = plane.every("rollouts", most=options["limit"], **filters)
    for rollout in rollouts if options["details"] else ():
        place = {"rollout_id": rollout["id"]}
        targets = plane.every("rollout targets", places=place, records=True)
        rollout.update(plan=plane.ask("rollout plan", **place), targets=targets)
    return {"changed": False, "rollouts": rollouts}


def main():
    """Run as a module."""
    run(work, SPEC)


if __name__ == "__main__":
    main()
