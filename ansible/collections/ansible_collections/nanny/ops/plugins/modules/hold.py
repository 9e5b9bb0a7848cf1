#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Hold packages at their installed versions."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: hold
short_description: Hold packages at their installed versions, or release them
version_added: 0.1.0
description:
  - While a hold is active, every new patch skips the package, and lists it in the result.
  - Patches that have not started yet skip the package too. Running patches are not affected.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.CHANGES
options:
  package:
    description: The name of the package, or a pattern with C(*) and C(?). It need not be installed.
    type: str
    required: true
  state:
    description: Whether the package is held in O(scope).
    type: str
    choices: [present, absent]
    default: present
  reason:
    description: The reason for the hold. Required for O(state=present).
    type: str
  scope:
    description:
      - V(fleet) is the whole team.
      - V(group) is every agent and guest with the tag O(tag).
      - V(host) is the host of O(agent_id) itself, not its guests.
      - V(guest) is the guest O(guest) or O(guest_id), also after a migration.
    type: str
    choices: [fleet, group, host, guest]
    default: fleet
  tag:
    description: The tag for O(scope=group).
    type: str
    default: ""
  agent_id:
    description: The agent for O(scope=host).
    type: str
    default: ""
  guest:
    description: The guest for O(scope=guest), by its name or VMID.
    type: str
    version_added: 0.7.0
  cluster:
    description: The name or ID of the cluster of O(guest). Required if several clusters have such a guest.
    type: str
    version_added: 0.7.0
  guest_id:
    description: The guest for O(scope=guest), by its ID in the control plane.
    type: str
    default: ""
  expires_at:
    description: Expiry time in UTC and ISO 8601. By default it applies until it is removed.
    type: str
    default: ""
"""

EXAMPLES = r"""
---
- name: Hold containerd until the fix is released
  nanny.ops.hold:
    package: containerd
    reason: 1.7.29 breaks Docker in containers
    scope: group
    tag: docker
    expires_at: "2026-03-01T00:00:00Z"

- name: Release containerd
  nanny.ops.hold:
    package: containerd
    scope: group
    tag: docker
    state: absent
"""

RETURN = r"""
---
held:
  description: The active hold; null for O(state=absent).
  returned: success
  type: dict
  contains:
    id:
      description: Its ID.
      type: str
      returned: always
      sample: exception-19ab
    package:
      description: The held package.
      type: str
      returned: always
      sample: containerd
    active:
      description: Whether it is active.
      type: bool
      returned: always
      sample: true
ended:
  description: IDs of the holds that were removed or replaced.
  returned: success
  type: list
  elements: str
  sample: []
"""

from ansible_collections.nanny.ops.plugins.module_utils.arguments import run
from ansible_collections.nanny.ops.plugins.module_utils.calls import EXCEPTION
from ansible_collections.nanny.ops.plugins.module_utils.guest import find_guest
from ansible_collections.nanny.ops.plugins.module_utils.instant import same_instant

SPEC = {
    "package": {"type": "str", "required": True},
    "state": {"type": "str", "choices": ["present", "absent"], "default": "present"},
    "reason": {"type": "str"},
    "scope": {"type": "str", "choices": ["fleet", "group", "host", "guest"], "default": "fleet"},
    "tag": {"type": "str", "default": ""},
    "agent_id": {"type": "str", "default": ""},
    "guest": {"type": "str"},
    "cluster": {"type": "str"},
    "guest_id": {"type": "str", "default": ""},
    "expires_at": {"type": "str", "default": ""},
}
#: Options that select where a package is held, and options that describe the hold.
SELECTORS = ("package", "scope", "tag", "agent_id", "guest_id")
DETAILS = ("reason", "expires_at")


def work(module, plane):
    """Add, replace or remove a hold; a new one is active before the old one is removed."""
    options = module.params
    if options["guest"] is not None:
        if options["scope"] != "guest":
            module.fail_json(msg="With guest, set scope to guest.")
        options = dict(options, guest_id=find_guest(plane, options["guest"], options["cluster"])["id"])
    place = {name: options[name] for name in SELECTORS}
    existing = [row for row in plane.every("exceptions", active=True) if place == {key: row[key] for key in SELECTORS}]
    wanted = {name: options[name] for name in EXCEPTION} if options["state"] == "present" else None
    matching = [row for row in existing if wanted and _matches(row, wanted)][:1]
    unwanted = [row for row in existing if row not in matching]
    created = matching[0] if matching else None
    changed = bool(unwanted) or bool(wanted and not matching)
    if changed and not module.check_mode:
        if wanted and not matching:
            created = plane.ask("add exception", body=wanted)
        for row in unwanted:
            plane.ask("end exception", exception_id=row["id"])
    return {
        "changed": changed,
        "held": created,
        "ended": [row["id"] for row in unwanted],
        "diff": {"before": _to_diff(existing[:1]), "after": _to_diff([wanted] if wanted else [])},
    }


def _matches(hold, wanted):
    return hold["reason"] == wanted["reason"] and same_instant(hold["expires_at"], wanted["expires_at"])


def _to_diff(rows):
    return {name: row.get(name) or "" for row in rows for name in SELECTORS + DETAILS}


def main():
    """Run as a module."""
    run(
        work,
        SPEC,
        required_if=[
            ("state", "present", ("reason",)),
            ("scope", "group", ("tag",)),
            ("scope", "host", ("agent_id",)),
            ("scope", "guest", ("guest", "guest_id"), True),
        ],
        mutually_exclusive=[("guest", "guest_id")],
        required_by={"cluster": "guest"},
    )


if __name__ == "__main__":
    main()
