#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""List teams."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: team_info
short_description: List teams and their members
version_added: 0.2.0
description:
  - Lists the teams of the token's owner, sorted by name; an API token sees only its own team.
  - Members and the SSH key require the role admin in the team and the scope V(admin).
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.INFO
options:
  name:
    description: Only the team with this name.
    type: str
  members:
    description: Whether to return each team's members.
    type: bool
    default: false
  ssh_key:
    description: Whether to return the SSH key that each team's playbooks use.
    type: bool
    default: false
"""

EXAMPLES = r"""
---
- name: Get the SSH key of the team lab
  nanny.ops.team_info:
    name: lab
    ssh_key: true
  register: lab
  delegate_to: localhost

- name: Authorize the key for the control plane's playbooks
  ansible.posix.authorized_key:
    user: root
    key: "{{ lab.teams[0].ssh_key.public_key }}"
"""

RETURN = r"""
---
teams:
  description: The teams.
  returned: success
  type: list
  elements: dict
  contains:
    id:
      description: Its ID, which a rename does not change.
      type: str
      returned: always
      sample: team-default
    name:
      description: Its name.
      type: str
      returned: always
      sample: default
    agents:
      description: The number of its agents, without revoked ones.
      type: int
      returned: always
      sample: 3
    members:
      description: Its members, each with C(email), C(role), C(name), C(user_id) and C(disabled).
      type: list
      elements: dict
      returned: with O(members=true)
      sample: [{email: op@example.com, role: operator}]
    ssh_key:
      description: The key, with C(public_key) as a line of C(authorized_keys), and C(fingerprint).
      type: dict
      returned: with O(ssh_key=true)
      sample: {fingerprint: "SHA256:..."}
"""

from ansible_collections.nanny.ops.plugins.module_utils.arguments import run

SPEC = {
    "name": {"type": "str"},
    "members": {"type": "bool", "default": False},
    "ssh_key": {"type": "bool", "default": False, "no_log": False},
}


def work(module, plane):
    """Return the teams that match."""
    teams = plane.every("teams", name=module.params["name"] or None)
    return {"changed": False, "teams": [_to_result(plane, module.params, team) for team in teams]}


def _to_result(plane, options, team):
    result = {name: team[name] for name in ("id", "name", "agents")}
    if options["members"]:
        result["members"] = plane.every("team members", places={"team_id": team["id"]})
    if options["ssh_key"]:
        result["ssh_key"] = plane.ask("team key", team_id=team["id"])
    return result


def main():
    """Run as a module."""
    run(work, SPEC)


if __name__ == "__main__":
    main()
