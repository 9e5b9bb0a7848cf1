#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""List agents."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: agent_info
short_description: List agents and their status
version_added: 0.1.0
description:
  - Lists the agents in the token's teams, or returns one agent with the policy of its machine.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.INFO
options:
  agent_id:
    description: Only this agent.
    type: str
  hostname:
    description:
      - Only agents with this host name.
      - With O(agent_id), the module fails unless that agent is the only one with this name or IP address. A name
        without a domain then matches in any domain.
    type: str
"""

EXAMPLES = r"""
---
- name: Find agents that do not report
  nanny.ops.agent_info:
  register: found

- name: Show them
  ansible.builtin.debug:
    msg: "{{ found.agents | rejectattr('health_status', 'eq', 'healthy') | map(attribute='hostname') }}"
"""

RETURN = r"""
---
agents:
  description: The agents sorted by name, including revoked ones.
  returned: success
  type: list
  elements: dict
  contains:
    agent_id:
      description: Its ID.
      type: str
      returned: always
      sample: agent-6c0f
    hostname:
      description: Its host name.
      type: str
      returned: always
      sample: pve3.example.com
    status:
      description: V(active) or V(revoked).
      type: str
      returned: always
      sample: active
    health_status:
      description: V(healthy), V(stale), V(offline) or V(unknown), by the time since its last report.
      type: str
      returned: always
      sample: healthy
    problems:
      description: The agent's problems with access to Proxmox VE, each with C(text) and the C(command) that fixes the
        problem.
      type: list
      elements: dict
      returned: always
      sample: []
    last_seen:
      description: Time of its last contact, in UTC.
      type: str
      returned: always
      sample: "2026-01-31T02:00:00Z"
    version:
      description: Its version.
      type: str
      returned: always
      sample: 0.1.0
    policy:
      description: The local policy of its machine; returned only with O(agent_id).
      type: dict
      returned: when O(agent_id) is given
      sample: {}
"""

from ansible_collections.nanny.ops.plugins.module_utils.arguments import run
from ansible_collections.nanny.ops.plugins.module_utils.order import agent_of

SPEC = {"agent_id": {"type": "str"}, "hostname": {"type": "str"}}


def work(module, plane):
    """Return the agents that match."""
    options = module.params
    if options["agent_id"]:
        return {"changed": False, "agents": [agent_of(plane, options["agent_id"], options["hostname"])]}
    return {"changed": False, "agents": plane.every("agents", hostname=options["hostname"] or None)}


def main():
    """Run as a module."""
    run(work, SPEC)


if __name__ == "__main__":
    main()
