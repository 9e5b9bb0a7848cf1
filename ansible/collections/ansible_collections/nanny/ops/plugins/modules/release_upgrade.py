#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Upgrade a guest from Debian 12 to 13."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: release_upgrade
short_description: Upgrade a guest from Debian 12 to 13
version_added: 0.2.0
description:
  - Starts the upgrade through the agent of the guest's node, and waits for the result. The agent checks the guest,
    takes a snapshot, and upgrades and reboots the guest. If the health check then fails, the guest is rolled back.
  - The node's policy must allow release upgrades. Run C(nanny-agent allow release-upgrades) on the node.
  - A guest that already runs Debian 13 is not changed.
  - Check mode runs only the readiness check, which changes nothing. The module fails if the guest is not ready.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.CHANGES
  - nanny.ops.control_plane.GUEST
  - nanny.ops.patch.PROBES
options:
  agent_id:
    description: ID of the node's agent.
    type: str
  hostname:
    description: Host name of the node's agent.
    type: str
  vmid:
    description: ID of the guest. Either O(guest) or O(vmid) is required.
    type: int
  overrides:
    description: Names of failed readiness checks to ignore, such as V(no-snapshot).
    type: list
    elements: str
  rehearse:
    description: Whether to test the upgrade on an isolated clone of the container first.
    type: bool
  rollback:
    description: Whether to roll the guest back if the health check fails. Defaults to V(auto).
    type: str
    choices: [auto, never]
  snapshot_max_age_hours:
    description: Hours for which the snapshot is kept. Defaults to 14 days.
    type: int
  backup_storage:
    description: With the override V(no-snapshot), the storage for a backup instead of the snapshot.
    type: str
  timeout_seconds:
    description: Time limit of the download, and again of the installation. Defaults to four hours.
    type: int
  emergency:
    description: A reason to go ahead outside the guest's maintenance window. The audit log records it.
    type: str
    version_added: 0.10.0
  wait_timeout:
    description: Seconds to wait. After this time, the module fails, and the upgrade continues on the node.
    type: int
    default: 36000
  idempotency_key:
    description:
      - A unique key for this request. Repeating the request with the same key returns the existing nanny-ops task.
      - By default, the module generates a key, so that a request whose response was lost does not run twice.
    type: str
"""

EXAMPLES = r"""
---
- name: Upgrade the guests of the play, one at a time
  nanny.ops.release_upgrade:
    agent_id: "{{ nanny.agent_id }}"
    vmid: "{{ nanny.vmid }}"
    probes:
      - kind: http
        port: 80
        status: 200
  delegate_to: localhost
  throttle: 1
"""

RETURN = r"""
---
order:
  description: The nanny-ops task of the upgrade. In check mode, the task of the readiness check.
  returned: always
  type: dict
  sample: {id: patch-8d2b, status: completed, outcome: ok}
record:
  description:
    - The result as labelled fields, in the same order as in e-mails, the command line and the console.
    - RV(ignore:msg) has the same fields as lines of text.
  returned: when the upgrade ended, except in check mode
  type: dict
  version_added: 0.9.0
  sample:
    headline: upgraded to Debian 13
    fields: [{name: status, label: Status, values: [healthy]}]
readiness:
  description: The result of the readiness check, with its C(state), C(checks) and C(removals).
  returned: if the check has run
  type: dict
  sample: {state: ready, checks: [], removals: []}
to_do:
  description: The remaining manual steps in the upgraded guest. Each item has C(name), C(text) and C(remedy).
  returned: unless in check mode
  type: list
  elements: dict
  sample: []
"""

import time
import uuid

from ansible_collections.nanny.ops.plugins.module_utils.arguments import run
from ansible_collections.nanny.ops.plugins.module_utils.calls import RELEASE_UPGRADE
from ansible_collections.nanny.ops.plugins.module_utils.order import (
    EXCLUSIVE,
    GOOD,
    body_of,
    diff_of,
    has_ended,
    name_of,
    result_of,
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
    "overrides": {"type": "list", "elements": "str"},
    "wait_timeout": {"type": "int", "default": 36000},
    "idempotency_key": {"type": "str", "no_log": False},
}
SPEC.update((name, TERMS[name]) for name in RELEASE_UPGRADE if name in TERMS)


def work(module, plane):
    """Upgrade the guest, or in check mode say whether that would begin."""
    target = target_of(plane, module.params)
    if "vmid" not in target:
        module.fail_json(msg="A release upgrade is only possible for a guest; set 'guest' or 'vmid'.")
    if module.check_mode:
        return _check(module, plane, target)
    key = module.params["idempotency_key"] or str(uuid.uuid4())
    placed = plane.ask("place release upgrade", body=body_of(module.params, RELEASE_UPGRADE, target), key=key)
    order = _wait(module, plane, lambda: plane.ask("patch", operation_id=placed["id"]))
    report = (order.get("report") or {}).get("release_upgrade") or {}
    result = {
        # An order that had ended before was placed by an earlier task with the same key.
        "changed": order["verdict"]["changed"] is not False and not has_ended(placed),
        "order": order,
        "readiness": report.get("readiness"),
        "to_do": report.get("to_do", []),
        **result_of(name_of(plane, module.params, order), order, order["reason"]),
    }
    for warning in order.get("warnings") or ():
        module.warn(warning)
    _require_good(module, plane, order, result)
    for check in result["to_do"]:
        module.warn("Manual step after the upgrade: %s %s" % (check["text"], check["remedy"]))
    if order["verdict"]["level"] not in ("success", "warning"):
        module.warn("The health of the guest is %s. %s" % (order["verdict"]["level"], order["reason"]))
    return {**result, "diff": diff_of(order)}


def _check(module, plane, target):
    body = {"kind": "readiness", **target}
    placed = plane.ask("place order", body=body, key=str(uuid.uuid4()))
    order = _wait(module, plane, lambda: plane.ask("order", order_id=placed["id"]))
    readiness = (order["result"] or {}).get("readiness")
    result = {"changed": False, "order": order, "readiness": readiness}
    _require_good(module, plane, order, result)
    if (readiness["distribution"], readiness["release"]) == ("debian", "13"):
        return result
    overrides = module.params["overrides"] or ()
    refusals = [check for check in readiness["checks"] if check["level"] != "attention"]
    refusals = ["%s: %s" % (check["name"], check["text"]) for check in refusals if check["name"] not in overrides]
    if refusals or not readiness["upgradable"]:
        reason = " ".join(refusals) or "The guest does not run Debian 12."
        module.fail_json(msg="The upgrade would be refused. %s" % reason, **result)
    return {**result, "changed": True}


def _wait(module, plane, poll):
    timeout = module.params["wait_timeout"]
    order = wait(poll, has_ended, timeout, plane.clock, time.sleep)
    if not has_ended(order):
        msg = "After %d s, the task %s is still %s. The task continues." % (timeout, order["id"], order["status"])
        module.fail_json(msg=msg, changed=not module.check_mode, order=order)
    return order


def _require_good(module, plane, order, result):
    if order["outcome"] not in GOOD:
        module.fail_json(**{**result, **result_of(name_of(plane, module.params, order), order, order["reason"])})


def main():
    """Run as a module."""
    run(work, SPEC, mutually_exclusive=EXCLUSIVE, required_one_of=[("guest", "vmid")])


if __name__ == "__main__":
    main()
