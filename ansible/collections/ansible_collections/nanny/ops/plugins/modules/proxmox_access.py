#!/usr/bin/python
# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Manage an agent's access to a Proxmox VE cluster."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: proxmox_access
short_description: Give an agent least-privilege access to Proxmox VE
version_added: 0.1.0
description:
  - Ensures that a Proxmox VE cluster has a role with exactly the required privileges, a user with only this role, and a
    token of that user with privilege separation and the same grants. Any other grants of the user or the token are
    removed.
  - Nothing is granted on C(/access), and grants on C(/) do not propagate.
  - With O(purpose), the module can instead create the access of C(nanny-agent join), which has C(PVEAuditor) on C(/).
  - Uses the privilege names of the cluster's release. Tested with the APIs of Proxmox VE 8.4 and 9.2.
  - Run it on a host that can reach the API, usually the controller.
author:
  - The authors of nanny-ops (@nanny-ops)
requirements:
  - proxmoxer >= 2.3
  - requests
attributes:
  check_mode:
    description: Can run in C(check_mode) and reports what would change without changing anything.
    support: full
  diff_mode:
    description: Reports what has changed, or in C(check_mode) would change, in diff mode.
    support: full
options:
  state:
    description:
      - V(absent) removes the token; with the last token also the user, its grants, and its roles unless somebody else
        holds them. With O(purpose), it also removes the node's tokens of the other users for that purpose, and with the
        last token for jobs the pool C(nanny-rehearsal), if that is empty.
      - V(retired) removes only what RV(former) lists, and only if O(held) is the wanted token. Use it after the agent
        has been restarted with that token.
      - V(unmanaged) is like V(absent), but keeps a token for jobs that C(nanny-agent join) has made.
    type: str
    choices: [present, absent, retired, unmanaged]
    default: present
  purpose:
    description:
      - Which of the two tokens of a node this is.
      - If O(user) is V(nanny-ops-read@pve) for V(read), or V(nanny-ops-job@pve) for V(jobs), the token gets the user
        and roles of C(nanny-agent join). Other nodes share them, so no privilege is removed from them.
      - That requires the permissions of a join, which are none in O(may) for V(read), and V(snapshots), V(backups),
        V(power), V(machines) and optionally V(rehearsals) for V(jobs), on all guests and storages. With other
        permissions, the user is C(nanny-look@pve) or C(nanny-job@pve), and has the role O(role).
    type: str
    choices: [read, jobs]
    version_added: 0.9.0
  held:
    description:
      - The ID of the token whose secret the node has, or an empty string. If it is not the wanted token, that token
        gets a new secret.
      - With O(purpose), a token that C(nanny-agent join) has named after the node keeps its name.
    type: str
    version_added: 0.9.0
  api_url:
    description: URL of the API of any node of the cluster, such as V(https://pve1:8006).
    type: str
    required: true
  api_user:
    description: The administrator who manages users. Defaults to E(PROXMOX_USER).
    type: str
    default: root@pam
  api_password:
    description: The administrator's password. Defaults to E(PROXMOX_PASSWORD).
    type: str
  api_token_id:
    description:
      - Name of a token of that user, instead of a password.
      - Defaults to E(PROXMOX_TOKEN_ID).
    type: str
  api_token_secret:
    description: The secret of that token. Defaults to E(PROXMOX_TOKEN_SECRET).
    type: str
  ca_certificate:
    description:
      - CA certificates in PEM for the nodes, as in C(/etc/pve/pve-root-ca.pem).
      - May also contain uploaded or ACME certificates of nodes, as in C(/etc/pve/nodes/pve1/pveproxy-ssl.pem). Such a
        certificate is accepted for any host name.
    type: str
  validate_certs:
    description: Whether to verify the node's certificate. Disable only on a trusted network.
    type: bool
    default: true
  user:
    description: The user, written V(name@realm). It should be used for nothing else.
    type: str
    default: nanny-look@pve
  token:
    description: The name of the token. Use one per node, so that each can be revoked separately.
    type: str
    required: true
  role:
    description: The name of the role. With V(updates) in O(may), a second role with the suffix C(Updates) is created.
    type: str
    default: NannyLook
  may:
    description:
      - Permissions in addition to read access.
      - V(updates) reads pending updates of nodes. It requires C(Sys.Modify) on C(/nodes), which also allows changing
        their network.
      - V(guest_agents_audit) queries the guest agents of virtual machines with C(VM.GuestAgent.Audit). It grants
        nothing on Proxmox VE 8.
      - V(snapshots) creates, removes and rolls back to snapshots.
      - V(backups) creates backups.
      - V(power) starts, stops and reboots guests, and starts them after a rollback.
      - V(machines) patches virtual machines through their guest agents.
      - V(rehearsals) clones containers into the pool C(nanny-rehearsal), which is created. A role
        with the suffix C(Clones) allows changing and destroying the guests of that pool only. If O(guests) is limited,
        a role with the suffix C(Audit) lets the token list all guests.
    type: list
    elements: str
    choices: [backups, guest_agents_audit, machines, power, rehearsals, snapshots, updates]
    default: []
  guests:
    description: Limit access to these paths, such as V(/vms/101) or V(/pool/web), instead of all guests.
    type: list
    elements: str
    default: [/vms]
  storages:
    description: Limit access to these storage paths, such as V(/storage/backups), instead of all storages.
    type: list
    elements: str
    default: [/storage]
  token_days:
    description: Lifetime of a new token in days; 0 means no expiry. The datacenter's token policy may shorten it;
      the task must then run again before the token expires.
    type: int
    default: 0
  renew_days:
    description: If O(token_days) is set, a token with fewer days left is replaced by a new one with the same name.
    type: int
    default: 30
  rotate:
    description: Replace the token, for example if its secret is needed or has leaked. The old secret is invalid
      immediately.
    type: bool
    default: false
  comment:
    description: Comment for a new user and token.
    type: str
    default: nanny-ops
"""

EXAMPLES = r"""
---
- name: Give the agent read access
  nanny.ops.proxmox_access:
    api_url: https://pve1:8006
    api_password: "{{ vault_pve_password }}"
    token: pve1
  delegate_to: localhost
  no_log: true
  register: access

- name: Let jobs protect and patch the guests of one pool, with a token for three months
  nanny.ops.proxmox_access:
    api_url: https://pve1:8006
    api_token_id: ansible
    api_token_secret: "{{ vault_pve_secret }}"
    user: nanny-job@pve
    role: NannyJob
    token: pve1
    may: [snapshots, power]
    guests: [/pool/web]
    token_days: 90
  delegate_to: localhost
  no_log: true
"""

RETURN = r"""
---
changes:
  description: The changes that were made, or that check mode would make.
  returned: success
  type: list
  elements: str
  sample: ["remove Sys.Modify from the role NannyLook"]
former:
  description: The changes that O(state=retired) will make, because the node's former token is no longer needed.
  returned: success
  type: list
  elements: str
  sample: ["remove the token nanny-look@pve!node-pve1"]
  version_added: 0.9.0
kept:
  description: Whether O(state=unmanaged) has kept a token of C(nanny-agent join).
  returned: success
  type: bool
  sample: false
  version_added: 0.9.0
token_id:
  description: The token without its secret.
  returned: success
  type: str
  sample: nanny-look@pve!pve1
secret:
  description:
    - The secret of a newly created token. It is never shown again. Use C(no_log).
    - Empty if no token was created, and in check mode.
  returned: success
  type: str
  sample: ""
release:
  description: The release of Proxmox VE.
  returned: success
  type: str
  sample: "9.2"
privileges:
  description: The wanted privileges, by role.
  returned: success
  type: dict
  sample: {"NannyLook": ["Datastore.Audit", "Pool.Audit", "Sys.Audit", "VM.Audit"]}
"""

import os
import time

from ansible.module_utils.basic import AnsibleModule, env_fallback, missing_required_lib
from ansible_collections.nanny.ops.plugins.module_utils import pve_access, pve_definition, text
from ansible_collections.nanny.ops.plugins.module_utils.pve_api import MISSING, Pve, PveError
from ansible_collections.nanny.ops.plugins.module_utils.pve_node_tokens import USUAL_USERS, NodeTokens

SPEC = {
    "state": {"type": "str", "choices": ["present", "absent", "retired", "unmanaged"], "default": "present"},
    "purpose": {"type": "str", "choices": ["read", "jobs"]},
    "held": {"type": "str"},
    "api_url": {"type": "str", "required": True},
    "api_user": {"type": "str", "default": "root@pam", "fallback": (env_fallback, ["PROXMOX_USER"])},
    "api_password": {"type": "str", "no_log": True, "fallback": (env_fallback, ["PROXMOX_PASSWORD"])},
    "api_token_id": {"type": "str", "no_log": False, "fallback": (env_fallback, ["PROXMOX_TOKEN_ID"])},
    "api_token_secret": {"type": "str", "no_log": True, "fallback": (env_fallback, ["PROXMOX_TOKEN_SECRET"])},
    "ca_certificate": {"type": "str"},
    "validate_certs": {"type": "bool", "default": True},
    "user": {"type": "str", "default": "nanny-look@pve"},
    "token": {"type": "str", "required": True, "no_log": False},
    "role": {"type": "str", "default": "NannyLook"},
    "may": {
        "type": "list",
        "elements": "str",
        "choices": [
            "backups",
            "guest_agents_audit",
            "machines",
            "power",
            "rehearsals",
            "snapshots",
            "updates",
        ],
        "default": [],
    },
    "guests": {"type": "list", "elements": "str", "default": ["/vms"]},
    "storages": {"type": "list", "elements": "str", "default": ["/storage"]},
    "token_days": {"type": "int", "default": 0, "no_log": False},
    "renew_days": {"type": "int", "default": 30},
    "rotate": {"type": "bool", "default": False},
    "comment": {"type": "str", "default": "nanny-ops"},
}


def work(options, api, now, check_mode):
    """Apply the options to a cluster and return the module's result; ``now`` in seconds since the epoch."""
    release, node = api.release(), NodeTokens(api, options)
    want, current = _read(options, api, node.name, release)
    token_id, former = "%s!%s" % (want.user, want.token), []
    is_held = options["held"] in (None, token_id)
    if options["state"] == "present":
        policy = api.ask("get", "cluster/options").get("token-policy") or {}
        lifetime = pve_access.Lifetime(options["token_days"], options["renew_days"], options["rotate"] or not is_held)
        lifetime = pve_access.within_policy(lifetime, policy, current)
        steps = pve_access.plan_pool(api.ask("get", "pools")) if "rehearsals" in options["may"] else []
        steps += pve_access.plan_present(want, current, lifetime, now)
        after = pve_access.diff_after(want, current, steps, lifetime, now)
        former = node.plan_retirement(want) if options["purpose"] else []
    elif options["state"] == "retired":
        steps = node.plan_retirement(want) if is_held and current.token is not None else []
        after = pve_access.to_diff(current, want)
    elif options["state"] == "unmanaged" and pve_access.is_from_join(node.held):
        steps, after, token_id = [], pve_access.to_diff(current, want), options["held"]
    else:
        steps, after = node.plan_removal(), pve_access.diff_after_removal(want, current)
    return {
        "changed": bool(steps),
        "changes": _describe(steps),
        "former": _describe(former),
        "kept": options["state"] == "unmanaged" and pve_access.is_from_join(node.held),
        "token_id": token_id,
        "secret": "" if check_mode else _do(api, steps),
        "release": release,
        "privileges": want.roles,
        "diff": {"before": pve_access.to_diff(current, want), "after": after},
    }


def _read(options, api, token, release):
    """Return the desired and the current access of a token."""
    user, may, guests, storages = (options[name] for name in ("user", "may", "guests", "storages"))
    if user == USUAL_USERS.get(options["purpose"]):
        if pve_access.is_usual(user, may, guests, storages):
            want = pve_access.usual_access(user, token, may, release, options["comment"])
            current = api.read_access(user, token, want.roles)
            return pve_access.with_held_privileges(want, current), pve_access.without_shared(want, current)
        user = pve_definition.LEGACY_USER[user]
    want = pve_access.desired_access(user, token, options["role"], may, release, guests, storages, options["comment"])
    return want, api.read_access(user, token, pve_access.role_names(options["role"]))


def _describe(steps):
    return [description for step in steps for description in step.descriptions]


def _do(api, steps):
    secret = ""
    for step in steps:
        answer = api.ask(step.method, step.path, **step.parameters)
        if isinstance(answer, dict):
            secret = answer.get("value") or secret
    return secret


def _api(module):
    options = module.params
    verify = options["validate_certs"]
    if verify and options["ca_certificate"]:
        verify = os.path.join(module.tmpdir, "authority.pem")
        with open(verify, "w", encoding="utf-8") as file:
            file.write(text.with_lf(options["ca_certificate"]))
    credentials = {"token_id": options["api_token_id"], "token_secret": options["api_token_secret"]}
    return Pve(options["api_url"], options["api_user"], password=options["api_password"], verify=verify, **credentials)


def main():
    """Run as a module."""
    module = AnsibleModule(
        argument_spec=SPEC,
        supports_check_mode=True,
        required_together=[("api_token_id", "api_token_secret")],
        required_if=[("state", "retired", ("purpose", "held")), ("state", "unmanaged", ("purpose", "held"))],
        required_one_of=[("api_password", "api_token_id")],
    )
    if MISSING:
        module.fail_json(msg=missing_required_lib("proxmoxer and requests"), exception=MISSING)
    try:
        module.exit_json(**work(module.params, _api(module), time.time(), module.check_mode))
    except PveError as error:
        module.fail_json(msg=str(error))


if __name__ == "__main__":
    main()
