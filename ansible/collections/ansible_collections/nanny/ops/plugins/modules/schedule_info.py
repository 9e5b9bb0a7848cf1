#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""List patch schedules."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: schedule_info
short_description: List patch schedules
version_added: 0.2.0
description:
  - Lists schedules by name, optionally with their last runs.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.INFO
options:
  name:
    description: Only schedules of this name.
    type: str
  runs:
    description: Add this many C(runs) to each schedule, newest first.
    type: int
    default: 0
"""

EXAMPLES = r"""
---
- name: Read the last five runs
  nanny.ops.schedule_info:
    name: web
    runs: 5
  register: found
"""

RETURN = r"""
---
schedules:
  description: The schedules, each with its C(state), C(next), C(last_run) and C(missed).
  type: list
  elements: dict
  returned: success
  sample: [{"name": "web", "window": "saturday", "state": "active", "missed": 0}]
"""

from ansible_collections.nanny.ops.plugins.module_utils.arguments import run

SPEC = {"name": {"type": "str"}, "runs": {"type": "int", "default": 0}}


def work(module, plane):
    """Return the schedules."""
    options = module.params
    schedules = plane.every("schedules", name=options["name"])
    for schedule in schedules if options["runs"] else ():
        schedule.update(runs=plane.every("schedule runs", most=options["runs"], places={"schedule_id": schedule["id"]}))
    for schedule in schedules:
        if schedule.get("unprotected"):
            message = "The schedule %s installs updates without a snapshot or backup; set 'careful: true'."
            module.warn(message % schedule["name"])
    return {"changed": False, "schedules": schedules}


def main():
    """Run as a module."""
    run(work, SPEC)


if __name__ == "__main__":
    main()
