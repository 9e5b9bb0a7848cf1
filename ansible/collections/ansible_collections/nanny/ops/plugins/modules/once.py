#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Handle an event only once, even across kills."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: once
short_description: Handle an event only once
version_added: 0.1.0
description:
  - Prevents a playbook from handling the same event twice. Claim the event with O(state=begun), run your tasks, and
    then set O(state=done).
  - An event that is done cannot be claimed again. If a playbook is killed, the next playbook takes over its claim, but
    first waits until the killed playbook and its modules have exited.
  - After a kill, the tasks between claim and completion run again, so they must be idempotent. A step that must not be
    repeated needs its own key, such as O(nanny.ops.order#module:idempotency_key).
author:
  - The authors of nanny-ops (@nanny-ops)
attributes:
  action:
    description: Runs as an action plugin on the controller.
    support: full
  check_mode:
    description: Nothing is claimed or recorded.
    support: full
  diff_mode:
    description: No diff is returned.
    support: none
options:
  key:
    description: Identifier of the work, such as C(meta.uuid) of an event.
    type: str
    required: true
  directory:
    description: Directory for the records, on the controller's local disk. Created if missing.
    type: path
    required: true
  state:
    description: Whether to claim the work or to mark it as done.
    type: str
    choices: [begun, done]
    default: begun
  wait:
    description: Seconds to wait for another playbook that has claimed the work.
    type: int
    default: 3600
  keep_days:
    description: Days to keep the records of completed work.
    type: int
    default: 90
"""

EXAMPLES = r"""
---
- name: Claim the event
  nanny.ops.once:
    key: "{{ ansible_eda.event.meta.uuid }}"
    directory: /var/lib/rulebooks/done
  register: taken

- name: Skip completed work
  ansible.builtin.meta: end_play
  when: not taken.mine

- name: Reboot the node
  nanny.ops.order:
    agent_id: "{{ ansible_eda.event.nanny.detail.agent_id }}"
    kind: reboot
    idempotency_key: "{{ ansible_eda.event.meta.uuid }}"

- name: Mark the event as done
  nanny.ops.once:
    key: "{{ ansible_eda.event.meta.uuid }}"
    directory: /var/lib/rulebooks/done
    state: done
"""

RETURN = r"""
---
mine:
  description: Whether this playbook has claimed the work.
  type: bool
  returned: success
  sample: true
resumed:
  description: Whether an earlier playbook started the work and was interrupted.
  type: bool
  returned: success
  sample: false
"""
