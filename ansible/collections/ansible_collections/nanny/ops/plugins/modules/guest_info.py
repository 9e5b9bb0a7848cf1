#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""List guests with their health status."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: guest_info
short_description: List guests with their health status after patches
version_added: 0.7.0
description:
  - Returns the same data about each guest as the variable C(nanny) of the inventory P(nanny.ops.fleet#inventory).
  - Use this module to get current data after a patch in the same play, or if you use another inventory.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.INFO
options:
  guest:
    description: Only guests with this name or VMID. The module fails if there is none.
    type: str
"""

EXAMPLES = r"""
---
- name: Fail if a guest needs attention
  nanny.ops.guest_info:
  register: found
  failed_when: found is failed or found.guests | rejectattr('condition.state', 'eq', 'works') | length > 0
"""

RETURN = r"""
---
guests:
  description: The guests, sorted by VMID.
  returned: success
  type: list
  elements: dict
  contains:
    name:
      description: Its name.
      type: str
      returned: always
      sample: shop
    vmid:
      description: Its VMID.
      type: int
      returned: always
      sample: 101
    upkeep:
      description: The update status, which is V(up_to_date), V(pending) or V(unknown). A broken guest can be up to
        date.
      type: str
      returned: always
      sample: pending
    condition:
      description:
        - The health status in C(state), and the time in UTC at which that status began in C(since).
        - V(works) means that no failure is known, and V(needs_repair) that a patch broke the guest. V(regressed) means
          that monitoring detected a regression after a patch.
        - V(given_up) means that patches are suspended after repeated failures. V(unknown) means that no health check
          confirmed the guest's health.
      type: dict
      returned: always
      sample: {state: needs_repair, since: "2027-01-31T02:00:00.000Z"}
    story:
      description:
        - The failure details, with C(symptom), C(log_line), C(cause), C(held), C(lost_data) and C(next_step).
        - C(record) has the details as labelled fields, as in
          RV(nanny.ops.order#module:record).
        - Null unless the guest needs attention, or an update is still held after a failure.
      type: dict
      returned: always
      sample: {symptom: shop.service has failed.}
"""

from ansible_collections.nanny.ops.plugins.module_utils.arguments import run

SPEC = {"guest": {"type": "str"}}


def work(module, plane):
    """Return the guests that match; a misspelt name must not pass for a guest without trouble."""
    wanted = module.params["guest"]
    guests = [row for row in plane.every("hosts") if row["kind"] != "host"]
    if wanted is not None:
        guests = [row for row in guests if wanted in (row["name"], str(row["vmid"]))]
        if not guests:
            module.fail_json(msg="There is no guest '%s'; omit the option 'guest' to list all guests." % wanted)
    return {"changed": False, "guests": guests}


def main():
    """Run as a module."""
    run(work, SPEC)


if __name__ == "__main__":
    main()
