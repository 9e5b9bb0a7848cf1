#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Stop all changes, or allow them again."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: pause
short_description: Stop all changes, or allow them again
version_added: 0.10.0
description:
  - During a pause, no patch, reboot or node maintenance starts, whoever asks. Work that has begun finishes.
  - The pause applies to each team in which the token has the role operator.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.CHANGES
options:
  state:
    description: Whether changes are paused.
    type: str
    choices: [present, absent]
    default: present
  reason:
    description: The reason, which the status, each page and each refusal show. By default, a pause keeps its reason.
    type: str
    default: ""
  until:
    description:
      - The end of the pause, in UTC and ISO 8601. By default, the pause lasts until it is removed.
      - If this time is in the past, the module changes nothing and prints a warning.
    type: str
    default: ""
"""

EXAMPLES = r"""
---
- name: Stop all changes
  nanny.ops.pause:
    reason: storage outage

- name: Allow changes again
  nanny.ops.pause:
    state: absent
"""

RETURN = r"""
---
paused:
  description: Whether changes are paused. In check mode, the existing state.
  returned: success
  type: bool
  sample: true
running:
  description: The first few tasks that are still in progress.
  returned: success
  type: list
  elements: dict
  sample: [{title: Patch of web1, progress: patching web1}]
"""

from ansible_collections.nanny.ops.plugins.module_utils.arguments import run
from ansible_collections.nanny.ops.plugins.module_utils.definition import outcome
from ansible_collections.nanny.ops.plugins.module_utils.instant import upcoming

SPEC = {
    "state": {"type": "str", "choices": ["present", "absent"], "default": "present"},
    "reason": {"type": "str", "default": ""},
    "until": {"type": "str", "default": ""},
}


def work(module, plane):
    """Begin, replace or end the pause."""
    options, status = module.params, plane.ask("pause")
    before = _terms(status["pauses"][0]) if status["paused"] else {}
    after = _terms(options) if options["state"] == "present" else {}
    if after and before:
        after["reason"] = after["reason"] or before["reason"]
    if after and options["until"] and not after["until"]:
        module.warn("until has passed, so this task no longer pauses changes.")
    elif after and not module.check_mode:  # also if nothing differs, since a further team may not be paused yet
        status = plane.ask("pause changes", body=after)
    elif before and not after and not module.check_mode:
        status = plane.ask("resume changes")
    has_passed = after and options["until"] and not after["until"]
    return outcome(before, before if has_passed else after, paused=status["paused"], running=status["running"])


def _terms(source):
    return {"reason": " ".join(source["reason"].split()), "until": upcoming(source["until"] or "")}


def main():
    """Run as a module."""
    run(work, SPEC)


if __name__ == "__main__":
    main()
