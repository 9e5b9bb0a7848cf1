#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan, start and control rollouts."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: rollout
short_description: Plan, start and control rollouts
version_added: 0.2.0
description:
  - A rollout patches many hosts and guests in stages, called rings, and halts when a ring fails.
  - By default, a rollout takes no snapshot, runs no health check and reboots nothing. O(careful=true) enables these
    safeguards.
  - A rollout with a given O(name) is started only once. To patch in every run of a play, set O(careful=true) and omit
    O(name).
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.CHANGES
  - nanny.ops.patch
  - nanny.ops.patch.PROBES
  - nanny.ops.rollout
options:
  careful:
    description:
      - Enable the following safeguards. An option that you set explicitly takes precedence.
      - Each guest gets a snapshot, or a backup if no snapshot is possible. One canary is patched first, and the other
        guests get the same versions.
      - After the patch, services that use replaced files are restarted, the guest is rebooted if required, and the
        health check V(services) runs. The health check is repeated 15 minutes after the last ring.
      - A guest that fails the health check is rolled back. The faulty update is then found by bisection and held, and
        the other updates are installed.
      - Unless O(window) or O(approvers) is set, the module waits for the end of the rollout, regardless of O(wait). The
        module then fails if the report needs attention.
    type: bool
    version_added: 0.7.0
  name:
    description: The name of the rollout. If several rollouts have this name, the newest is used.
    type: str
  rollout_id:
    description: An existing rollout, instead of O(name).
    type: str
  state:
    description:
      - V(planned) only returns the plan.
      - V(started) starts the rollout unless it already exists. The module fails if the rollout exists with other
        options.
      - V(approved) approves the plan with O(plan_hash).
      - V(paused) pauses the rollout, and V(aborted) ends it permanently. Running patches finish.
      - V(resumed) continues a paused or halted rollout and accepts its failures.
      - V(retried) repeats the failed targets of a halted rollout.
    type: str
    choices: [planned, started, approved, paused, resumed, retried, aborted]
    default: started
  window:
    description: The name or ID of the maintenance window in which the rollout runs.
    type: str
  until:
    description: Instead of O(window), the time in ISO 8601 until which the rollout may run.
    type: str
  plan_hash:
    description: Start or approve only the plan with this hash.
    type: str
  wait:
    description: Wait until the rollout ends, halts or is paused. The module fails unless the rollout succeeded or
      reached the requested O(state).
    type: bool
    default: false
  wait_timeout:
    description: Seconds to wait. After this time, the module fails, and the rollout continues.
    type: int
    default: 14400
"""

EXAMPLES = r"""
---
- name: Patch all guests with snapshot and rollback, and fail if a guest needs attention
  nanny.ops.rollout:
    all: true
    careful: true

- name: Patch the web servers once this month, a tenth of them first
  nanny.ops.rollout:
    name: "web-{{ now(fmt='%Y-%m') }}"
    select:
      tags: [web]
    careful: true
    rings:
      - percent: 10
        bake_seconds: 600

- name: Stop a rollout
  nanny.ops.rollout:
    name: web-2027-01
    state: aborted
"""

RETURN = r"""
---
rollout:
  description: The rollout with its C(state), C(outcome), C(rings), C(counts) and C(to_repair). Null if there is no
    rollout.
  type: dict
  returned: success
  sample: {"name": "web-2027-01", "state": "completed", "outcome": "ok"}
report:
  description:
    - The C(title), C(lead), C(summary) and C(needs_attention) of the report. RV(ignore:msg) has the report as lines of
      text.
    - C(summary) is a list of sections with C(items). From control plane version 0.9.0, an item about a guest or host
      has a C(record), as in RV(nanny.ops.order#module:record).
  type: dict
  returned: after waiting for a rollout with O(careful=true)
  version_added: 0.7.0
  sample: {"title": "web-2027-01: 2 patched", "needs_attention": false}
plan:
  description: The plan with its C(hash) and the targets of its C(rings).
  type: dict
  returned: for O(state=planned), and in check mode for a new rollout
  sample: {"estimate_seconds": 1800}
"""

import time
import uuid

from ansible_collections.nanny.ops.plugins.module_utils.arguments import run
from ansible_collections.nanny.ops.plugins.module_utils.control_plane import ControlPlaneError
from ansible_collections.nanny.ops.plugins.module_utils.definition import covers, find, outcome
from ansible_collections.nanny.ops.plugins.module_utils.order import wait
from ansible_collections.nanny.ops.plugins.module_utils.record import report_lines
from ansible_collections.nanny.ops.plugins.module_utils.rollout import ROLLOUT_SPEC, request_of
from ansible_collections.nanny.ops.plugins.module_utils.terms import warn_if_unprotected

SPEC = {
    **ROLLOUT_SPEC,
    "careful": {"type": "bool"},
    "name": {"type": "str"},
    "rollout_id": {"type": "str"},
    "state": {
        "type": "str",
        "choices": ["planned", "started", "approved", "paused", "resumed", "retried", "aborted"],
        "default": "started",
    },
    "window": {"type": "str"},
    "until": {"type": "str"},
    "plan_hash": {"type": "str"},
    "wait": {"type": "bool", "default": False},
    "wait_timeout": {"type": "int", "default": 14400},
}
ACTIVE = ("waiting", "running", "baking")
#: For each wanted state the call, and the states in which it has something to do.
ACTIONS = {
    "approved": ("approve rollout", ("awaiting_approval",)),
    "paused": ("pause rollout", ("awaiting_approval", *ACTIVE)),
    "resumed": ("resume rollout", ("paused", "halted")),
    "retried": ("retry rollout", ("halted",)),
    "aborted": ("abort rollout", ("awaiting_approval", "paused", "halted", *ACTIVE)),
}
SETTLED = ("paused", "halted", "completed", "aborted", "expired")


def work(module, plane):
    """Bring the rollout into the wanted state."""
    options = module.params
    body = request_of(options, "name", "window", "until", "plan_hash")
    if options["careful"]:  # a control plane before 0.7.0 would refuse false too
        body["careful"] = True
    _check_name(options)
    if options["state"] == "planned":
        return outcome({}, {}, rollout=None, plan=plane.ask("plan rollout", body=body, repeat=True))
    if options["rollout_id"]:
        rollout = plane.ask("rollout", rollout_id=options["rollout_id"])
    elif options["name"] is not None:
        rollout = find(plane, "rollouts", options["name"], options["team"])
    else:
        rollout = None
    result = _start(module, plane, rollout, body) if options["state"] == "started" else _act(module, plane, rollout)
    starts_now = not (options["window"] or options["approvers"])
    waits = options["wait"] or (options["careful"] and starts_now)
    if waits and result["rollout"] and not module.check_mode:
        _wait(module, plane, result)
    return result


def _check_name(options):
    if options["name"] is not None or (options["careful"] and options["state"] in ("planned", "started")):
        return
    if options["state"] == "planned" or not options["rollout_id"]:
        raise ControlPlaneError("Give 'name'; it is optional only for a new rollout with 'careful: true'.")


def _start(module, plane, rollout, body):
    if rollout:
        compared = () if module.params["rollout_id"] else sorted(set(body) - {"team_id", "plan_hash", "until"})
        stored = _as_requested(rollout["request"], body)
        other = [name for name in compared if not covers(stored.get(name), body[name])]
        if other:
            message = "The rollout %s has the same name but a different %s; use a new name."
            raise ControlPlaneError(message % (rollout["id"], other[0]))
        return outcome({}, {}, rollout=rollout)
    if "protect" in body["policy"] or not body.get("careful"):
        warn_if_unprotected(module, body["policy"])
    if module.check_mode:
        return outcome({}, body, rollout=None, plan=plane.ask("plan rollout", body=body, repeat=True))
    return outcome({}, body, rollout=plane.ask("start rollout", body=body, key=str(uuid.uuid4())))


def _as_requested(stored, body):
    """Return a stored request without the probe that ``careful`` has added after those of the task."""
    own = len(body["policy"].get("probes", ()))
    probes = stored["policy"]["probes"]
    if stored.get("careful") and own and [probe["kind"] for probe in probes[own:]] == ["services"]:
        return dict(stored, policy=dict(stored["policy"], probes=probes[:own]))
    return stored


def _act(module, plane, rollout):
    options = module.params
    call, states = ACTIONS[options["state"]]
    if not rollout and options["state"] != "aborted":
        raise ControlPlaneError("There is no rollout named '%s'; start it first." % options["name"])
    if not rollout or rollout["state"] not in states:
        return outcome({}, {}, rollout=rollout)
    if module.check_mode:
        return outcome(_to_diff(rollout), dict(_to_diff(rollout), state=options["state"]), rollout=rollout)
    body = {"plan_hash": options["plan_hash"]} if options["state"] == "approved" else None
    changed = plane.ask(call, body=body, rollout_id=rollout["id"])
    return outcome(_to_diff(rollout), _to_diff(changed), rollout=changed)


def _to_diff(rollout):
    return {"state": rollout["state"], "approvals": [approval["email"] for approval in rollout["approvals"]]}


def _wait(module, plane, result):
    options, key = module.params, result["rollout"]["id"]
    rollout = result["rollout"] = wait(
        lambda: plane.ask("rollout", rollout_id=key),
        lambda current: current["state"] in SETTLED,
        options["wait_timeout"],
        plane.clock,
        time.sleep,
    )
    if rollout.get("unprotected"):
        module.warn("Targets that were patched without a snapshot or backup: %d." % rollout["unprotected"])
    if rollout.get("lost"):
        module.warn("Targets with a failed service after the patch: %d." % rollout["lost"])
    if rollout.get("to_repair"):
        module.warn("Targets that need repair: %s." % ", ".join(rollout["to_repair"]))
    if rollout.get("verdict_counts", {}).get("unknown"):
        module.warn("Targets whose health is unknown: %d." % rollout["verdict_counts"]["unknown"])
    if rollout["state"] not in SETTLED:
        module.fail_json(msg="%s is still %s at the end of 'wait_timeout'." % (key, rollout["state"]), **result)
    if options["state"] in ("paused", "aborted"):
        return
    if rollout["request"].get("careful"):
        _judge_by_report(module, plane.ask("report", report_id=key), result)
    elif rollout["outcome"] not in ("ok", "nothing_to_do"):
        module.fail_json(
            msg="%s is %s. %s" % (key, rollout["outcome"] or rollout["state"], rollout["reason"]), **result
        )


def _judge_by_report(module, report, result):
    """Add the report to the result, and fail if the report needs attention."""
    result["report"] = {name: report[name] for name in ("title", "lead", "summary", "needs_attention")}
    verdicts = [target["verdict"] for target in report["targets"] if target["verdict"]]
    if module.params["state"] == "started" and all(verdict["changed"] is False for verdict in verdicts):
        result.update(outcome({}, {}))
    result["msg"] = "\n".join(report_lines(report))
    if report["needs_attention"]:
        module.fail_json(**result)


def main():
    """Run as a module."""
    run(
        work,
        SPEC,
        required_one_of=[("name", "rollout_id", "careful")],
        mutually_exclusive=[("name", "rollout_id"), ("window", "until")],
        required_if=[("state", "approved", ("plan_hash",))],
    )


if __name__ == "__main__":
    main()
