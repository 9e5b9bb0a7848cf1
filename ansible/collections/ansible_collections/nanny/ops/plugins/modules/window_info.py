#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""List patch windows."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: window_info
short_description: List patch windows
version_added: 0.2.0
description:
  - Lists windows by name, optionally with their next occurrences.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.INFO
options:
  name:
    description: Only windows of this name.
    type: str
  preview:
    description: Add this many C(occurrences) to each window, including suppressed ones.
    type: int
    default: 0
"""

EXAMPLES = r"""
---
- name: Read the next three occurrences
  nanny.ops.window_info:
    name: saturday
    preview: 3
  register: found
"""

RETURN = r"""
---
windows:
  description: The windows; C(current) is the open occurrence, C(next) the coming one.
  type: list
  elements: dict
  returned: success
  sample: [{"name": "saturday", "cron": "0 2 * * sat", "current": null}]
"""

from ansible_collections.nanny.ops.plugins.module_utils.arguments import run

SPEC = {"name": {"type": "str"}, "preview": {"type": "int", "default": 0}}


def work(module, plane):
    """Return the windows."""
    options = module.params
    windows = plane.every("windows", name=options["name"])
    for window in windows if options["preview"] else ():
        preview = plane.ask("preview window", query={"count": options["preview"]}, window_id=window["id"])
        window["occurrences"] = preview["occurrences"]
    return {"changed": False, "windows": windows}


def main():
    """Run as a module."""
    run(work, SPEC)


if __name__ == "__main__":
    main()
