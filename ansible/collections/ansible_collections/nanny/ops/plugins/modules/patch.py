#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Patch a target that has no agent; implemented by the action plugin of this name."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: patch
short_description: Patch a host or container without an agent, and without a snapshot
version_added: 0.1.0
description:
  - Installs all pending package updates on the target, over Ansible's connection. By default, the target is not
    rebooted.
  - This module never takes a snapshot or backup, so a failed patch cannot be rolled back. To patch guests with a
    snapshot, a health check and automatic rollback, use M(nanny.ops.rollout) with C(careful=true).
  - The playbook C(nanny.ops.patch) has the same name. By default, the playbook also takes no snapshot. With C(-e
    careful=true), the playbook uses M(nanny.ops.rollout).
  - The module runs the same patch scripts as an agent. It needs no control plane, no agent, and no Python on the
    target.
  - The script is chosen by the target's os-release and verified on the target by its SHA-256. The script has its own
    time limit, and continues if the connection is lost; the result is then fetched later.
  - Only one patch runs on a target at a time. A second patch, also one by an agent, has the result V(blocked) and
    changes nothing.
  - The target needs root, POSIX C(sh), and tools such as C(flock), C(setsid), C(sha256sum) and C(timeout) from
    util-linux and coreutils or from busybox.
  - Check mode is a dry run that reports the packages that would change.
  - The module fails unless the result is V(ok), V(nothing_to_do), or listed in O(accept).
author:
  - The authors of nanny-ops (@nanny-ops)
options:
  mode:
    description: Whether to apply updates, or only report what would change.
    type: str
    choices: [apply, dry-run]
    default: apply
  exclude:
    description: Packages to skip, by name or by a pattern with C(*) and C(?).
    type: list
    elements: str
    default: []
  holds:
    description: Packages to skip, each with a reason. RV(order.report) lists them with the value V(exception) and the
      reason. No hold is set in the target's package manager.
    type: list
    elements: dict
    default: []
    suboptions:
      name:
        description: The package.
        type: str
        required: true
      reason:
        description: Why the package is held.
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
    description:
      - What to do with a configuration file that was modified locally.
      - V(keep) installs the update and keeps the modified file.
      - V(hold-back) skips each update that would prompt about such a file.
    type: str
    choices: [keep, hold-back]
    default: keep
  repair:
    description: Repair an interrupted transaction of the package manager.
    type: bool
    default: false
  lock_timeout_seconds:
    description: Seconds to wait for another package manager.
    type: int
    default: 300
  timeout_seconds:
    description: Time limit of the script in seconds. After this time, the script and its child processes are killed.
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
      - A node of Proxmox VE is not rebooted if that would take data of Ceph offline, or make HA fence other nodes.
        Each node is checked separately, so patch the nodes of a cluster one at a time, with C(serial).
    type: str
    choices: [never, if-required]
    default: never
  reboot_timeout_seconds:
    description: Seconds within which the target must reboot and respond.
    type: int
    default: 600
  accept:
    description: Results besides V(ok) and V(nothing_to_do) that count as success, such as V(partial).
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
  description: The result, in the same format as from M(nanny.ops.order).
  returned: always
  type: dict
  contains:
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
      description: The result, such as V(ok), V(nothing_to_do), V(partial), V(blocked) or V(timed_out).
      type: str
      returned: always
      sample: ok
    reason:
      description: An explanation of the result.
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
