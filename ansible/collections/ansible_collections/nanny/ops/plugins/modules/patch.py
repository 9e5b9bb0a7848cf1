#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Patch a target that has no agent; implemented by the action plugin of this name."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: patch
short_description: Patch a target that has no agent
version_added: 0.1.0
description:
  - Makes no snapshot, and rolls nothing back. For a guest whose node has an agent, use M(nanny.ops.order).
  - Runs the same patch scripts as an agent, over Ansible's connection to the target, and returns the result in the same
    format. Needs no control plane, no agent, and no Python on the target.
  - The script is chosen by the target's os-release and verified on the target by its SHA-256. It runs in its own
    session with its own time limit, and continues if the connection is lost; the result is then fetched later.
  - Only one run is allowed on a target at a time. A second run, or an agent's job in the same container, ends as
    V(blocked) and changes nothing.
  - The target needs root, POSIX C(sh), and tools such as C(flock), C(setsid), C(sha256sum) and C(timeout) from
    util-linux and coreutils or from busybox.
  - Check mode is a dry run that reports the packages that would change.
  - Any outcome other than V(ok) or V(nothing_to_do) fails the task with the reason, unless it is listed in O(accept).
author:
  - The authors of nanny-ops (@nanny-ops)
options:
  mode:
    description: Whether to apply updates, or only report what would change.
    type: str
    choices: [apply, dry-run]
    default: apply
  exclude:
    description: Packages to leave unchanged, by name or by a pattern with C(*) and C(?).
    type: list
    elements: str
    default: []
  holds:
    description:
      - Packages to hold back, each with a reason. They are left unchanged and reported in RV(order.report) with
        V(exception) and the reason. No hold is set on the target.
    type: list
    elements: dict
    default: []
    suboptions:
      name:
        description: The package.
        type: str
        required: true
      reason:
        description: Why it is held back.
        type: str
        default: ""
  only:
    description: Upgrade only these packages.
    type: list
    elements: str
    default: []
  security_only:
    description: Install only updates that the distribution marks as security updates.
    type: bool
    default: false
  dist_upgrade:
    description: Also install upgrades that remove other packages.
    type: bool
    default: false
  autoremove:
    description: Also remove packages that are no longer needed.
    type: bool
    default: false
  conffiles:
    description: Whether to keep modified configuration files, or to hold back packages that would prompt about them.
    type: str
    choices: [keep, hold-back]
    default: keep
  repair:
    description: Repair an interrupted transaction.
    type: bool
    default: false
  lock_timeout_seconds:
    description: Seconds to wait for another package manager.
    type: int
    default: 300
  timeout_seconds:
    description: Time limit of the script in seconds. After that it is killed with all its children.
    type: int
    default: 3600
  script:
    description:
      - A custom script on the controller, found through Ansible's search path for files and run by its C(#!) line.
      - It receives the same options and is evaluated by its output like the bundled scripts.
    type: path
  script_args:
    description: Additional arguments of the script. They are split like shell words, but no shell runs them.
    type: str
    default: ""
  reboot:
    description:
      - Whether to reboot the target if the script reports that it needs a reboot. The reboot is confirmed by a new boot
        ID, or in a container by a new start time of its first process.
      - A node of Proxmox VE is not rebooted if that would take data of Ceph offline, or have HA fence other nodes.
        Take the nodes of a cluster one at a time, with C(serial), since each is checked alone.
    type: str
    choices: [never, if-required]
    default: never
  reboot_timeout_seconds:
    description: Seconds within which the target must reboot and respond.
    type: int
    default: 600
  accept:
    description: Outcomes besides V(ok) and V(nothing_to_do) that do not fail the task, such as V(partial).
    type: list
    elements: str
    default: []
  output:
    description: Whether to return the script's output, with likely secrets masked.
    type: bool
    default: false
attributes:
  check_mode:
    description: Can run in check mode, as a dry run.
    support: full
  diff_mode:
    description: Reports packages with their versions before and after.
    support: full
seealso:
  - module: nanny.ops.order
    description: Patch through an agent, with snapshots, probes and rollback.
"""

EXAMPLES = r"""
---
- name: Install security updates, and reboot if required
  nanny.ops.patch:
    security_only: true
    reboot: if-required
  register: patched

- name: Show the result
  ansible.builtin.debug:
    msg: "{{ patched | nanny.ops.package_changes | map(attribute='name') }}"

- name: Patch everything except the database, and tolerate an unreachable third-party repository
  nanny.ops.patch:
    holds:
      - name: postgresql-16
        reason: the vendor has not released its extension for 16.9
    accept: [partial]
"""

RETURN = r"""
---
order:
  description: The result, in the format of an order of the control plane.
  returned: always
  type: dict
  contains: &fields
    id:
      description: Always null, since the run is not stored.
      type: str
      returned: always
      sample: null
    target:
      description: The host's name in the inventory.
      type: str
      returned: always
      sample: web1
    mode:
      description: V(apply) or V(dry-run).
      type: str
      returned: always
      sample: apply
    status:
      description: V(completed) or V(failed).
      type: str
      returned: always
      sample: completed
    outcome:
      description: The outcome, such as V(ok), V(nothing_to_do), V(partial), V(blocked) or V(timed_out).
      type: str
      returned: always
      sample: ok
    reason:
      description: An explanation of the outcome.
      type: str
      returned: always
      sample: 3 packages.
    exit_code:
      description: The script's exit code; null if it did not start or its result is unknown.
      type: int
      returned: always
      sample: 0
    duration:
      description: Milliseconds the script ran.
      type: int
      returned: always
      sample: 41000
    package_list:
      description: Packages that were changed, or that a dry run would change; null if the script printed no list.
      type: list
      elements: dict
      returned: always
      sample: [{name: openssl, old_version: 3.0.14-1, version: 3.0.15-1, action: upgrade, security: true}]
    package_count:
      description: The number of these packages.
      type: int
      returned: always
      sample: 1
    report:
      description: Further details, such as skipped packages and whether a restart is needed.
      type: dict
      returned: always
      sample: {reboot_required: false}
operation:
  description: The former name of RV(order).
  returned: always
  type: dict
  contains: *fields
rebooted:
  description: Whether the target was rebooted and is up again.
  returned: always
  type: bool
  sample: false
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
