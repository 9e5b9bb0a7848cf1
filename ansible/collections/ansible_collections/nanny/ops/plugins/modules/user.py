#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Manage user accounts."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: user
short_description: Manage user accounts
version_added: 0.1.0
description:
  - An account is identified by its e-mail address.
  - An API token with the scope V(admin) manages the accounts that belong only to its team.
  - Only a signed-in admin of the installation manages all accounts and appoints admins of the installation.
  - Users cannot change their own role or remove their own account, and the last admin of the installation cannot be
    removed.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.CHANGES
options:
  email:
    description: The e-mail address with which the user signs in.
    type: str
    required: true
  state:
    description:
      - V(present) creates or updates the account; omitted options stay unchanged.
      - V(absent) removes it with its API tokens. Consider O(disabled=true), which can be undone.
    type: str
    choices: [present, absent]
    default: present
  role:
    description:
      - The user's role. Required to create an account.
      - V(admin) without O(team_id) is admin of the whole installation.
    type: str
    choices: [viewer, operator, admin]
  team_id:
    description: Name or ID of the team in which O(role) applies. Defaults to the only team.
    type: str
  name:
    description: The display name. For a new account it defaults to the part of the address before the @.
    type: str
  disabled:
    description: Whether the account is disabled and cannot sign in.
    type: bool
  password:
    description:
      - The password. Required to create an account.
      - It is sent in the request body and never shown. Keep it in a vault.
    type: str
  update_password:
    description:
      - V(on_create) sets O(password) only for new accounts.
      - V(always) also sets it for an existing account. If the password differs, the task reports a change and existing
        sessions must sign in again.
      - With V(always) and O(password), check mode always reports a change, because it cannot compare the password; this
        does not indicate drift.
    type: str
    choices: [always, on_create]
    default: on_create
"""

EXAMPLES = r"""
---
- name: Add an operator
  nanny.ops.user:
    email: op@example.com
    role: operator
    password: "{{ vault_op_password }}"

- name: Replace a leaked password
  nanny.ops.user:
    email: op@example.com
    password: "{{ vault_op_new_password }}"
    update_password: always

- name: Disable an account
  nanny.ops.user:
    email: op@example.com
    disabled: true
"""

RETURN = r"""
---
user:
  description: The account; null for O(state=absent), and if check mode would create it.
  returned: success
  type: dict
  contains:
    id:
      description: Its ID.
      type: str
      returned: always
      sample: user-71c2
    email:
      description: Its e-mail address.
      type: str
      returned: always
      sample: op@example.com
    is_admin:
      description: Whether it is admin of the whole installation.
      type: bool
      returned: always
      sample: false
    roles:
      description: Its role by team.
      type: dict
      returned: always
      sample: {team-default: operator}
    disabled:
      description: Whether it is disabled.
      type: bool
      returned: always
      sample: false
"""

from ansible_collections.nanny.ops.plugins.module_utils.accounts import account_of, plan_changes, to_diff
from ansible_collections.nanny.ops.plugins.module_utils.arguments import run

SPEC = {
    "email": {"type": "str", "required": True},
    "state": {"type": "str", "choices": ["present", "absent"], "default": "present"},
    "role": {"type": "str", "choices": ["viewer", "operator", "admin"]},
    "team_id": {"type": "str"},
    "name": {"type": "str"},
    "disabled": {"type": "bool"},
    "password": {"type": "str", "no_log": True},
    "update_password": {"type": "str", "choices": ["always", "on_create"], "default": "on_create", "no_log": False},
}


def work(module, plane):
    """Create, update or remove the account."""
    current = account_of(plane, module.params["email"])
    if module.params["state"] == "absent":
        if current and not module.check_mode:
            plane.ask("remove user", user_id=current["id"])
        return _to_result(bool(current), current, None, {})
    if current is None:
        return _create(module, plane)
    return _update(module, plane, current)


def _create(module, plane):
    options = module.params
    lacking = [name for name in ("role", "password") if not options[name]]
    if lacking:
        msg = "There is no account for %s; to create it, set: %s."
        module.fail_json(msg=msg % (options["email"], ", ".join(lacking)))
    body = {name: options[name] for name in ("email", "role", "password", "name", "team_id") if options[name]}
    created = None
    if not module.check_mode:
        created = plane.ask("add user", body=body)
        if options["disabled"]:
            created = plane.ask("change user", body={"disabled": True}, repeat=True, user_id=created["id"])
    after = to_diff(created) if created else {name: body[name] for name in sorted(body) if name != "password"}
    return _to_result(True, None, created, after)


def _update(module, plane, current):
    options = module.params
    body, after = plan_changes(options, current)
    renewing = bool(options["password"]) and options["update_password"] != "on_create"  # noqa: S105
    changed, user = bool(body) or (renewing and module.check_mode), current
    if body and not module.check_mode:
        user = plane.ask("change user", body=body, repeat=True, user_id=current["id"])
        after = to_diff(user)
    if renewing and not module.check_mode:
        credentials = {"password": options["password"]}
        changed |= plane.ask("set password", body=credentials, repeat=True, user_id=current["id"])["changed"]
    return _to_result(changed, current, user, after)


def _to_result(changed, before, user, after):
    return {
        "changed": changed,
        "user": user,
        "diff": {"before": to_diff(before) if before else {}, "after": after},
    }


def main():
    """Run as a module."""
    run(work, SPEC)


if __name__ == "__main__":
    main()
