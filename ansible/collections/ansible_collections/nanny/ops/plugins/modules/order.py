#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Patch or reboot a host or a guest."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: order
short_description: Patch or reboot a host or a guest
version_added: 0.1.0
description:
  - Starts a patch or a reboot on one host or guest through the agent of its node, and waits for the result. This is
    called a nanny-ops task, or C(order) in the names of options and return values.
  - A guest gets a snapshot or backup, service restarts and a health check, and is restored if the check fails. To
    switch off a safeguard, set its option, such as O(protect=none). A patch never reboots its target.
  - To also get a canary, the search for a faulty update and a report, use M(nanny.ops.rollout).
  - The module reports a change if packages were changed, or if the agent confirmed the reboot.
  - In check mode, a patch is a dry run that reports the packages that would change, and a reboot is not started.
  - The module fails unless the result is V(ok) or V(nothing_to_do). A patch also fails if its target is degraded or
    needs repair, or if its health is unknown.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.CHANGES
  - nanny.ops.control_plane.GUEST
  - nanny.ops.patch
  - nanny.ops.patch.PROBES
options:
  kind:
    description: Whether to patch or to reboot.
    type: str
    choices: [patch, reboot]
    default: patch
  state:
    description:
      - V(present) starts the patch or reboot.
      - V(cancelled) cancels the nanny-ops task O(order_id) unless it already ended.
    type: str
    choices: [present, cancelled]
    default: present
  order_id:
    description: ID of the nanny-ops task, for O(state=cancelled).
    type: str
  agent_id:
    description: ID of the node's agent. If the target is the node itself, this option or O(hostname) is required.
    type: str
  hostname:
    description: Host name of the node's agent.
    type: str
  vmid:
    description: VMID of the guest. Without a guest, the node itself is the target.
    type: int
  wait:
    description: Whether to wait for the result. Check mode always waits.
    type: bool
    default: true
  wait_timeout:
    description:
      - Seconds to wait. After this time, the module fails, and the patch or reboot continues on the node.
      - Set a longer time than O(timeout_seconds), because a nanny-ops task may be queued behind other tasks.
    type: int
    default: 7200
  output:
    description: Whether to return the script's output.
    type: bool
    default: false
  idempotency_key:
    description:
      - A unique key for this request. Repeating the request with the same key returns the existing nanny-ops task.
      - By default, the module generates a key, so that a request whose response was lost does not run twice.
    type: str
  mode:
    description: Whether to apply updates, or only report what would change.
    type: str
    choices: [apply, dry-run]
    default: apply
  as_shown:
    description:
      - ID of a dry run of the same target. The patch applies the changes that the dry run listed, with the same script
        and options.
      - Deviations are listed in RV(order.differences). Ignored in check mode.
    type: str
  reason:
    description: The reason for a reboot.
    type: str
  force:
    description:
      - Force a reboot.
      - A container that does not shut down within O(timeout_seconds) minus 60 seconds is killed. Without this option,
        the container keeps running. Virtual machines are never killed.
      - The check whether the target can boot again is skipped, and a node is rebooted even if its cluster depends on
        it.
    type: bool
    version_added: 0.2.0
  timeout_seconds:
    description:
      - Time limit of the script or of the reboot, in seconds.
      - Defaults to the control plane's setting.
    type: int
  expires_at:
    description: Time at which the nanny-ops task expires unless it has started, in UTC and ISO 8601. Defaults to one
      day from now.
    type: str
"""

EXAMPLES = r"""
---
- name: Install the security updates of every container of the play, and also check its web server
  nanny.ops.order:
    agent_id: "{{ nanny.agent_id }}"
    vmid: "{{ nanny.vmid }}"
    security_only: true
    probes:
      - kind: http
        port: 80
        status: 200
  delegate_to: localhost
  register: patched

- name: Show the result
  ansible.builtin.debug:
    msg: "{{ patched.msg.splitlines() }}"

- name: Reboot the guests that need it, one at a time
  nanny.ops.order:
    kind: reboot
    agent_id: "{{ nanny.agent_id }}"
    vmid: "{{ nanny.vmid }}" # without it, the node is rebooted
    reason: new kernel
    timeout_seconds: 900
  delegate_to: localhost
  throttle: 1
  when: nanny.kind != "host" and nanny.restart_required

- name: Cancel a patch
  nanny.ops.order:
    state: cancelled
    order_id: "{{ patched.order.id }}"
"""

RETURN = r"""
---
order:
  description: The nanny-ops task, with its packages and report.
  returned: except for a reboot in check mode
  type: dict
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
    differences:
      description: Differences from the dry run O(as_shown).
      type: list
      elements: dict
      returned: for a finished patch with O(as_shown)
      sample: []
    package_list:
      description: Packages that were changed, or that a dry run would change.
      type: list
      elements: dict
      returned: for a finished patch
      sample: [{name: openssl, old_version: 3.0.14-1, version: 3.0.15-1, action: upgrade, security: true}]
    report:
      description: Further details, such as skipped packages, steps, probes and whether a restart is needed.
      type: dict
      returned: for a finished patch
      sample: {reboot_required: false}
record:
  description:
    - The result as labelled fields, in the same order as in e-mails, the command line and the console.
    - RV(ignore:msg) has the same fields as lines of text.
    - In a template, write C(field['values']), because C(field.values) is a method of the dictionary.
    - Null for a reboot.
  returned: after waiting for the result
  type: dict
  version_added: 0.9.0
  sample:
    headline: 4 updates installed
    fields: [{name: status, label: Status, values: [healthy]}]
stdout:
  description: The script's standard output.
  returned: when O(output=true)
  type: str
  sample: "[]"
stderr:
  description: The script's standard error.
  returned: when O(output=true)
  type: str
  sample: ""
"""

import time
import uuid

from ansible_collections.nanny.ops.plugins.module_utils.arguments import run
from ansible_collections.nanny.ops.plugins.module_utils.calls import ORDER, REBOOT
from ansible_collections.nanny.ops.plugins.module_utils.order import (
    EXCLUSIVE,
    GOOD,
    TARGET,
    body_of,
    diff_of,
    has_ended,
    name_of,
    result_of,
    target_of,
    wait,
)
from ansible_collections.nanny.ops.plugins.module_utils.terms import TERMS, warn_if_unprotected

SPEC = {
    "kind": {"type": "str", "choices": ["patch", "reboot"], "default": "patch"},
    "state": {"type": "str", "choices": ["present", "cancelled"], "default": "present"},
    "order_id": {"type": "str"},
    "guest": {"type": "str"},
    "cluster": {"type": "str"},
    "agent_id": {"type": "str"},
    "hostname": {"type": "str"},
    "vmid": {"type": "int"},
    "wait": {"type": "bool", "default": True},
    "wait_timeout": {"type": "int", "default": 7200},
    "output": {"type": "bool", "default": False},
    "idempotency_key": {"type": "str", "no_log": False},
    "force": {"type": "bool"},
}
SPEC.update(TERMS)
BAD_LEVELS = ("degraded", "unknown", "failed")


def work(module, plane):
    """Start a patch or reboot and wait for it, or cancel it."""
    if module.params["state"] == "cancelled":
        return _cancel(module, plane)
    target = target_of(plane, module.params)
    rebooting = module.params["kind"] == "reboot"
    if rebooting and module.check_mode:
        return {"changed": True, "order": None}
    place = _place_reboot if rebooting else _place_patch
    order = place(module, plane, target)
    if not (module.params["wait"] or module.check_mode):
        return {"changed": True, "order": order}
    known = has_ended(order)  # placed earlier with the same idempotency_key, so nothing changes
    return _to_result(module, plane, _wait(module, plane, order["id"]), known)


def _place_patch(module, plane, target):
    body = body_of(module.params, ORDER, target)
    warn_if_unprotected(module, body)
    if module.check_mode:
        body["mode"] = "dry-run"
        body.pop("as_shown", None)
    return plane.ask("place patch", body=body, key=_key(module) + ("-check" if module.check_mode else ""))


def _place_reboot(module, plane, target):
    return plane.ask("place reboot", body=body_of(module.params, REBOOT, target), key=_key(module))


def _key(module):
    return module.params["idempotency_key"] or str(uuid.uuid4())


def _get(module, plane, order_id):
    if module.params["kind"] == "reboot":
        return plane.ask("reboot", reboot_id=order_id)
    return plane.ask("patch", operation_id=order_id)


def _wait(module, plane, order_id):
    timeout = module.params["wait_timeout"]
    order = wait(lambda: _get(module, plane, order_id), has_ended, timeout, plane.clock, time.sleep)
    if not has_ended(order):
        msg = "After %d s, the task %s is still %s. The task continues; nanny.ops.order_info shows its status."
        module.fail_json(msg=msg % (timeout, order_id, order["status"]), changed=True, order=order)
    return order


def _to_result(module, plane, order, known):
    done = bool(order.get("package_list"))
    changed = done and (order["mode"] == "apply" or module.check_mode) if "mode" in order else True
    reason = order["reason" if "mode" in order else "explanation"]  # a reboot's ``reason`` is why it was requested
    name = name_of(plane, module.params, order)
    result = {"changed": changed and not known, "order": order, **result_of(name, order, reason)}
    if "mode" in order:
        result["diff"] = diff_of(order)
        result.update(_output(module, plane, order["id"]))
    for warning in order.get("warnings") or ():
        module.warn(warning)
    if order.get("unprotected"):
        module.warn("The target was patched without a snapshot or backup: %s" % order["unprotected"])
    for change in (order.get("report") or {}).get("service_changes") or ():
        if change.get("lost"):
            module.warn("Failure after the patch: %s." % change.get("text"))
    trouble = _trouble(name, order)
    if trouble and order.get("mode") == "apply":
        module.fail_json(**dict(result, changed=done and not known, msg="%s\n%s" % (result["msg"], trouble)))
    elif trouble:
        module.warn(trouble)
    if order["outcome"] not in GOOD:
        module.fail_json(**dict(result, changed=done and not known))
    return result


def _trouble(name, order):
    """Return why the target needs attention, even if the task itself succeeded; else an empty string."""
    level = (order.get("verdict") or {}).get("level")
    if (order.get("condition") or {}).get("state", "works") != "works":
        return "The target %s needs attention; run 'nanny-ops status'." % name
    if order["outcome"] in GOOD and level in BAD_LEVELS:
        return "The health result of %s is '%s'; run 'nanny-ops task show %s'." % (name, level, order["id"])
    return ""


def _output(module, plane, order_id):
    if not module.params["output"]:
        return {}
    names = ("stdout", "stderr")
    return {name: plane.text("patch " + name, operation_id=order_id) for name in names}


def _cancel(module, plane):
    order = _get(module, plane, module.params["order_id"])
    changed = not has_ended(order)
    if changed and not module.check_mode:
        name = "cancel " + module.params["kind"]
        place = "reboot_id" if module.params["kind"] == "reboot" else "operation_id"
        order = plane.ask(name, repeat=True, **{place: order["id"]})
    return {"changed": changed, "order": order}


def main():
    """Run as a module."""
    run(
        work,
        SPEC,
        mutually_exclusive=EXCLUSIVE,
        required_if=[("state", "present", TARGET, True), ("state", "cancelled", ("order_id",))],
    )


if __name__ == "__main__":
    main()
