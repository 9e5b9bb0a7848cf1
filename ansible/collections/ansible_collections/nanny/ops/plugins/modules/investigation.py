#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the cause of a problem of a host or a guest."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: investigation
short_description: Find the cause of a problem of a host or a guest
version_added: 0.2.0
description:
  - Starts an investigation and waits for its diagnosis, cancels one, or approves an action that it proposes.
  - An investigation is read-only, so the module reports no change. In check mode, no investigation is started.
  - The task fails unless the investigation completes. A partial diagnosis gives a warning.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.CHANGES
  - nanny.ops.control_plane.GUEST
options:
  state:
    description:
      - V(present) starts an investigation.
      - V(cancelled) cancels O(investigation_id) if it has not ended.
      - V(approved) approves O(action) of O(investigation_id). The action runs if a new check confirms
        the diagnosis.
    type: str
    choices: [present, cancelled, approved]
    default: present
  issue:
    description: The problem, in 10 to 2000 characters.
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
  priority:
    description: Shown with the investigation.
    type: str
    choices: [low, medium, high]
    default: medium
  timeout_seconds:
    description: Seconds after which the investigation ends with a partial diagnosis. Defaults to the control plane's
      setting.
    type: int
  expires_at:
    description: Time at which the investigation expires unless it has started, in UTC and ISO 8601. Defaults to one day
      from now.
    type: str
  idempotency_key:
    description: A name for the request. For a day, the same request with the same name returns the same investigation.
    type: str
  investigation_id:
    description: The investigation to cancel, or whose action to approve.
    type: str
  action:
    description: The number of the action to approve.
    type: int
  careful:
    description:
      - Has no effect.
      - An approved patch of a guest always restarts the services that use replaced files. It also has a snapshot or
        backup where possible, a health check and automatic rollback.
    type: bool
    version_added: 0.4.0
  wait:
    description: Whether to wait for the diagnosis, or until an approved action is started.
    type: bool
    default: true
  wait_timeout:
    description: Seconds to wait. After this time, the module fails, and the investigation continues.
    type: int
    default: 900
"""

EXAMPLES = r"""
---
- name: Find out why the database is slow
  nanny.ops.investigation:
    agent_id: "{{ nanny.agent_id }}"
    vmid: "{{ nanny.vmid }}"
    issue: PostgreSQL is slow
  delegate_to: localhost
  register: result

- name: Approve its first action
  nanny.ops.investigation:
    state: approved
    investigation_id: "{{ result.investigation.id }}"
    action: 1
  delegate_to: localhost
"""

RETURN = r"""
---
investigation:
  description: The investigation.
  returned: except for O(state=present) in check mode
  type: dict
  contains:
    id:
      description: Its ID.
      type: str
      returned: always
      sample: inv-8d2b
    status:
      description: V(pending), V(delivered), V(in_progress), V(completed), V(failed), V(cancelled) or V(expired).
      type: str
      returned: always
      sample: completed
    diagnosis:
      description:
        - The causes with evidence and plan, and what was checked; C(causes) is empty if nothing was found.
        - C(leads) has the findings that are not shown to be a cause, and C(timeline) the recent changes, newest first.
      type: dict
      returned: when it has completed
      sample: {root_cause: /var is full., confidence: High, partial: ""}
    actions:
      description: The proposed actions.
      type: list
      elements: dict
      returned: always
      sample: [{number: 1, action: service_restart, argument: nginx.service, state: proposed, order_id: ""}]
"""

import time
import uuid

from ansible_collections.nanny.ops.plugins.module_utils.arguments import run
from ansible_collections.nanny.ops.plugins.module_utils.calls import INVESTIGATION
from ansible_collections.nanny.ops.plugins.module_utils.order import (
    EXCLUSIVE,
    TARGET,
    body_of,
    has_ended,
    target_of,
    wait,
)

SPEC = {
    "state": {"type": "str", "choices": ["present", "cancelled", "approved"], "default": "present"},
    "issue": {"type": "str"},
    "guest": {"type": "str"},
    "cluster": {"type": "str"},
    "agent_id": {"type": "str"},
    "hostname": {"type": "str"},
    "vmid": {"type": "int"},
    "priority": {"type": "str", "choices": ["low", "medium", "high"], "default": "medium"},
    "timeout_seconds": {"type": "int"},
    "expires_at": {"type": "str"},
    "idempotency_key": {"type": "str", "no_log": False},
    "investigation_id": {"type": "str"},
    "action": {"type": "int"},
    "careful": {"type": "bool"},
    "wait": {"type": "bool", "default": True},
    "wait_timeout": {"type": "int", "default": 900},
}


def work(module, plane):
    """Start, cancel or approve."""
    if module.params["state"] == "present":
        return _start(module, plane)
    investigation = _get(plane, module.params["investigation_id"])
    return (_cancel if module.params["state"] == "cancelled" else _approve)(module, plane, investigation)


def _start(module, plane):
    options = module.params
    target = target_of(plane, options)
    if module.check_mode:
        return {"changed": False, "investigation": None}
    body = body_of(options, INVESTIGATION, target)
    investigation = plane.ask("investigate", body=body, key=options["idempotency_key"] or str(uuid.uuid4()))
    if options["wait"]:
        investigation = _wait(module, plane, investigation["id"])
        if investigation["outcome"] == "partial":
            module.warn("The diagnosis is partial. %s" % investigation["reason"])
    return {"changed": False, "investigation": investigation}


def _cancel(module, plane, investigation):
    changed = not has_ended(investigation)
    if changed and not module.check_mode:
        investigation = plane.ask("cancel investigation", repeat=True, investigation_id=investigation["id"])
    return {"changed": changed, "investigation": investigation}


def _approve(module, plane, investigation):
    number, actions = module.params["action"], investigation["actions"]
    if not 1 <= number <= len(actions):
        module.fail_json(msg="There is no action %d; this investigation proposes %d." % (number, len(actions)))
    changed = actions[number - 1]["state"] in ("proposed", "dropped")
    if not module.check_mode:
        action = plane.ask("approve action", repeat=True, investigation_id=investigation["id"], number=str(number))
        if module.params["wait"]:
            _wait(module, plane, action["check_id"])
        investigation = _get(plane, investigation["id"])
        action = investigation["actions"][number - 1]
        if action["state"] == "dropped":
            module.fail_json(msg=action["reason"], investigation=investigation)
    return {"changed": changed, "investigation": investigation}


def _get(plane, investigation_id):
    return plane.ask("investigation", investigation_id=investigation_id)


def _wait(module, plane, investigation_id):
    timeout = module.params["wait_timeout"]
    investigation = wait(lambda: _get(plane, investigation_id), has_ended, timeout, plane.clock, time.sleep)
    if investigation["status"] != "completed":
        reason = (
            investigation["reason"]
            if has_ended(investigation)
            else "The investigation did not end within %d s, and continues." % timeout
        )
        module.fail_json(
            msg="%s has the status %s. %s" % (investigation["id"], investigation["status"], reason),
            investigation=investigation,
        )
    return investigation


def main():
    """Run as a module."""
    required = [
        ("state", "present", TARGET, True),
        ("state", "present", ("issue",)),
        ("state", "cancelled", ("investigation_id",)),
        ("state", "approved", ("investigation_id", "action")),
    ]
    run(work, SPEC, mutually_exclusive=EXCLUSIVE, required_if=required)


if __name__ == "__main__":
    main()
