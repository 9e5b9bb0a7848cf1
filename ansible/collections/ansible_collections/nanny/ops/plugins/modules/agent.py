#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Revoke, resume or move an agent."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: agent
short_description: Revoke an agent, resume its node, or move it to another team
version_added: 0.1.0
description:
  - Revoking an agent invalidates its credentials, and the agent stops. To use the node again, enroll it again.
  - After several consecutive failures, nanny-ops pauses a node, and patches of several targets wait for that node.
    O(state=resumed) ends the pause.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.CHANGES
options:
  agent_id:
    description: ID of the agent. Either O(agent_id) or O(hostname) is required.
    type: str
  hostname:
    description:
      - Host name of the agent. It must match only one agent that is not revoked.
      - With O(agent_id), the module fails unless that agent is the only one with this name or IP address. A name
        without a domain then matches in any domain.
    type: str
  state:
    description:
      - V(revoked) revokes the agent and all of its tokens.
      - V(resumed) resumes the agent's node if the node is paused.
      - V(moved) moves the agent to O(team), with all data about its node and guests. This requires a signed-in admin of
        both teams, because an API token is valid in only one team.
    type: str
    choices: [revoked, resumed, moved]
    required: true
  team:
    description: Name or ID of the new team.
    type: str
    version_added: 0.2.0
  cluster:
    description: Whether to move the other agents of its cluster too; a cluster belongs to one team.
    type: bool
    default: false
    version_added: 0.2.0
"""

EXAMPLES = r"""
---
- name: Revoke the agent of a retired node
  nanny.ops.agent:
    hostname: pve3.example.com
    state: revoked

- name: Resume a node after its failures are fixed
  nanny.ops.agent:
    agent_id: "{{ nanny.agent_id }}"
    state: resumed

- name: Move a machine to the team lab
  nanny.ops.agent:
    token: "{{ session.json.access_token }}"
    hostname: pve3.example.com
    state: moved
    team: lab
"""

RETURN = r"""
---
agent:
  description: The agent as returned by the control plane.
  returned: success
  type: dict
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
      sample: revoked
    health_status:
      description: V(healthy), V(stale), V(offline) or V(unknown), by the time since its last report.
      type: str
      returned: always
      sample: offline
    team_id:
      description: The ID of its team.
      type: str
      returned: always
      sample: team-default
    features:
      description: The optional features that it supports.
      type: list
      elements: str
      returned: always
      sample: [reboot, qemu]
"""

from ansible_collections.nanny.ops.plugins.module_utils.arguments import run
from ansible_collections.nanny.ops.plugins.module_utils.order import agent_of

SPEC = {
    "agent_id": {"type": "str"},
    "hostname": {"type": "str"},
    "state": {"type": "str", "choices": ["revoked", "resumed", "moved"], "required": True},
    "team": {"type": "str"},
    "cluster": {"type": "bool", "default": False},
}


def work(module, plane):
    """Bring the agent to the wanted state."""
    options = module.params
    agent = agent_of(plane, options["agent_id"], options["hostname"])
    if options["state"] == "moved":
        return _move(module, plane, agent)
    revoking = options["state"] == "revoked"
    before = {"status": agent["status"], "resting": bool(agent["resting"])}
    after = dict(before, status="revoked") if revoking else dict(before, resting=False)
    changed = before != after
    if changed and not module.check_mode:
        name = "revoke agent" if revoking else "resume agent"
        plane.ask(name, repeat=True, agent_id=agent["agent_id"])
        agent = plane.ask("agent", agent_id=agent["agent_id"])
    return {"changed": changed, "agent": agent, "diff": {"before": before, "after": after}}


def _move(module, plane, agent):
    """Move the agent to a team."""
    team = plane.ask("team", team_id=module.params["team"])["id"]
    before, after = {"team_id": agent["team_id"]}, {"team_id": team}
    if before != after and not module.check_mode:
        body = {"team_id": team, "cluster": module.params["cluster"]}
        plane.ask("move agent", body=body, repeat=True, agent_id=agent["agent_id"])
        agent = plane.ask("agent", agent_id=agent["agent_id"])
    return {"changed": before != after, "agent": agent, "diff": {"before": before, "after": after}}


def main():
    """Run as a module."""
    run(work, SPEC, required_one_of=[("agent_id", "hostname")], required_if=[("state", "moved", ["team"])])


if __name__ == "__main__":
    main()
