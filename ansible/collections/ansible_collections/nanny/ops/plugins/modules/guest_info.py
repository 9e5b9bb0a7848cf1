#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""List guests with their conditions."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: guest_info
short_description: List guests, and whether their patches have left them working
version_added: 0.7.0
description:
  - Returns the guests as the inventory P(nanny.ops.fleet#inventory) has them in the variable C(nanny).
  - Use it after a patch in the same play, or with an inventory of your own.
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
  description: The guests by their VMIDs.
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
      description: V(up_to_date), V(pending) or V(unknown). A broken guest can be up to date.
      type: str
      returned: always
      sample: pending
    condition:
      description: Its C(state) is V(works), V(needs_repair), V(regressed), V(given_up) or V(unknown),
        and C(since) a time in UTC.
      type: dict
      returned: from control planes of version 0.7.0 on
      sample: {state: needs_repair, since: "2027-01-31T02:00:00.000Z"}
    story:
      description:
        - Its failure, with C(symptom), C(log_line), C(cause), C(held), C(lost_data) and C(next_step).
        - Null unless it needs attention, or a failure still keeps an update from it.
      type: dict
      returned: from control planes of version 0.7.0 on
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
            module.fail_json(msg="There is no guest '%s'; leave out the option guest to list all." % wanted)
    return {"changed": False, "guests": guests}


def main():
    """Run as a module."""
    run(work, SPEC)


if __name__ == "__main__":
    main()
