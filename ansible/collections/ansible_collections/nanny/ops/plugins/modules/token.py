#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Manage API tokens and static agent tokens."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: token
short_description: Create or revoke API tokens and agent tokens
version_added: 0.1.0
description:
  - A token of kind V(operator) acts for its owner within its scopes; a token of kind V(agent) authenticates one agent.
  - Only a signed-in user may create tokens with scopes that the caller's token lacks; the control plane refuses other
    callers.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.CHANGES
options:
  state:
    description:
      - V(present) ensures that one usable token has this name and these settings.
      - A usable token with this name and other settings is replaced by a new one, and then revoked.
      - V(absent) revokes all usable tokens with this name, or the one with O(token_id).
    type: str
    choices: [present, absent]
    default: present
  force:
    description:
      - Create a new token even if a matching one exists, and revoke the old ones.
      - Use it whenever you need the secret, which is returned only once.
    type: bool
    default: false
  name:
    description: Name that identifies the token. Required for O(state=present).
    type: str
  token_id:
    description: ID of the token to revoke, for O(state=absent).
    type: str
  expires_in:
    description: Lifetime of a new token in seconds. An existing token is not replaced because it expires earlier.
    type: int
  team_id:
    description: Name or ID of the team of a new token. Defaults to the only team of the caller.
    type: str

  kind:
    description: The kind of token.
    type: str
    choices: [operator, agent]
    default: operator
  scopes:
    description: The scopes of a token of kind V(operator).
    type: list
    elements: str
    choices: [read, patch, enrol, admin, investigate]
    default: []
  agent_id:
    description: The agent that a token of kind V(agent) authenticates.
    type: str
"""

EXAMPLES = r"""
---
- name: Create a token for nightly patches
  nanny.ops.token:
    name: nightly patches
    scopes: [read, patch]
    expires_in: 2592000
  no_log: true
  register: nightly
"""

RETURN = r"""
---
token_info:
  description: The token without its secret; null if check mode would create it.
  returned: success
  type: dict
  contains:
    id:
      description: Its ID.
      type: str
      returned: always
      sample: token-5a1e
    name:
      description: Its name.
      type: str
      returned: always
      sample: rack 4
    condition:
      description: V(usable), V(used_up), V(expired) or V(revoked).
      type: str
      returned: always
      sample: usable
    expires_at:
      description: Expiry time in UTC.
      type: str
      returned: always
      sample: "2026-02-01T02:00:00Z"
secret:
  description:
    - The secret of a newly created token. It is never shown again.
    - Use C(no_log) for tasks that create a token.
  returned: success
  type: str
  sample: ""
revoked:
  description: IDs of the revoked tokens.
  returned: success
  type: list
  elements: str
  sample: []
"""

from ansible_collections.nanny.ops.plugins.module_utils.arguments import run
from ansible_collections.nanny.ops.plugins.module_utils.calls import OWN
from ansible_collections.nanny.ops.plugins.module_utils.tokens import TOKENS, ensure

SPEC = {
    "name": {"type": "str"},
    "token_id": {"type": "str"},
    "state": {"type": "str", "choices": ["present", "absent"], "default": "present"},
    "force": {"type": "bool", "default": False},
    "expires_in": {"type": "int"},
    "team_id": {"type": "str"},
    "kind": {"type": "str", "choices": ["operator", "agent"], "default": "operator"},
    "scopes": {
        "type": "list",
        "elements": "str",
        "choices": ["read", "patch", "enrol", "admin", "investigate"],
        "default": [],
    },
    "agent_id": {"type": "str"},
}


def work(module, plane):
    """Create, keep, replace or revoke tokens."""
    return ensure(module, plane, TOKENS, {name: module.params[name] for name in OWN})


def main():
    """Run as a module."""
    run(
        work,
        SPEC,
        required_if=[("state", "present", ("name",)), ("state", "absent", ("name", "token_id"), True)],
        mutually_exclusive=[("name", "token_id")],
    )


if __name__ == "__main__":
    main()
