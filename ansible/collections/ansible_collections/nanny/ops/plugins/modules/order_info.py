#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""List patches and reboots."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: order_info
short_description: List patches and reboots
version_added: 0.1.0
description:
  - Lists patch or reboot tasks of nanny-ops, newest first. With O(order_id), returns one task with its packages and
    report.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.INFO
options:
  kind:
    description: Whether to list patches or reboots.
    type: str
    choices: [patch, reboot]
    default: patch
  order_id:
    description: Only the task with this ID, with all details.
    type: str
  agent_id:
    description: Only tasks for this agent.
    type: str
  vmid:
    description: Only patches of this guest.
    type: int
  status:
    description: Only tasks with this status.
    type: str
    choices: [pending, delivered, running, completed, failed, cancelled, expired]
  outcome:
    description: Only tasks with this result, such as V(ok) or V(rolled_back).
    type: str
  mode:
    description: Only patches of this mode.
    type: str
    choices: [apply, dry-run]
  limit:
    description: Maximum number of tasks.
    type: int
    default: 100
"""

EXAMPLES = r"""
---
- name: Get the latest failures
  nanny.ops.order_info:
    status: failed
    limit: 10
  register: failed
"""

RETURN = r"""
---
orders:
  description: The tasks. Packages, report and record are returned only with O(order_id).
  returned: success
  type: list
  elements: dict
  contains:
    id:
      description: The ID of the task.
      type: str
      returned: always
      sample: patch-8d2b
    status:
      description: V(pending), V(delivered), V(running), V(completed), V(failed), V(cancelled) or V(expired).
      type: str
      returned: always
      sample: completed
    outcome:
      description: The result, such as V(ok), V(nothing_to_do) or V(rolled_back). Null until the task ends.
      type: str
      returned: always
      sample: ok
    target:
      description: V(host), or the guest such as V(lxc:101).
      type: str
      returned: always
      sample: lxc:101
    package_list:
      description: Packages that were changed, or that a dry run would change.
      type: list
      elements: dict
      returned: when O(order_id) is a finished patch
      sample: [{name: openssl, old_version: 3.0.14-1, version: 3.0.15-1, action: upgrade, security: true}]
    report:
      description: Further details, such as skipped packages, steps, probes and whether a restart is needed.
      type: dict
      returned: when O(order_id) is a finished patch
      sample: {reboot_required: false}
    record:
      description: The result as labelled fields, as in RV(nanny.ops.order#module:record).
      type: dict
      returned: when O(order_id) is a finished patch
      version_added: 0.9.0
"""

from ansible_collections.nanny.ops.plugins.module_utils.arguments import run

SPEC = {
    "kind": {"type": "str", "choices": ["patch", "reboot"], "default": "patch"},
    "order_id": {"type": "str"},
    "agent_id": {"type": "str"},
    "vmid": {"type": "int"},
    "status": {
        "type": "str",
        "choices": ["pending", "delivered", "running", "completed", "failed", "cancelled", "expired"],
    },
    "outcome": {"type": "str"},
    "mode": {"type": "str", "choices": ["apply", "dry-run"]},
    "limit": {"type": "int", "default": 100},
}
FILTERS = {"patch": ("agent_id", "vmid", "status", "outcome", "mode"), "reboot": ("agent_id", "status", "outcome")}


def work(module, plane):
    """Return the orders that match."""
    options = module.params
    if options["order_id"]:
        place = "operation_id" if options["kind"] == "patch" else "reboot_id"
        return _to_result([plane.ask(options["kind"], **{place: options["order_id"]})])
    filters = {name: options[name] for name in FILTERS[options["kind"]]}
    listed = "patches" if options["kind"] == "patch" else "reboots"
    return _to_result(plane.every(listed, most=options["limit"], **filters))


def _to_result(orders):
    return {"changed": False, "orders": orders}


def main():
    """Run as a module."""
    run(work, SPEC)


if __name__ == "__main__":
    main()
