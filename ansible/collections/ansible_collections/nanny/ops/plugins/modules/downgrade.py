#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Downgrade a recent update of a guest or host."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: downgrade
short_description: Downgrade a recent update, and keep the data
version_added: 0.7.0
description:
  - Reinstalls the package versions that a patch replaced in the last 14 days, and waits for the result. The patch must
    have run with the health check V(services), which C(careful=true) enables.
  - Unlike a rollback, a downgrade discards no data, but the older version can damage data that the update has
    converted. The guest's state or a copy of its data folders is therefore kept first. The module fails if neither is
    possible, or if data looks destroyed afterwards.
  - If possible, a snapshot of the guest is taken first, and the guest is rolled back to this snapshot if the downgrade
    makes its health worse.
  - The removed version is held until a newer version is available. The module warns about each security update that it
    removes.
  - An update that is already downgraded is not changed. The module fails if the failure persists after the downgrade.
  - Without O(packages) and O(search), the module only lists the recent updates.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.CHANGES
  - nanny.ops.patch.PROBES
notes:
  - In this module, O(probes) are the tests that detect the failure. The kinds V(unit), V(tcp), V(http), V(load) and
    V(check) are allowed.
options:
  guest:
    description: The name or VMID of the guest. One of O(guest), O(vmid), O(agent_id) and O(hostname) is required.
    type: str
  cluster:
    description: The name or ID of the cluster of O(guest). Required if several clusters have such a guest.
    type: str
  agent_id:
    description: ID of the node's agent.
    type: str
  hostname:
    description: Host name of the node's agent.
    type: str
  vmid:
    description: VMID of the guest. Without a guest, the node that O(agent_id) or O(hostname) identifies is the target.
    type: int
  packages:
    description:
      - Names of binary or source packages. All packages of one source package are downgraded together.
      - For an image of a Compose project, write V(image:nginx) and set O(allow_vendor).
      - For a node, V(kernel) pins the previous kernel. The node is not rebooted.
      - In a playbook that runs repeatedly, write C(NAME=VERSION) with the faulty version. A name without a version
        would later downgrade the corrected version too.
      - Unlike with apt, C(VERSION) is the version to remove. If you give the previous version, the module fails.
    type: list
    elements: str
  search:
    description:
      - Whether to find the faulty update by bisection. At the end, only the faulty update is downgraded.
      - Each step is tested with O(probes). Without O(probes), the test is the failure that nanny-ops reported.
      - Nothing is changed if no test detects a failure.
    type: bool
    default: false
  allow_vendor:
    description:
      - Whether to also downgrade a release from a software vendor, although that release may have migrated data.
      - With O(search), whether the bisection includes vendor releases and Compose images.
    type: bool
    default: false
  ignore_exclusion:
    description: Whether to downgrade a guest although an admin excluded it.
    type: bool
    default: false
  emergency:
    description: A reason to go ahead outside the guest's maintenance window, or during a pause.
      The audit log records it.
    type: str
    version_added: 0.10.0
  wait_timeout:
    description: Seconds to wait. After this time, the module fails, and the downgrade continues on the node.
    type: int
    default: 14400
"""

EXAMPLES = r"""
---
- name: Downgrade the faulty update
  nanny.ops.downgrade:
    guest: shop
    packages: [nginx=1.22.1-9+deb12u3]
  delegate_to: localhost

- name: Find the update that broke a page
  nanny.ops.downgrade:
    agent_id: "{{ nanny.agent_id }}"
    vmid: "{{ nanny.vmid }}"
    search: true
    probes:
      - kind: http
        port: 80
        path: /cart
  delegate_to: localhost

- name: Search with the guest's script /etc/nanny-ops/checks.d/shop, and include vendor releases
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
  description: The recent updates before the downgrade, with the most likely cause of a failure first.
  returned: always
  type: list
  elements: dict
  sample: [{source: nginx, services: [nginx.service], security: true, cves: [], refusal: ""}]
downgrade:
  description:
    - The downgrade with its result. C(symptom) is V(ended) if the failure is fixed, V(stays) if it persists, or
      V(unknown).
    - After a search, C(faulty) lists the faulty source packages, and C(steps) lists the tests.
  returned: if a downgrade was started
  type: dict
  sample: {id: downgrade-8d2b, outcome: ok, symptom: ended, cleared: []}
record:
  description:
    - The result as labelled fields, in the same order as in e-mails, the command line and the console.
    - RV(ignore:msg) has the same fields as lines of text.
    - Null if the downgrade is still running.
  returned: if a downgrade was started
  type: dict
  version_added: 0.9.0
  sample:
    headline: nginx downgraded
    fields: [{name: status, label: Status, values: [healthy]}]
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
from ansible_collections.nanny.ops.plugins.module_utils.record import record_result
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
    "emergency": TERMS["emergency"],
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
        return {**result, "msg": "\n".join(plan["notes"])}
    return _downgrade(module, plane, body, result)


def _downgrade(module, plane, body, result):
    placed, timeout = plane.ask("place downgrade", body=body, key=str(uuid.uuid4())), module.params["wait_timeout"]
    order = wait(lambda: plane.ask("downgrade", order_id=placed["id"]), has_ended, timeout, plane.clock, time.sleep)
    result = {**result, "changed": order["changed"] or not has_ended(order), "downgrade": order}
    if body.get("search"):  # its plan could not know which updates stay out
        sources = [update["source"] for update in order["downgraded"]]
        for update in result["updates"]:
            if update["source"] in sources and update["security"]:
                module.warn("The downgrade of %s removes a security update." % update["source"])
    result.update(record_result(order["name"], order, order["reason"]))
    if not has_ended(order):
        message = "After %d s, the downgrade %s is still running. %s" % (timeout, order["id"], order["reason"])
        module.fail_json(**dict(result, msg=message.strip()))
    if order["outcome"] not in GOOD:
        module.fail_json(**result)
    return {**result, "diff": _diff(order["downgraded"])}


def _diff(updates):
    packages = [package for update in updates for package in update["packages"]]
    return {"before": lines(packages, "version"), "after": lines(packages, "old_version")} if packages else {}


def main():
    """Run as a module."""
    run(work, SPEC, mutually_exclusive=EXCLUSIVE, required_one_of=[TARGET])


if __name__ == "__main__":
    main()
