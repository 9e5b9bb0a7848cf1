# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Options that schedules and rollouts share, and the request that they make."""

from __future__ import annotations

from ansible_collections.nanny.ops.plugins.module_utils.calls import ROLLOUT_TERMS
from ansible_collections.nanny.ops.plugins.module_utils.definition import given
from ansible_collections.nanny.ops.plugins.module_utils.terms import TERMS

WORDS = {"type": "list", "elements": "str"}
NUMBER = {"type": "int"}
SELECTION = {
    **dict.fromkeys(("agents", "ranges", "names", "tags", "pools", "nodes", "clusters", "os", "guest_ids"), WORDS),
    "kinds": {**WORDS, "choices": ["host", "lxc", "qemu"]},
    "vmids": {"type": "list", "elements": "int"},
    "updates": {"type": "str", "choices": ["security", "any", "unknown"]},
}
RING = {
    "name": {"type": "str"},
    "canary": {"type": "bool"},
    "widen": {"type": "bool"},
    **dict.fromkeys(("names", "tags", "accept"), WORDS),
    **dict.fromkeys(("percent", "concurrency", "bake_seconds", "max_failures", "max_failure_percent"), NUMBER),
}
POLICY = {name: option for name, option in TERMS.items() if name not in ("as_shown", "reason", "expires_at")}
ROLLOUT_SPEC = {
    **POLICY,
    **dict.fromkeys(("reboot_timeout_seconds", "approvers", "approval_hours", "wait_seconds"), NUMBER),
    "team": {"type": "str"},
    "select": {"type": "dict", "options": SELECTION},
    "exclude_targets": {"type": "dict", "options": SELECTION},
    "all": {"type": "bool"},
    "reboot": {"type": "str", "choices": ["never", "if-required", "always"]},
    "rings": {"type": "list", "elements": "dict", "options": RING},
    "service_tags": WORDS,
    "versions": {"type": "str", "choices": ["newest", "tested"]},
    "if_gone": {"type": "str", "choices": ["skip", "halt", "install"]},
    "if_untested": {"type": "str", "choices": ["skip", "halt", "install"]},
    "min_age_hours": NUMBER,
    "after_failure": {"type": "str", "choices": ["wait", "continue"]},
    "recheck_minutes": NUMBER,
}


def request_of(options, *names):
    """Return the shared options and the named ones as the API takes them."""
    policy = {name: options[name] for name in POLICY}
    values = dict(options, policy=policy, exclude=options["exclude_targets"], team_id=options["team"])
    return given({name: values[name] for name in (*ROLLOUT_TERMS, "team_id", *names)})
