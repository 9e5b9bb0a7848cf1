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
  - Orders the upgrade from the agent of the guest's node, and waits until it has ended. The agent checks the guest,
    makes a snapshot, upgrades and reboots it, and rolls it back if it is not as healthy as before.
  - The policy of the node must allow it, as after C(nanny-agent allow release-upgrades).
  - A guest that has Debian 13 already is not changed.
  - Check mode runs only the readiness check, which changes nothing, and fails if that would refuse the upgrade.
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
    description: Names of readiness checks that shall not refuse the upgrade, such as V(no-snapshot).
    type: list
    elements: str
  rehearse:
    description: Whether to try the upgrade on an isolated clone of the container first.
    type: bool
  rollback:
    description: Whether a guest that is not as healthy as before is rolled back. Defaults to V(auto).
    type: str
    choices: [auto, never]
  snapshot_max_age_hours:
    description: Hours for which the snapshot is kept. Defaults to 14 days.
    type: int
  backup_storage:
    description: With the override V(no-snapshot), the storage for a backup in place of the snapshot.
    type: str
  timeout_seconds:
    description: Time limit of the download, and again of the installation. Defaults to four hours.
    type: int
  wait_timeout:
    description: Seconds to wait. After that the task fails, and the order continues.
    type: int
    default: 36000
  idempotency_key:
    description:
      - A key for this order. Repeating the same request with the same key returns the first order.
      - By default each task generates one, so that a request whose response was lost does not run twice.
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
  description: The patch order of the upgrade, or in check mode the order of the check.
  returned: always
  type: dict
  sample: {id: patch-8d2b, status: completed, outcome: ok}
readiness:
  description: The result of the readiness check, with its C(state), C(checks) and C(removals).
  returned: if the check has run
  type: dict
  sample: {state: ready, checks: [], removals: []}
to_do:
  description: What is left to do in the upgraded guest; each item has C(name), C(text) and C(remedy).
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
        module.fail_json(msg="A release upgrade is for a guest; give guest or vmid.")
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
    }
    for warning in order.get("warnings") or ():
        module.warn(warning)
    _require_good(module, order, result)
    for check in result["to_do"]:
        module.warn("Left to do: %s %s" % (check["text"], check["remedy"]))
    if order["verdict"]["level"] not in ("success", "warning"):
        module.warn("The health of the guest is %s. %s" % (order["verdict"]["level"], order["reason"]))
    return {**result, "diff": diff_of(order)}


def _check(module, plane, target):
    body = {"kind": "readiness", **target}
    placed = plane.ask("place order", body=body, key=str(uuid.uuid4()))
    order = _wait(module, plane, lambda: plane.ask("order", order_id=placed["id"]))
    readiness = (order["result"] or {}).get("readiness")
    result = {"changed": False, "order": order, "readiness": readiness}
    _require_good(module, order, result)
    if (readiness["distribution"], readiness["release"]) == ("debian", "13"):
        return result
    overrides = module.params["overrides"] or ()
    refusals = [check for check in readiness["checks"] if check["level"] != "attention"]
    refusals = ["%s: %s" % (check["name"], check["text"]) for check in refusals if check["name"] not in overrides]
    if refusals or not readiness["upgradable"]:
        module.fail_json(
            msg="The upgrade would be refused. %s" % (" ".join(refusals) or "It is no Debian 12."), **result
        )
    return {**result, "changed": True}


def _wait(module, plane, poll):
    timeout = module.params["wait_timeout"]
    order = wait(poll, has_ended, timeout, plane.clock, time.sleep)
    if not has_ended(order):
        msg = "After %d s the order %s is still %s, and it continues." % (timeout, order["id"], order["status"])
        module.fail_json(msg=msg, changed=not module.check_mode, order=order)
    return order


def _require_good(module, order, result):
    if order["outcome"] not in GOOD:
        module.fail_json(
            msg="The order %s ended as %s. %s" % (order["id"], order["outcome"], order["reason"]), **result
        )


def main():
    """Run as a module."""
    run(work, SPEC, mutually_exclusive=EXCLUSIVE, required_one_of=[("guest", "vmid")])


if __name__ == "__main__":
    main()
