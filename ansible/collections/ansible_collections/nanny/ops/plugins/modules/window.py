#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Manage patch windows."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: window
short_description: Manage patch windows
version_added: 0.2.0
description:
  - A maintenance window defines when schedules and rollouts may patch, and when its own guests may be interrupted.
  - The options describe the whole window. An omitted option is reset to its default.
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.CHANGES
options:
  name:
    description: The name of the window, unique in its team.
    type: str
    required: true
  state:
    description: Whether the window exists.
    type: str
    choices: [present, absent]
    default: present
  description:
    description: A free-form description.
    type: str
  team:
    description: The name or ID of the team. Required if the token is valid in several teams.
    type: str
  cron:
    description: The start as five cron fields, a form such as V(@weekly), or as in Proxmox VE, V(sat 02:00).
    type: str
  rrule:
    description: The start as a recurrence rule of RFC 5545.
    type: str
  at:
    description: A single start in ISO 8601; without an offset it is in O(time_zone).
    type: str
  calendar:
    description: An iCalendar file whose events are the starts.
    type: dict
    suboptions: &calendar
      url:
        description: The URL from which the control plane fetches the calendar. Treated as a secret.
        type: str
      content:
        description: The file itself.
        type: str
      summary:
        description: Only events with these words in their summary; for a blackout, a part of a word is enough.
        type: str
  duration_seconds:
    description: How long the window stays open. With O(calendar), the default is the duration of each event.
    type: int
  time_zone:
    description: An IANA time zone. By default a new window has that of the nodes, and an existing one keeps its own.
    type: str
  jitter_seconds:
    description: Maximum random delay of each start, in seconds.
    type: int
  guests:
    description:
      - The names or VMIDs of guests that are patched, rebooted and migrated only in their windows, whoever asks.
    type: list
    elements: str
    version_added: 0.10.0
  tags:
    description: The same for all guests with one of these tags.
    type: list
    elements: str
    version_added: 0.10.0
  blackouts:
    description: Periods in which the window does not open.
    type: dict
    suboptions:
      dates:
        description: Ranges of whole days.
        type: list
        elements: dict
        suboptions:
          start:
            description: The first day, such as V(2027-12-24).
            type: str
            required: true
          end:
            description: The last day; by default the first.
            type: str
          reason:
            description: Shown in previews.
            type: str
      holidays:
        description: Public holidays of countries or subdivisions, such as V(US) or V(DE-BY).
        type: list
        elements: str
      calendars:
        description: Calendars whose events are blackouts.
        type: list
        elements: dict
        suboptions: *calendar
"""

EXAMPLES = r"""
---
- name: Patch on Saturday nights, except on holidays
  nanny.ops.window:
    name: saturday
    cron: 0 2 * * sat
    duration_seconds: 14400
    time_zone: Europe/Berlin
    blackouts:
      holidays: [DE-BY]

- name: Interrupt the database only on Sunday morning
  nanny.ops.window:
    name: shop-db
    cron: sun 04:00
    duration_seconds: 3600
    guests: [shop-db]
"""

RETURN = r"""
---
window:
  description: The stored window with its C(current) and C(next) occurrence. Null if the window does not exist.
  type: dict
  returned: success
  sample: {"name": "saturday", "cron": "0 2 * * sat", "current": null}
"""

import hashlib

from ansible_collections.nanny.ops.plugins.module_utils.arguments import run
from ansible_collections.nanny.ops.plugins.module_utils.calls import WINDOW
from ansible_collections.nanny.ops.plugins.module_utils.definition import find, given, outcome
from ansible_collections.nanny.ops.plugins.module_utils.guest import find_guest

TEXT = {"type": "str"}
CALENDAR = {
    "options": {"url": {"type": "str", "no_log": True}, "content": TEXT, "summary": TEXT},
    "required_one_of": [("url", "content")],
    "mutually_exclusive": [("url", "content")],
}
DATES = {"start": {"type": "str", "required": True}, "end": TEXT, "reason": TEXT}
BLACKOUTS = {
    "dates": {"type": "list", "elements": "dict", "options": DATES},
    "holidays": {"type": "list", "elements": "str"},
    "calendars": {"type": "list", "elements": "dict", **CALENDAR},
}
SPEC = {
    **dict.fromkeys(("description", "team", "cron", "rrule", "at"), TEXT),
    "name": {"type": "str", "required": True},
    "state": {"type": "str", "choices": ["present", "absent"], "default": "present"},
    "calendar": {"type": "dict", **CALENDAR},
    "duration_seconds": {"type": "int"},
    "time_zone": {"type": "str"},
    "jitter_seconds": {"type": "int"},
    "guests": {"type": "list", "elements": "str"},
    "tags": {"type": "list", "elements": "str"},
    "blackouts": {"type": "dict", "options": BLACKOUTS},
}
RULES = ("cron", "rrule", "at", "calendar")


def work(module, plane):
    """Create, replace or remove the window."""
    options = module.params
    window = find(plane, "windows", options["name"], options["team"])
    before = _comparable({name: window[name] for name in WINDOW}) if window else {}
    if options["state"] == "absent":
        if window and not module.check_mode:
            plane.ask("remove window", window_id=window["id"])
        return outcome(before, {}, window=None)
    guest_ids = [find_guest(plane, name, None)["id"] for name in options["guests"] or ()]
    body = given({name: options.get(name) for name in WINDOW})
    if guest_ids:
        body["guest_ids"] = guest_ids
    if window and not options["time_zone"]:
        body["time_zone"] = window["time_zone"]
    after = _comparable(body)
    body["team_id"] = window["team_id"] if window else options["team"] or ""
    if before == after:
        answer = window
    elif module.check_mode:
        answer = plane.ask("check window", body=body, repeat=True)
    elif window:
        answer = window = plane.ask("change window", body=body, window_id=window["id"])
    else:
        answer = window = plane.ask("add window", body=body)
    for warning in answer.get("warnings", ()):
        module.warn(warning)
    return outcome(before, after, window=window)


def _comparable(value):
    """Return a definition without empty values and with each calendar as its digest, which is all the API shows."""
    if isinstance(value, list):
        return [_comparable(item) for item in value]
    if not isinstance(value, dict):
        return value
    source = value.get("url") or value.get("content")
    if source:
        digest = value.get("digest") or hashlib.sha256(source.encode("utf-8", "surrogatepass")).hexdigest()
        value = {"digest": digest, "summary": value.get("summary")}
    items = {name: _comparable(item) for name, item in value.items()}
    return {name: item for name, item in items.items() if item}


def main():
    """Run as a module."""
    run(work, SPEC, mutually_exclusive=[RULES], required_if=[("state", "present", RULES, True)])


if __name__ == "__main__":
    main()
