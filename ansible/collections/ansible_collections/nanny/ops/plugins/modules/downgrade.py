#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Take a recent update of a guest or host back."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: downgrade
short_description: Take a recent update back, and keep the data
version_added: 0.7.0
description:
  - Installs the versions that a careful patch of the last 14 days has replaced, and waits for the result.
    The guest gets a new snapshot, and is rolled back if it gets worse.
  - The downgraded version is held back until there is a newer one. A warning names each removed security fix.
  - An update that is downgraded already is not changed. The task fails if a check still sees the symptom.
  - Without O(packages) and O(search) it only lists the recent updates.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.CHANGES
  - nanny.ops.patch.PROBES
notes:
  - Here O(probes) are checks that show the fault, of the kinds V(unit), V(tcp), V(http), V(load) and V(check).
options:
  guest:
    description: The name or VMID of the guest. One of O(guest), O(vmid), O(agent_id) and O(hostname) is required.
    type: str
  cluster:
    description: With O(guest), the name or ID of its cluster; needed if several have such a guest.
    type: str
  agent_id:
    description: ID of the node's agent.
    type: str
  hostname:
    description: Host name of the node's agent.
    type: str
  vmid:
    description: ID of the guest. Without it, O(agent_id) and O(hostname) name the host.
    type: int
  packages:
    description:
      - Names of binary or source packages. All packages of a source go back together.
      - An image of a Compose project is named as in V(image:nginx), and needs O(allow_vendor).
      - In a playbook that runs again, write C(NAME=VERSION) with the harmful version.
        A name alone would also take the corrected version back.
      - Unlike with apt, the version is the one to remove. With the version to go back to, the task fails and says so.
    type: list
    elements: str
  search:
    description:
      - Whether to find the faulty update by bisection. At the end, only the faulty update is downgraded.
      - The test is O(probes), or else the failure that nanny-ops has reported.
      - Nothing is changed if no check sees a symptom.
    type: bool
    default: false
  allow_vendor:
    description:
      - Whether a vendor's release may go back too, although it may have migrated data.
      - With O(search), whether vendors' releases and Compose images take part in the search.
    type: bool
    default: false
  ignore_exclusion:
    description: Whether to change a guest that an admin has excluded.
    type: bool
    default: false
  wait_timeout:
    description: Seconds to wait. After that the task fails, and the order continues.
    type: int
    default: 14400
"""

EXAMPLES = r"""
---
- name: Take the harmful update back
  nanny.ops.downgrade:
    guest: shop
    packages: [nginx=1.22.1-9+deb12u3]
  delegate_to: localhost

- name: Find the update that has broken a page
  nanny.ops.downgrade:
    agent_id: "{{ nanny.agent_id }}"
    vmid: "{{ nanny.vmid }}"
    search: true
    probes:
      - kind: http
        port: 80
        path: /cart
  delegate_to: localhost

- name: Search with the guest's script /etc/nanny-ops/checks.d/shop, and include vendors' releases
  nanny.ops.downgrade:
    guest: shop
    search: true
    allow_vendor: true
    probes:
      - kind: check
        unit: shop
  delegate_to: localhost
"""

RETURN = r"""
---
updates:
  description: The recent updates before the task, the likeliest cause of a fault first.
  returned: always
  type: list
  elements: dict
  sample: [{source: nginx, services: [nginx.service], security: true, cves: [], refusal: ""}]
downgrade:
  description: The order with its result. Its C(symptom) is V(ended), V(stays) or V(unknown).
    After a search, C(faulty) lists the faulty source packages, and C(steps) the tests.
  returned: if one was placed
  type: dict
  sample: {id: downgrade-8d2b, outcome: ok, symptom: ended, cleared: []}
"""

import time
import uuid

from ansible_collections.nanny.ops.plugins.module_utils.arguments import run
from ansible_collections.nanny.ops.plugins.module_utils.calls import DOWNGRADE
from ansible_collections.nanny.ops.plugins.module_utils.order import (
    EXCLUSIVE,
    GOOD,
    TARGET,
    body_of,
    has_ended,
    lines,
    target_of,
    wait,
)
from ansible_collections.nanny.ops.plugins.module_utils.terms import TERMS

SPEC = {
    "guest": {"type": "str"},
    "cluster": {"type": "str"},
    "agent_id": {"type": "str"},
    "hostname": {"type": "str"},
    "vmid": {"type": "int"},
    "packages": {"type": "list", "elements": "str"},
    "search": {"type": "bool", "default": False},
    "allow_vendor": {"type": "bool", "default": False},
    "ignore_exclusion": {"type": "bool", "default": False},
    "probes": TERMS["probes"],
    "wait_timeout": {"type": "int", "default": 14400},
}


def work(module, plane):
    """List, plan or downgrade."""
    options = module.params
    body = body_of(options, DOWNGRADE, target_of(plane, options))
    plan = plane.ask("plan downgrade", body=body)
    result = {"changed": False, "updates": plan["updates"]}
    if not (options["packages"] or options["search"]):
        return result
    if options["search"] and not (plan["symptoms"] or options["probes"]):
        module.warn(plan["refusal"])
        return result
    if plan["refusal"]:
        module.fail_json(msg=plan["refusal"], **result)
    for warning in plan["warnings"]:
        module.warn(warning)
    if module.check_mode:
        chosen = [update for update in plan["updates"] if update["source"] in plan["chosen"]]
        return {**result, "changed": bool(chosen), "diff": {} if options["search"] else _diff(chosen)}
    if not (plan["chosen"] or plan["symptoms"] or options["probes"]):
        return {**result, "msg": " ".join(plan["notes"])}
    return _downgrade(module, plane, body, result)


def _downgrade(module, plane, body, result):
    placed, timeout = plane.ask("place downgrade", body=body, key=str(uuid.uuid4())), module.params["wait_timeout"]
    order = wait(lambda: plane.ask("downgrade", order_id=placed["id"]), has_ended, timeout, plane.clock, time.sleep)
    result = {**result, "changed": order["changed"] or not has_ended(order), "downgrade": order}
    if body.get("search"):  # its plan could not know which updates stay out
        sources = [update["source"] for update in order["downgraded"]]
        for update in result["updates"]:
            if update["source"] in sources and update["security"]:
                module.warn("The downgrade of %s removes a security fix." % update["source"])
    if not has_ended(order):
        message = "After %d s the order %s still runs, and it continues. %s" % (timeout, order["id"], order["reason"])
        module.fail_json(msg=message.strip(), **result)
    if order["outcome"] not in GOOD:
        module.fail_json(msg=order["reason"], **result)
    return {**result, "msg": order["reason"], "diff": _diff(order["downgraded"])}


def _diff(updates):
    packages = [package for update in updates for package in update["packages"]]
    return {"before": lines(packages, "version"), "after": lines(packages, "old_version")} if packages else {}


def main():
    """Run as a module."""
    run(work, SPEC, mutually_exclusive=EXCLUSIVE, required_one_of=[TARGET])


if __name__ == "__main__":
    main()
