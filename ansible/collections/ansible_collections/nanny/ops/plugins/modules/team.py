#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Manage teams and their members."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: team
short_description: Manage teams and their members
version_added: 0.2.0
description:
  - Only a signed-in admin of the installation can create, rename and remove teams. Use the C(access_token) from C(POST
    /api/auth/login), which is valid for an hour. For an account with a second factor that request also needs C(code).
  - An API token is valid in one team. With the scope V(admin) it can manage that team's members.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.CHANGES
options:
  name:
    description: The team's name; lower-case letters, digits, C(.), C(_) and C(-).
    type: str
    required: true
  state:
    description:
      - V(present) ensures that the team exists and contains O(members).
      - V(absent) removes it; this fails if the team still owns anything, unless O(purge) is set.
    type: str
    choices: [present, absent]
    default: present
  former_name:
    description: Rename the team with this name, unless a team named O(name) already exists.
    type: str
  members:
    description: Existing accounts and their roles in the team. Other members keep their roles.
    type: list
    elements: dict
    suboptions:
      email:
        description: The e-mail address of the account.
        type: str
        required: true
      role:
        description: The user's role in the team.
        type: str
        choices: [viewer, operator, admin]
        required: true
  exclusive:
    description: Whether to remove all members that are not in O(members).
    type: bool
    default: false
  purge:
    description:
      - Whether O(state=absent) also removes the team's scripts, releases, keys, tokens, history and revoked agents.
    type: bool
    default: false
"""

EXAMPLES = r"""
---
- name: Sign in as admin of the installation
  ansible.builtin.uri:
    url: "{{ nanny_url }}/api/auth/login"
    method: POST
    body_format: json
    body: {email: admin@example.com, password: "{{ vault_admin_password }}"}
  register: session
  no_log: true

- name: Create a team for the lab's machines
  nanny.ops.team:
    token: "{{ session.json.access_token }}"
    name: lab
    members:
      - {email: op@example.com, role: operator}
      - {email: lead@example.com, role: admin}
"""

RETURN = r"""
---
team:
  description: The team; null for O(state=absent), and if check mode would create it.
  returned: success
  type: dict
  contains:
    id:
      description: Its ID, which a rename does not change.
      type: str
      returned: always
      sample: team-6c0f
    name:
      description: Its name.
      type: str
      returned: always
      sample: lab
"""

from ansible_collections.nanny.ops.plugins.module_utils.arguments import run

MEMBER = {
    "email": {"type": "str", "required": True},
    "role": {"type": "str", "choices": ["viewer", "operator", "admin"], "required": True},
}
SPEC = {
    "name": {"type": "str", "required": True},
    "state": {"type": "str", "choices": ["present", "absent"], "default": "present"},
    "former_name": {"type": "str"},
    "members": {"type": "list", "elements": "dict", "options": MEMBER},
    "exclusive": {"type": "bool", "default": False},
    "purge": {"type": "bool", "default": False},
}


def work(module, plane):
    """Create, rename, update or remove the team."""
    options = module.params
    team = _find(plane, options["name"])
    if options["state"] == "absent":
        if team and not module.check_mode:
            plane.ask("remove team", query={"purge": options["purge"] or None}, team_id=team["id"])
        return _to_result(None, {"name": team["name"]} if team else {}, {})
    before = {}
    if team is None and options["former_name"]:
        team = _find(plane, options["former_name"])
    if team is not None:
        before = {"name": team["name"], "members": _members(plane, options, team)}
    after = {"name": options["name"], "members": _wanted(options, before.get("members", {}))}
    if before != after and not module.check_mode:
        team = _apply(plane, team, before, after)
    return _to_result(team, before, after)


def _apply(plane, team, before, after):
    """Apply name and members to the team, creating it if needed, and return it."""
    if team is None:
        team = plane.ask("add team", body={"name": after["name"]})
    elif team["name"] != after["name"]:
        team = plane.ask("rename team", body={"name": after["name"]}, repeat=True, team_id=team["id"])
    current, wanted = before.get("members", {}), after.get("members", {})
    for email in sorted(set(current).difference(wanted)):
        plane.ask("leave team", team_id=team["id"], user_id=email)
    for email, role in sorted(wanted.items()):
        if current.get(email) != role:
            plane.ask("join team", body={"role": role}, repeat=True, team_id=team["id"], user_id=email)
    return team


def _find(plane, name):
    teams = plane.every("teams", name=name)
    return teams[0] if teams else None


def _members(plane, options, team):
    """Return a team's members if the task manages them."""
    if options["members"] is None:
        return {}
    return {member["email"]: member["role"] for member in plane.every("team members", places={"team_id": team["id"]})}


def _wanted(options, current):
    named = {member["email"].strip().lower(): member["role"] for member in options["members"] or ()}
    return named if options["exclusive"] else dict(current, **named)


def _to_result(team, before, after):
    fields = {name: team[name] for name in ("id", "name")} if team else None
    return {"changed": before != after, "team": fields, "diff": {"before": before, "after": after}}


def main():
    """Run as a module."""
    run(work, SPEC)


if __name__ == "__main__":
    main()
