#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""End the trust in an agent, or the rest of its node."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: agent
short_description: End the trust in an agent, or the rest of its node, or give it to another team
version_added: 0.1.0
description:
  - An agent that is revoked is refused everywhere and stops; a person has to enrol it anew.
  - A node that failed several times in a row is given a rest from orders of batches; O(state=resumed) ends it.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.CHANGES
options:
  agent_id:
    description: Which agent, by its id. One of O(agent_id) and O(hostname) is needed.
    type: str
  hostname:
    description: Which agent, by the name of its host, where only one agent that is trusted has it.
    type: str
  state:
    description:
      - V(revoked) ends the trust in the agent and in all of its tokens.
      - V(resumed) ends the rest of its node, if it has one.
      - V(moved) gives it to O(team), with all that is known of its machine and guests. Only a signed-in admin of both
        teams may, since a token of automation works in one.
    type: str
    choices: [revoked, resumed, moved]
    required: true
  team:
    description: The team that gets the agent, by name or id.
    type: str
    version_added: 0.2.0
  cluster:
    description: Whether the other agents of its cluster go along; a cluster belongs to one team.
    type: bool
    default: false
    version_added: 0.2.0
"""

EXAMPLES = r"""
---
- name: A node is taken out of service
  nanny.ops.agent:
    hostname: pve3.example.com
    state: revoked

- name: The cause of the failures is found, so orders may go on
  nanny.ops.agent:
    agent_id: "{{ nanny.agent_id }}"
    state: resumed

- name: A machine goes to the team lab
  nanny.ops.agent:
    token: "{{ session.json.access_token }}"
    hostname: pve3.example.com
    state: moved
    team: lab
"""

RETURN = r"""
---
agent:
  description: The agent as the control plane shows it.
  returned: success
  type: dict
  contains:
    agent_id:
      description: Its id.
      type: str
      returned: always
      sample: agent-6c0f
    hostname:
      description: The name of its host.
      type: str
      returned: always
      sample: pve3.example.com
    status:
      description: V(active) or V(revoked).
      type: str
      returned: always
      sample: revoked
    health_status:
      description: V(healthy), V(stale), V(offline) or V(unknown), judged by its silence.
      type: str
      returned: always
      sample: offline
    team_id:
      description: The id of its team.
      type: str
      returned: always
      sample: team-default
    features:
      description: What it can do beside plain orders.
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
    """Give the agent to a team."""
    team = plane.ask("team", team_id=module.params["team"])["id"]
    before, after = {"team_id": agent["team_id"]}, {"team_id": team}
    if before != after and not module.check_mode:
        body = {"team_id": team, "cluster": module.params["cluster"]}
        plane.ask("move agent", body=body, repeat=True, agent_id=agent["agent_id"])
        agent = plane.ask("agent", agent_id=agent["agent_id"])
    return {"changed": before != after, "agent": agent, "diff": {"before": before, "after": after}}


def main():
    """Run as a module."""
    exclusive = [("agent_id", "hostname")]
    run(work, SPEC, required_one_of=exclusive, mutually_exclusive=exclusive, required_if=[("state", "moved", ["team"])])


if __name__ == "__main__":
    main()
