#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the variables of the playbook ``patch`` for many hosts in one task."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: patch_options
short_description: Read the variables of the playbook patch for many hosts
version_added: 0.10.0
description:
  - The playbook C(nanny.ops.patch) uses this module to turn the variables of all its guests, such as C(patch_exclude)
    and C(patch_holds), into options. The module sends no request.
  - Each host first passes the check of P(nanny.ops.check_facts#lookup).
author:
  - The authors of nanny-ops (@nanny-ops)
attributes:
  action:
    description: Runs as an action plugin on the controller.
    support: full
  check_mode:
    description: Each host gets a dry run.
    support: full
  diff_mode:
    description: No diff is returned.
    support: none
options:
  hosts:
    description: Hosts of the inventory.
    type: list
    elements: str
    required: true
"""

EXAMPLES = r"""
---
- name: Read the options of all hosts
  nanny.ops.patch_options:
    hosts: "{{ ansible_play_batch }}"
  register: patch_options
"""

RETURN = r"""
---
dry_runs:
  description: The options of M(nanny.ops.order) for each host that gets a dry run.
  type: dict
  returned: success
  sample: {web1: {security_only: true}}
rollouts:
  description: The other hosts, grouped by their options of M(nanny.ops.rollout).
  type: list
  elements: dict
  returned: success
  sample: [{hosts: [web1, web2], options: {reboot: never}}]
"""
