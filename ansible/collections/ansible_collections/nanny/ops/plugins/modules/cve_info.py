#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""List CVEs, or the state of one on each host and guest."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: cve_info
short_description: List CVEs of hosts and guests
version_added: 0.3.0
description:
  - Lists the CVEs that can be fixed or are exploited, the most urgent first, or the state of one CVE on each host and
    guest.
  - An empty list is conclusive only if RV(unknowns) is empty too.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.INFO
options:
  cve:
    description: Only this CVE, with RV(findings). The other options then have no effect.
    type: str
  package:
    description: Only CVEs in source packages whose names contain this.
    type: str
  severity:
    description: Only CVEs of at least this severity. Debian and Alpine leave most unrated.
    type: str
    choices: [negligible, unrated, low, medium, high, critical]
  exploited:
    description: Only CVEs that CISA lists as exploited.
    type: bool
    default: false
  all:
    description: Also list CVEs that have no fix, are negligible, or were accepted as a risk.
    type: bool
    default: false
"""

EXAMPLES = r"""
---
- name: List exploited CVEs
  nanny.ops.cve_info:
    exploited: true
  register: urgent

- name: List the hosts and guests that a CVE affects
  nanny.ops.cve_info:
    cve: CVE-2024-6387
  register: vulnerability
"""

RETURN = r"""
---
cves:
  description: The CVEs.
  returned: success
  type: list
  elements: dict
  contains:
    cve:
      description: Its ID.
      type: str
      returned: always
      sample: CVE-2024-6387
    exploited:
      description: Whether CISA lists it as exploited.
      type: bool
      returned: always
      sample: true
    targets:
      description: The number of hosts and guests in each state.
      type: dict
      returned: always
      sample: {fix_available: 2}
findings:
  description: The state of O(cve) on each host and guest; empty without that option.
  returned: success
  type: list
  elements: dict
  contains:
    name:
      description: The name of the host or guest.
      type: str
      returned: always
      sample: web1
    state:
      description: Such as V(fix_available) or V(not_affected). With V(unknown) or V(not_covered), the host or guest may
        be affected.
      type: str
      returned: always
      sample: fix_available
unknowns:
  description: Warnings about missing or outdated data, and about systems that no advisory feed covers.
  returned: success
  type: list
  elements: str
  sample: [The state of 2 hosts and guests is unknown.]
"""

from ansible_collections.nanny.ops.plugins.module_utils.arguments import run

SPEC = {
    "cve": {"type": "str"},
    "package": {"type": "str"},
    "severity": {"type": "str", "choices": ["negligible", "unrated", "low", "medium", "high", "critical"]},
    "exploited": {"type": "bool", "default": False},
    "all": {"type": "bool", "default": False},
}


def work(module, plane):
    """Return the CVEs that match, and what is not known."""
    options = module.params
    if options["cve"]:
        cves = [plane.ask("cve", cve_id=options["cve"])]
        findings = plane.every("cve findings", places={"cve_id": options["cve"]})
    else:
        cves, findings = plane.every("cves", **{name: options[name] for name in SPEC if name != "cve"}), []
    unknowns = plane.ask("cves", query={"limit": 1})["coverage"]["warnings"]
    return {"changed": False, "cves": cves, "findings": findings, "unknowns": unknowns}


def main():
    """Run as a module."""
    run(work, SPEC)


if __name__ == "__main__":
    main()
