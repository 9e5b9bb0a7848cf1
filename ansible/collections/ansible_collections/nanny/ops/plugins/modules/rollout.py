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
  - Each guest gets a snapshot or backup, service restarts and a health check, and is restored if the check fails. One
    canary is patched first, and the other guests get the same versions. The health check is repeated 15 minutes after
    the last ring. To switch off a safeguard, set its option, such as O(protect=none).
  - Nothing is rebooted unless you set O(reboot) or O(careful=true).
  - The module waits for the end of the rollout, and fails if the report needs attention.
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
      - Reboot the guests if required, unless O(reboot) is set.
      - The rollout ends after a failed ring, instead of halting until it is resumed. Without O(window) or O(until), it
        has four hours.
      - The safeguards do not depend on this option.
    type: bool
    version_added: 0.7.0
  name:
    description:
      - The name of the rollout. If several rollouts have this name, the newest is used.
      - Without a name, every run of the task starts a rollout.
    type: str
  rollout_id:
    description: An existing rollout, instead of O(name).
    type: str
  state:
    description:
      - V(planned) only returns the plan.
      - V(started) starts the rollout, unless one with this O(name) is open. The module fails if that rollout has other
        options. If it has ended, a new one starts only if updates are pending or its report needs attention.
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
    description:
      - Wait until the rollout ends, halts or is paused. The module then fails if the rollout needs attention, unless
        O(state) is V(paused) or V(aborted).
      - By default, the module waits, unless the rollout has a O(window) or still needs an approval.
    type: bool
  wait_timeout:
    description: Seconds to wait. After this time, the module fails, and the rollout continues.
    type: int
    default: 28800
"""

EXAMPLES = r"""
---
- name: Patch all guests, reboot them if required, and fail if a guest needs attention
  nanny.ops.rollout:
    all: true
    careful: true

- name: Patch the web servers if updates are pending, a tenth of them first, without a reboot
  nanny.ops.rollout:
    name: web
    select:
      tags: [web]
    rings:
      - percent: 10
        bake_seconds: 600

- name: Stop a rollout
  nanny.ops.rollout:
    name: web
    state: aborted
"""

RETURN = r"""
---
rollout:
  description: The rollout with its C(state), C(outcome), C(rings), C(counts) and C(to_repair). Null if there is no
    rollout.
  type: dict
  returned: success
  sample: {"name": "web", "state": "completed", "outcome": "ok"}
report:
  description:
    - The C(title), C(lead), C(summary) and C(needs_attention) of the report. RV(ignore:msg) has the report as lines of
      text.
    - C(summary) is a list of sections with C(items). An item about a guest or host has a C(record), as in
      RV(nanny.ops.order#module:record).
  type: dict
  returned: after waiting, unless O(state) is V(paused) or V(aborted)
  version_added: 0.7.0
  sample: {"title": "web: 2 patched", "needs_attention": false}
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
    "wait": {"type": "bool"},
    "wait_timeout": {"type": "int", "default": 28800},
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
ENDED = ("completed", "aborted", "expired")
SETTLED = ("paused", "halted", *ENDED)


def work(module, plane):
    """Bring the rollout into the wanted state."""
    options = module.params
    body = request_of(options, "name", "window", "until", "plan_hash")
    if options["careful"]:
        body["careful"] = True
    if options["state"] == "planned":
        return outcome({}, {}, rollout=None, plan=plane.ask("plan rollout", body=body, repeat=True))
    if options["rollout_id"]:
        rollout = plane.ask("rollout", rollout_id=options["rollout_id"])
    elif options["name"] is not None:
        rollout = find(plane, "rollouts", options["name"], options["team"])
    elif options["state"] == "started":
        rollout = None
    else:
        raise ControlPlaneError("Give 'name' or 'rollout_id' for 'state: %s'." % options["state"])
    result = _start(module, plane, rollout, body) if options["state"] == "started" else _act(module, plane, rollout)
    if result["rollout"] and not module.check_mode and _waits(options, result["rollout"]):
        _wait(module, plane, result)
    return result


def _waits(options, rollout):
    """Return whether to wait. An approval or a window may take days, and a later task may give the approval."""
    if options["wait"] is not None:
        return options["wait"]
    return rollout["state"] in SETTLED or not (rollout["state"] == "awaiting_approval" or rollout["request"]["window"])


def _start(module, plane, rollout, body):
    if rollout and module.params["rollout_id"]:
        return outcome({}, {}, rollout=rollout)
    if rollout and rollout["state"] not in ENDED:
        _check_same(rollout, body)
        return outcome({}, {}, rollout=rollout)
    if rollout and not _is_due_again(plane, rollout, body):
        return outcome({}, {}, rollout=rollout)
    warn_if_unprotected(module, body["policy"])
    if module.check_mode:
        return outcome({}, body, rollout=None, plan=plane.ask("plan rollout", body=body, repeat=True))
    return outcome({}, body, rollout=plane.ask("start rollout", body=body, key=str(uuid.uuid4())))


def _check_same(rollout, body):
    stored = _as_requested(rollout["request"], body)
    for name in sorted(set(body) - {"team_id", "plan_hash", "until"}):
        if not covers(stored.get(name), body[name]):
            message = "The rollout %s has the same name but a different %s; use a new name, or abort that rollout."
            raise ControlPlaneError(message % (rollout["id"], name))


def _as_requested(stored, body):
    """Return a stored request without the health check that the control plane has added to the task's probes."""
    own = len(body["policy"].get("probes", ()))
    probes = stored["policy"]["probes"]
    if own and [probe["kind"] for probe in probes[own:]] == ["services"]:
        return dict(stored, policy=dict(stored["policy"], probes=probes[:own]))
    return stored


def _is_due_again(plane, ended, body):
    """Return whether an ended rollout has failed, or a new one may install something; unknown updates count."""
    if plane.ask("rollout", rollout_id=ended["id"])["needs_attention"]:
        return True
    try:
        plan = plane.ask("plan rollout", body=body, repeat=True)
    except ControlPlaneError as error:
        # A selection by updates or CVEs is empty once they are installed.
        is_by_updates = body.get("select", {}).get("updates") or body["policy"].get("cves")
        details = error.details or {}
        if is_by_updates and details.get("field") == "select" and not details.keys() & {"left_out", "warnings"}:
            return False
        raise
    targets = [target for ring in plan["rings"] for target in ring["targets"]]
    return any(target["packages"] != [] or target["images"] or target["applications"] for target in targets)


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
    _judge(module, plane.ask("report", report_id=key), result)


def _judge(module, report, result):
    """Add the report to the result, and fail if the report needs attention or the rollout waits for a person."""
    result["report"] = {name: report[name] for name in ("title", "lead", "summary", "needs_attention")}
    verdicts = [target["verdict"] for target in report["targets"] if target["verdict"]]
    if module.params["state"] == "started" and all(verdict["changed"] is False for verdict in verdicts):
        result.update(outcome({}, {}))
    result["msg"] = "\n".join(report_lines(report))
    rollout = result["rollout"]
    if rollout["state"] not in ENDED:
        result["msg"] += "\n%s is %s. %s" % (rollout["id"], rollout["state"], rollout["reason"])
    if report["needs_attention"] or rollout["state"] not in ENDED:
        module.fail_json(**result)


def main():
    """Run as a module."""
    run(
        work,
        SPEC,
        mutually_exclusive=[("name", "rollout_id"), ("window", "until")],
        required_if=[("state", "approved", ("plan_hash",))],
    )


if __name__ == "__main__":
    main()
