#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Manage patch schedules."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: schedule
short_description: Manage patch schedules
version_added: 0.2.0
description:
  - A schedule starts a rollout or a node maintenance each time its maintenance window opens. If the window is already
    open, the first run starts at once.
  - Each guest gets a snapshot or backup, service restarts and a health check, and is restored if the check fails. One
    canary is patched first. To switch off a safeguard, set its option, such as O(protect=none).
  - An omitted option has its default in a new schedule, and keeps its value in an existing one, except O(mode). To
    reset an option, set it to its default value.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.CHANGES
  - nanny.ops.patch
  - nanny.ops.patch.PROBES
  - nanny.ops.rollout
options:
  name:
    description: The name of the schedule, unique in its team.
    type: str
    required: true
  state:
    description: Whether the schedule exists.
    type: str
    choices: [present, absent]
    default: present
  description:
    description: A free-form description.
    type: str
  window:
    description: The name or ID of the maintenance window. O(state=present) requires this option or O(time).
    type: str
  time:
    description:
      - The start time, written as in Proxmox VE or cron, such as V(sat 02:00). The schedule then has its own
        maintenance window.
      - Blackouts that were added to that window are kept.
    type: str
    version_added: 0.3.0
  time_zone:
    description: The IANA time zone of O(time). Defaults to the time zone of the nodes.
    type: str
    version_added: 0.3.0
  duration_seconds:
    description: The length of the window that O(time) opens; by default four hours.
    type: int
    version_added: 0.3.0
  careful:
    description:
      - In a new schedule, reboot the guests if required unless O(reboot) is set, and select all guests unless O(select)
        is set.
      - Defaults to V(true) with O(time). The safeguards do not depend on this option.
    type: bool
    version_added: 0.3.0
  paused:
    description: Pause or resume the schedule. If omitted, this state is not changed.
    type: bool
  paused_until:
    description: Pause the schedule until this time, in ISO 8601. The time is in UTC unless it has an offset. A time in
      the past changes nothing.
    type: str
  offline:
    description: Let agents run the schedule even while they cannot reach the control plane.
    type: bool
  maintenance:
    description: Patch the selected nodes instead of guests. Each node is drained and patched, and its guests are
      migrated back. V({}) uses the defaults.
    type: dict
    suboptions:
      parallel:
        description: Concurrent migrations.
        type: int
      restart_containers:
        description: Migrate containers in restart mode.
        type: bool
      with_local_disks:
        description: Copy disks on local storage.
        type: bool
      remove_snapshots:
        description:
          - Remove the snapshot of an earlier patch before it expires, if the snapshot prevents the migration of a
            healthy guest.
          - Enabled by default.
        type: bool
        version_added: 0.7.0
      allow_downtime:
        description: Accept the downtime of guests that cannot be migrated.
        type: bool
      allow_quorum_loss:
        description: In a two-node cluster, reboot a node although the other node loses quorum during the reboot.
          Refused with HA.
        type: bool
        version_added: 0.3.0
      ignore_services:
        description: Allow guests with the same service tag to be down at the same time.
        type: bool
      kernel_trial:
        description:
          - Boot a new kernel once on trial. If the trial fails, the node returns to the old kernel, and the maintenance
            halts.
          - Disabled by default.
        type: bool
        version_added: 0.9.0
      wait_seconds:
        description: Seconds to wait for a precondition of the next step, such as quorum.
        type: int
      migration_timeout_seconds:
        description: Time limit in seconds for migrating the guests of a node.
        type: int
"""

EXAMPLES = r"""
---
- name: Patch all guests on Saturday night, with snapshot and rollback
  nanny.ops.schedule:
    name: weekly
    time: sat 02:00

- name: Install security updates on web servers, canaries first
  nanny.ops.schedule:
    name: web
    window: saturday
    select:
      tags: [web]
    security_only: true
    reboot: if-required
    rings:
      - tags: [canary]
        bake_seconds: 1800

- name: Patch the nodes of a cluster
  nanny.ops.schedule:
    name: nodes
    window: sunday
    select:
      clusters: [main]
    reboot: if-required
    maintenance:
      restart_containers: true
"""

RETURN = r"""
---
schedule:
  description: The stored schedule with its C(state), C(next) and C(last_run). Null if the schedule does not exist.
  type: dict
  returned: success
  sample: {"name": "web", "window": "saturday", "state": "active"}
preview:
  description: A description of what the next run will do to which guests. Also returned in check mode.
  type: list
  elements: str
  returned: if O(state=present)
  version_added: 0.3.0
  sample: ["A snapshot is made: web1 and db1."]
"""

from ansible_collections.nanny.ops.plugins.module_utils.arguments import run
from ansible_collections.nanny.ops.plugins.module_utils.calls import SCHEDULE, SCHEDULE_TIME
from ansible_collections.nanny.ops.plugins.module_utils.control_plane import ControlPlaneError
from ansible_collections.nanny.ops.plugins.module_utils.definition import find, outcome
from ansible_collections.nanny.ops.plugins.module_utils.instant import upcoming
from ansible_collections.nanny.ops.plugins.module_utils.rollout import ROLLOUT_SPEC, request_of
from ansible_collections.nanny.ops.plugins.module_utils.terms import warn_if_unprotected

MAINTENANCE = {
    "parallel": {"type": "int"},
    "restart_containers": {"type": "bool"},
    "with_local_disks": {"type": "bool"},
    "remove_snapshots": {"type": "bool"},
    "allow_downtime": {"type": "bool"},
    "allow_quorum_loss": {"type": "bool"},
    "ignore_services": {"type": "bool"},
    "kernel_trial": {"type": "bool"},
    "wait_seconds": {"type": "int"},
    "migration_timeout_seconds": {"type": "int"},
}
SPEC = {
    **ROLLOUT_SPEC,
    "name": {"type": "str", "required": True},
    "state": {"type": "str", "choices": ["present", "absent"], "default": "present"},
    "description": {"type": "str"},
    "window": {"type": "str"},
    "time": {"type": "str"},
    "time_zone": {"type": "str"},
    "duration_seconds": {"type": "int"},
    "careful": {"type": "bool"},
    "paused": {"type": "bool"},
    "paused_until": {"type": "str"},
    "offline": {"type": "bool"},
    "maintenance": {"type": "dict", "options": MAINTENANCE},
}
NOT_FOUND = 404


def work(module, plane):
    """Create, replace, pause, resume or remove the schedule."""
    options = module.params
    schedule = find(plane, "schedules", options["name"], options["team"])
    paused = _pause_of(schedule)
    before = dict(_definition(schedule), paused=paused) if schedule else {}
    if options["state"] == "absent":
        if schedule and not module.check_mode:
            plane.ask("remove schedule", schedule_id=schedule["id"])
        return outcome(before, {}, schedule=None)
    body = request_of(options, "name", "description", "window", "maintenance", "offline", "careful", *SCHEDULE_TIME)
    pause = upcoming(options["paused_until"] or "") or (paused if options["paused"] is None else options["paused"])
    wanted, preview = _checked(module, plane, schedule, body, pause)
    if not module.check_mode:
        # Paused before a change and resumed after it, so that nothing starts in between.
        if schedule and pause:
            schedule = _set_pause(plane, schedule, pause)
        if not schedule or _definition(schedule) != wanted:
            schedule = _store(plane, schedule, body)
        schedule = _set_pause(plane, schedule, pause)
    return outcome(before, dict(wanted, paused=pause), schedule=schedule, preview=preview)


def _definition(schedule):
    definition = {name: schedule[name] for name in SCHEDULE}
    if schedule.get("time"):
        definition.update((name, schedule[name]) for name in SCHEDULE_TIME)
    return definition


def _checked(module, plane, schedule, body, pause):
    """Return the definition as the control plane would store it, and its preview."""
    try:
        checked = _store(plane, schedule, body, dry=True)
    except ControlPlaneError as error:
        if not module.check_mode or error.status != NOT_FOUND:
            raise
        module.warn("%s Assuming that an earlier task creates it." % error)
        return body, []
    if pause and not schedule and _is_open(plane, checked):
        raise ControlPlaneError(
            "The maintenance window is open, so the new schedule would run before it is paused. "
            "Create the schedule after the window closes."
        )
    if not checked.get("maintenance"):
        warn_if_unprotected(module, checked["policy"])
    for warning in checked.get("warnings") or ():
        module.warn(warning)
    return _definition(checked), checked.get("preview") or []


def _is_open(plane, checked):
    if checked.get("time"):  # its window does not exist yet
        return checked["starts_now"]
    return plane.ask("window", window_id=checked["window_id"])["current"]


def _store(plane, schedule, body, dry=False):
    if schedule:
        return plane.ask("change schedule", body=body, query={"dry": dry}, schedule_id=schedule["id"])
    return plane.ask("add schedule", body=body, query={"dry": dry}, repeat=dry)


def _pause_of(schedule):
    """Return False, True for a pause without an end, or the end."""
    return bool(schedule) and schedule["state"] == "paused" and (upcoming(schedule["paused_until"] or "") or True)


def _set_pause(plane, schedule, pause):
    if pause == _pause_of(schedule):
        return schedule
    if not pause:
        return plane.ask("resume schedule", repeat=True, schedule_id=schedule["id"])
    body = {"until": "" if pause is True else pause}
    return plane.ask("pause schedule", body=body, repeat=True, schedule_id=schedule["id"])


def main():
    """Run as a module."""
    run(
        work,
        SPEC,
        required_if=[("state", "present", ("window", "time"), True)],
        mutually_exclusive=[("paused", "paused_until"), ("window", "time")],
    )


if __name__ == "__main__":
    main()
