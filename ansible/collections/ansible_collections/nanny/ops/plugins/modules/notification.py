#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Mail addresses, webhooks and heartbeats that get the control plane's messages."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: notification
short_description: Send reports and alerts by e-mail, to a URL or to a monitor
version_added: 0.7.0
description:
  - Adds, changes or removes a notification. The token needs the scope C(admin).
  - The module sends no message. To send a test message, run C(nanny-ops notification test NAME).
author:
  - The authors of nanny-ops (@nanny-ops)
extends_documentation_fragment:
  - nanny.ops.control_plane
  - nanny.ops.control_plane.CHANGES
attributes:
  check_mode:
    support: partial
    details:
      - The control plane never reveals stored credentials. Check mode therefore ignores O(target_url), O(secret), and
        all keys of O(mail) except the recipients.
options:
  name:
    description: The name of the notification.
    type: str
    required: true
  state:
    description: Whether the notification exists. Removing a notification also removes its unsent messages.
    type: str
    choices: [present, absent]
    default: present
  team:
    description: The name or ID of the team. Required if the token is valid in several teams.
    type: str
  mail:
    description: The recipients and the SMTP server. A new notification needs this or O(target_url).
    type: dict
    suboptions:
      to:
        description: The addresses of the recipients.
        type: list
        elements: str
        required: true
      server:
        description: The SMTP server, as C(HOST) or C(HOST:PORT).
        type: str
        required: true
      user:
        description: The user at that server.
        type: str
      password:
        description: That user's password.
        type: str
      sender:
        description: By default O(mail.user) if that is an address, else the first recipient.
        type: str
      security:
        description: By default V(tls) on port 465, V(none) on loopback, else V(starttls).
        type: str
        choices: [starttls, tls, none]
  target_url:
    description: The URL of a webhook or a heartbeat, or one of Apprise such as C(ntfys://HOST/TOPIC).
    type: str
  secret:
    description: Signs the requests of a webhook. By default one is generated, and returned once in RV(secret).
    type: str
  heartbeat:
    description:
      - Whether O(target_url) is a check of Healthchecks or a push monitor of Uptime Kuma.
      - A heartbeat takes no rules, events or secret. To change this option, remove the notification first.
    type: bool
  rules:
    description:
      - The kinds of messages to send. V(digest) is an alias of V(report).
      - The default is V(report) and V(failures) for a new e-mail address, and V(failures) for a new URL. An existing
        notification keeps its rules.
    type: list
    elements: str
    choices: [report, digest, failures, changes, all, cves-weekly, cves-monthly]
  events:
    description: Only these kinds of events, or patterns such as C(rollout.*); an empty list stands for all.
    type: list
    elements: str
  enabled:
    description: Whether messages are sent. By default, a new notification is enabled, and an existing notification is
      not changed.
    type: bool
"""

EXAMPLES = r"""
---
- name: Send run reports and failures by e-mail
  nanny.ops.notification:
    name: me
    mail:
      to: you@example.com
      server: mail.example.com
      user: you@example.com
      password: "{{ vault_mail_password }}"

- name: Let a monitor notice when the control plane is down
  nanny.ops.notification:
    name: monitor
    target_url: "{{ vault_ping_url }}"
    heartbeat: true
"""

RETURN = r"""
---
notification:
  description: The notification without its credentials; null for O(state=absent), and if check mode would create it.
  returned: success
  type: dict
  sample: {id: notification-19ab, name: me, recipients: [you@example.com], rules: [digest, failures], enabled: true}
secret:
  description: The secret that was generated for a webhook, or null. Give such a task C(no_log).
  returned: success
  type: str
  sample: null
"""

from ansible_collections.nanny.ops.plugins.module_utils.arguments import run
from ansible_collections.nanny.ops.plugins.module_utils.control_plane import ControlPlaneError
from ansible_collections.nanny.ops.plugins.module_utils.definition import find, given, outcome

MAIL = {
    "to": {"type": "list", "elements": "str", "required": True},
    "server": {"type": "str", "required": True},
    "user": {"type": "str"},
    "password": {"type": "str", "no_log": True},
    "sender": {"type": "str"},
    "security": {"type": "str", "choices": ["starttls", "tls", "none"]},
}
RULES = ["report", "digest", "failures", "changes", "all", "cves-weekly", "cves-monthly"]
SPEC = {
    "name": {"type": "str", "required": True},
    "state": {"type": "str", "choices": ["present", "absent"], "default": "present"},
    "team": {"type": "str"},
    "mail": {"type": "dict", "options": MAIL, "required_together": [("user", "password")]},
    "target_url": {"type": "str", "no_log": True},
    "secret": {"type": "str", "no_log": True},
    "heartbeat": {"type": "bool"},
    "rules": {"type": "list", "elements": "str", "choices": RULES},
    "events": {"type": "list", "elements": "str"},
    "enabled": {"type": "bool"},
}
#: The options that have another name than their field in the API.
OPTION_OF = {"url": "target_url", "recipients": "mail.to", **{name: "mail." + name for name in MAIL}}
#: The fields in a diff; none has a secret.
SHOWN = ("name", "address", "recipients", "rules", "events", "enabled")


def work(module, plane):
    """Add, change or remove the notification."""
    options = module.params
    stored = find(plane, "notifications", options["name"], options["team"])
    before = _shown(stored or {})
    if options["state"] == "absent":
        if stored and not module.check_mode:
            plane.ask("remove notification", target=stored["id"])
        return outcome(before, {}, notification=None, secret=None)
    body = _to_change(options, stored) if stored else _to_add(options)
    if module.check_mode:
        expected = dict(body, recipients=_recipients(options)) if options["mail"] else body
        return outcome(before, {**before, **_shown(expected)}, notification=stored, secret=None)
    # Sent each time, since only the control plane can compare the credentials.
    saved = _save(plane, stored, body)
    after = _shown(saved)
    if stored and saved.get("endpoint_changed", True):
        after.update(credentials="replaced")
    if saved["advice"] and saved["type"] != "heartbeat":
        module.warn(saved["advice"])
    secret = saved.pop("secret", None)
    return outcome(before, after, notification=saved, secret=secret)


def _save(plane, stored, body):
    try:
        if stored:
            return plane.ask("change notification", body=body, target=stored["id"])
        return plane.ask("add notification", body=body)
    except ControlPlaneError as error:
        field = error.details.get("field")
        if field not in OPTION_OF:
            raise
        option = "mail" if field == "url" and "mail" in body else OPTION_OF[field]
        message = str(error).replace(" %s: " % field, " %s: " % option, 1)
        raise ControlPlaneError(message, error.status, error.code, dict(error.details, field=option)) from None


def _to_add(options):
    if not (options["mail"] or options["target_url"]):
        raise ControlPlaneError("There is no notification '%s'; a new one needs mail or target_url." % options["name"])
    body = given({"name": options["name"], "heartbeat": options["heartbeat"], "team_id": options["team"]})
    if options["mail"]:
        body["rules"] = ["digest", "failures"]
    return {**body, **_fields(options)}


def _to_change(options, stored):
    if options["heartbeat"] not in (None, stored["type"] == "heartbeat"):
        raise ControlPlaneError("heartbeat cannot be changed; remove '%s' first, with state absent." % stored["name"])
    return _fields(options)


def _fields(options):
    body = {name: options[name] for name in ("secret", "events", "enabled")}
    body["url"] = options["target_url"]
    if options["mail"]:
        body["mail"] = dict(options["mail"], to=None, recipients=",".join(_recipients(options)))
    if options["rules"] is not None:
        body["rules"] = ["digest" if rule == "report" else rule for rule in options["rules"]]
    return given(body)


def _recipients(options):
    return [address.strip() for address in options["mail"]["to"]]


def _shown(row):
    return {name: sorted(value) if isinstance(value, list) else value for name, value in row.items() if name in SHOWN}


def main():
    """Run as a module."""
    run(work, SPEC, mutually_exclusive=[("mail", "target_url")])


if __name__ == "__main__":
    main()
