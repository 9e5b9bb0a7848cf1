#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Exclude guests from patches."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: guest_exclusion
short_description: Exclude a guest from all patches, or include it again
version_added: 0.7.0
description:
  - No schedule or rollout patches an excluded guest. A running patch is not interrupted.
  - The tag C(no-patch) in Proxmox VE excludes a guest too; this module does not change tags.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.CHANGES
options:
  guest:
    description: The name or VMID of a guest that an agent has reported.
    type: str
    required: true
  cluster:
    description: The name or ID of the cluster of O(guest). Required if several clusters have such a guest.
    type: str
  state:
    description: Whether the guest is excluded.
    type: str
    choices: [present, absent]
    default: present
  reason:
    description: The reason, which reports and lists show.
    type: str
    default: ""
  expires_at:
    description:
      - The time at which the exclusion expires, in UTC and ISO 8601. By default, the exclusion applies until it is
        removed.
      - If this time is in the past, the module changes nothing and prints a warning.
    type: str
    default: ""
"""

EXAMPLES = r"""
---
- name: Exclude the vendor's appliance
  nanny.ops.guest_exclusion:
    guest: erp1
    reason: the vendor patches it

- name: Patch guest 105 again
  nanny.ops.guest_exclusion:
    guest: "105"
    state: absent
"""

RETURN = r"""
---
guest_id:
  description: The guest's ID in the control plane.
  returned: success
  type: str
  sample: guest-19ab
exclusion:
  description: The guest's exclusion, or null if the guest is not excluded. In check mode, the existing exclusion.
  returned: success
  type: dict
  sample: {reason: the vendor patches it, expires_at: null, has_tag: false}
"""

from ansible_collections.nanny.ops.plugins.module_utils.arguments import run
from ansible_collections.nanny.ops.plugins.module_utils.definition import outcome
from ansible_collections.nanny.ops.plugins.module_utils.guest import find_guest
from ansible_collections.nanny.ops.plugins.module_utils.instant import upcoming

SPEC = {
    "guest": {"type": "str", "required": True},
    "cluster": {"type": "str"},
    "state": {"type": "str", "choices": ["present", "absent"], "default": "present"},
    "reason": {"type": "str", "default": ""},
    "expires_at": {"type": "str", "default": ""},
}


def work(module, plane):
    """Add, replace or end the exclusion."""
    options = module.params
    guest = find_guest(plane, options["guest"], options["cluster"])
    exclusion = guest["upkeep"].get("exclusion")
    before = _terms(exclusion) if exclusion and exclusion.get("created_at") else {}  # the tag alone stores none
    after = _terms(options) if options["state"] == "present" else {}
    if after and options["expires_at"] and not after["expires_at"]:
        module.warn("expires_at has passed, so this task no longer excludes %s." % guest["name"])
        after = before
    if options["state"] == "absent" and exclusion and exclusion.get("has_tag"):
        module.warn("%s stays excluded until you remove its tag no-patch in Proxmox VE." % guest["name"])
    if before != after and not module.check_mode:
        answer = plane.ask("exclude guest" if after else "include guest", body=after or None, guest_id=guest["id"])
        exclusion = answer["exclusion"]
        if after and answer["running"]:
            module.warn("A running patch of %s continues: %s" % (guest["name"], ", ".join(answer["running"])))
    return outcome(before, after, guest_id=guest["id"], exclusion=exclusion)


def _terms(source):
    return {"reason": " ".join(source["reason"].split()), "expires_at": upcoming(source["expires_at"] or "")}


def main():
    """Run as a module."""
    run(work, SPEC)


if __name__ == "__main__":
    main()
