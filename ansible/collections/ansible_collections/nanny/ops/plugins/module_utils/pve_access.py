# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Compare the desired roles, user, token and grants in Proxmox VE with the current ones.

This module does no I/O: it takes the current state and returns the requests to send.
"""

from __future__ import annotations

from collections import namedtuple

from ansible_collections.nanny.ops.plugins.module_utils import pve_definition as definition
from ansible_collections.nanny.ops.plugins.module_utils.pve_definition import CLONE_POOL, FOR_CLONES, POOL_COMMENT

#: The privileges that each permission requires. VM.Snapshot also allows rollbacks; VM.GuestAgent.Unrestricted
#: includes the other privileges for guest agents.
PERMISSIONS = {
    "look": ("Datastore.Audit", "Pool.Audit", "Sys.Audit", "VM.Audit"),
    "updates": ("Sys.Modify",),
    "guest_agents_audit": ("VM.GuestAgent.Audit",),
    "snapshots": ("VM.Snapshot",),
    "backups": ("Datastore.AllocateSpace", "VM.Backup"),
    "power": ("VM.PowerMgmt",),
    "machines": ("VM.GuestAgent.Unrestricted",),
    "rehearsals": ("Datastore.AllocateSpace", "SDN.Use", "VM.Clone", "VM.PowerMgmt", "VM.Snapshot"),
}
#: The permissions that together are the role of jobs.
USUAL_JOBS = frozenset(("backups", "machines", "power", "snapshots"))
#: On / and /access this would allow changing roles, so it has a role of its own, granted only on nodes.
ON_NODES = "updates"
DAY = 86400
#: Allowed clock skew in seconds.
SLACK = 3600
#: The lifetime of a token if the datacenter demands an expiry and sets no limit.
USUAL_DAYS = 365

#: ``roles`` maps names to privileges; ``grants`` are rows (path, role, propagate) for the user and for its token.
DesiredAccess = namedtuple("DesiredAccess", ["user", "token", "roles", "grants", "comment"])
#: ``user`` and ``token`` are what Proxmox VE reports, None where there is none; ``grants`` are rows (path, role,
#: propagate, who); ``others`` are further tokens of the user.
CurrentAccess = namedtuple("CurrentAccess", ["roles", "user", "token", "grants", "others"])
#: The token's lifetime in days (0 for no expiry), the remaining days at which it is renewed, and whether to rotate now.
Lifetime = namedtuple("Lifetime", ["days", "renew_days", "rotate"])
#: One request, and a description of each change that it makes.
Step = namedtuple("Step", ["descriptions", "method", "path", "parameters"])


def privileges(permissions, release):
    """Return the privileges for permissions in a release; before 9, one privilege covered all of the guest agent."""
    is_old = int(release.partition(".")[0]) < 9
    granted = [name for name in permissions if not (is_old and name == "guest_agents_audit")]
    names = {privilege for name in granted for privilege in PERMISSIONS[name]}
    return sorted(definition.privilege_names(release, tuple(names)))


def desired_access(user, token, role, may, release, guests=("/vms",), storages=("/storage",), comment=""):
    """Return the desired access for the permissions in ``may``; read access is always included.

    Grants on / do not propagate, so that none applies to /access. A grant on /pool applies to guests in pools, so it
    is only made together with all guests.
    """
    permissions = {"look", *may}
    roles = {role: privileges(permissions - {ON_NODES}, release)}
    grants = [("/", role, 0)]
    grants += [(path, role, 1) for path in ("/nodes", *storages, *guests)]
    grants += [("/pool", role, 1)] if "/vms" in guests else []
    if ON_NODES in permissions:
        roles[role + "Updates"] = privileges((ON_NODES,), release)
        grants.append(("/nodes", role + "Updates", 1))
    if "rehearsals" in permissions:
        roles[role + "Clones"] = sorted(FOR_CLONES)
        grants += [("/sdn", role, 1), ("/pool/" + CLONE_POOL, role + "Clones", 1)]
        if "/vms" not in guests:  # a clone joins its pool last, and one whose task was killed must be found
            roles[role + "Audit"] = ["VM.Audit"]
            grants.append(("/vms", role + "Audit", 1))
    return DesiredAccess(user, token, roles, sorted(set(grants)), comment)


def is_usual(user, may, guests, storages):
    """Return whether these permissions are those that ``nanny-agent join`` gives to one of its two users."""
    if "/vms" not in guests or "/storage" not in storages:
        return False
    if user == definition.READER:
        return set(may) <= {"guest_agents_audit"}
    return set(may) - {"rehearsals"} == USUAL_JOBS


def usual_access(user, token, may, release, comment):
    """Return the access that ``nanny-agent join`` gives to one of its two users."""
    grants = definition.GRANTS[user] + (definition.REHEARSAL_GRANTS if "rehearsals" in may else ())
    roles = {
        role: sorted(definition.privilege_names(release, definition.ROLE_PRIVILEGES[role]))
        for _path, role in grants
        if role != definition.AUDITOR
    }
    comment = definition.ONLY_AUDITS if user == definition.READER else comment
    return DesiredAccess(user, token, roles, sorted((path, role, 1) for path, role in grants), comment)


def is_from_join(token):
    """Return whether ``nanny-agent join`` has made a token for jobs, given as Proxmox VE reports it."""
    return (token or {}).get("comment") == definition.COMMENT


def without_shared(want, current):
    """Return the current access without what belongs to other nodes or to ``nanny-agent``, so that it is kept.

    The users and roles of a join only gain privileges here. The privilege separation of a new token limits it to the
    permissions of its own node. The token of a join may lack that separation, and then needs no grants.
    """
    token, token_id = current.token, _token_id(want)
    wanted = [(path, role) for path, role, _on in want.grants]
    grants = [row for row in current.grants if row[:2] in wanted or (row[3] == token_id and not is_from_join(token))]
    if token and not int(token.get("privsep", 1)) and (want.user == definition.READER or is_from_join(token)):
        token, grants = dict(token, privsep=1), [row for row in grants if row[3] == want.user]
        grants += [(path, role, on, token_id) for path, role, on in want.grants]
    user = current.user and dict(current.user, groups=[])
    return current._replace(user=user, token=token, grants=sorted(grants))


def with_held_privileges(want, current):
    """Return the desired access with the privileges that its roles have already, which other nodes may need."""
    return want._replace(
        roles={name: sorted({*held, *(current.roles[name] or ())}) for name, held in want.roles.items()}
    )


def role_names(role):
    """Return the names of all roles that are derived from this name."""
    return tuple(role + suffix for suffix in definition.ROLE_SUFFIXES)


def plan_pool(pools):
    """Return the step that makes the pool of clones, unless it is among these rows."""
    if CLONE_POOL in [row["poolid"] for row in pools]:
        return []
    given = {"poolid": CLONE_POOL, "comment": POOL_COMMENT}
    return [Step(["create the pool %s" % CLONE_POOL], "post", "pools", given)]


def within_policy(lifetime, policy, current):
    """Return the lifetime that the option ``token-policy`` allows; an older token without an expiry keeps that."""
    is_endless = current.token is not None and not int(current.token.get("expire") or 0)
    if is_endless and not lifetime.days and not lifetime.rotate:
        return lifetime
    longest = int(policy.get("max-lifetime") or 0)
    if longest:
        allowed = max(longest - SLACK, longest / 2) / DAY  # our clock may be ahead
        if not 0 < lifetime.days <= allowed:
            return lifetime._replace(days=allowed, renew_days=min(lifetime.renew_days, allowed / 2))
    if not lifetime.days and int(policy.get("require-expiry") or 0):
        return lifetime._replace(days=USUAL_DAYS)
    return lifetime


def plan_present(want, current, lifetime, now):
    """Return the steps from the current to the desired access; ``now`` in seconds since the epoch."""
    steps = _roles(want, current) + _user(want, current)
    reason = _renewal_reason(current, lifetime, now)
    if reason:
        steps.append(_drop_token(want, reason))
    if reason or current.token is None:
        steps.append(_add_token(want, lifetime, now))
        current = current._replace(grants=_of_user(want, current))
    else:
        steps += _change_token(want, current, lifetime, now)
    return steps + _grants(want, current) + _spare_roles(want, current)


def plan_removal(removal):
    """Return the steps that delete the tokens, users and roles of a ``Removal``."""
    steps = []
    for token_id, grants in removal.tokens.items():
        for path, role in grants:
            steps.append(Step([], "put", "access/acl", {"delete": 1, **_row(path, role, token_id, token_id)}))
        path = "access/users/%s/token/%s" % tuple(token_id.split("!"))
        steps.append(Step(["remove the token %s" % token_id], "delete", path, {}))
    return steps + [_drop_user(user) for user in removal.users] + [_drop_role(name) for name in removal.roles]


def to_diff(current, want):
    """Return the current access for a diff."""
    token = _token_id(want)
    return {
        "roles": {name: sorted(held) for name, held in sorted(current.roles.items()) if held is not None},
        "user": None if current.user is None else _plain_user(current.user),
        "token": None if current.token is None else _plain_token(current.token),
        "grants": [
            "%s %s %s%s" % (path, role, _principal_name(who, token), _propagation(on))
            for path, role, on, who in current.grants
        ],
    }


def diff_after_removal(want, current):
    """Return the diff's state after the token is removed; it is empty if that was the last token."""
    if current.others:
        return to_diff(current._replace(token=None, grants=_of_user(want, current)), want)
    return to_diff(CurrentAccess({}, None, None, [], []), want)


def diff_after(want, current, steps, lifetime, now):
    """Return the diff's state after the steps; without steps, the current state."""
    if not steps:
        return to_diff(current, want)
    expire = _expire(lifetime, now)
    if (
        current.token is not None
        and not _renewal_reason(current, lifetime, now)
        and not _has_wrong_expiry(current, lifetime, now)
    ):
        expire = int(current.token.get("expire") or 0)
    both = (want.user, _token_id(want))
    rows = sorted((path, role, on, principal) for path, role, on in want.grants for principal in both)
    result = CurrentAccess(want.roles, {"enable": 1}, {"expire": expire, "privsep": 1}, rows, [])
    return to_diff(result, want)


def _roles(want, current):
    steps = []
    for name, held in sorted(want.roles.items()):
        existing = current.roles.get(name)
        privs = ",".join(held)
        if existing is None:
            steps.append(Step(["create the role %s" % name], "post", "access/roles", {"roleid": name, "privs": privs}))
        elif set(existing) != set(held):
            descriptions = [
                "add %s to the role %s" % (privilege, name) for privilege in sorted(set(held) - set(existing))
            ]
            descriptions += [
                "remove %s from the role %s" % (privilege, name) for privilege in sorted(set(existing) - set(held))
            ]
            steps.append(Step(descriptions, "put", "access/roles/%s" % name, {"privs": privs}))
    return steps


def _user(want, current):
    if current.user is None:
        given = {"userid": want.user, "comment": want.comment}
        return [Step(["create the user %s" % want.user], "post", "access/users", given)]
    descriptions, given = [], {}
    if not int(current.user.get("enable", 1)):
        descriptions.append("enable the user %s" % want.user)
        given["enable"] = 1
    if int(current.user.get("expire") or 0):
        descriptions.append("remove the expiry date of the user %s" % want.user)
        given["expire"] = 0
    if current.user.get("groups"):
        descriptions += [
            "remove the user %s from the group %s" % (want.user, group) for group in sorted(current.user["groups"])
        ]
        given["groups"] = ""
    return [Step(descriptions, "put", "access/users/%s" % want.user, given)] if descriptions else []


def _renewal_reason(current, lifetime, now):
    """Return why an existing token needs a new secret; empty if it does not."""
    if current.token is None:
        return ""
    if lifetime.rotate:
        return "asked for"
    expire = int(current.token.get("expire") or 0)
    if expire and expire - now < (lifetime.renew_days * DAY if lifetime.days else 0):
        return "it expires too soon"
    return ""


def _drop_token(want, reason):
    return Step(["remove the token %s, %s" % (_token_id(want), reason)], "delete", _token_path(want), {})


def _add_token(want, lifetime, now):
    given = {"privsep": 1, "expire": _expire(lifetime, now), "comment": want.comment}
    return Step(["create the token %s" % _token_id(want)], "post", _token_path(want), given)


def _change_token(want, current, lifetime, now):
    descriptions, given = [], {}
    if not int(current.token.get("privsep", 1)):
        descriptions.append("separate the privileges of the token %s" % _token_id(want))
        given["privsep"] = 1
    if _has_wrong_expiry(current, lifetime, now):
        descriptions.append("set when the token %s expires" % _token_id(want))
        given["expire"] = _expire(lifetime, now)
    return [Step(descriptions, "put", _token_path(want), given)] if descriptions else []


def _has_wrong_expiry(current, lifetime, now):
    expire = int(current.token.get("expire") or 0)
    if not lifetime.days:
        return expire != 0
    return expire == 0 or expire > _expire(lifetime, now) + SLACK


def _expire(lifetime, now):
    return int(now + lifetime.days * DAY) if lifetime.days else 0


def _grants(want, current):
    token = _token_id(want)
    missing, spare = [], []
    for principal in (want.user, token):
        existing = {(path, role): on for path, role, on, owner in current.grants if owner == principal}
        wanted = {(path, role): on for path, role, on in want.grants}
        missing += [(key, on, principal) for key, on in sorted(wanted.items()) if existing.get(key) != on]
        spare += [(key, principal) for key in sorted(existing) if key not in wanted]
    steps = []
    for (path, role), on, principal in missing:
        description = "grant %s on %s to %s%s" % (role, path, principal, _propagation(on))
        steps.append(Step([description], "put", "access/acl", {"propagate": on, **_row(path, role, principal, token)}))
    for (path, role), principal in spare:
        description = "revoke %s on %s from %s" % (role, path, principal)
        steps.append(Step([description], "put", "access/acl", {"delete": 1, **_row(path, role, principal, token)}))
    return steps


def _of_user(want, current):
    return [row for row in current.grants if row[3] == want.user]


def _row(path, role, principal, token):
    return {"path": path, "roles": role, "tokens" if principal == token else "users": principal}


def _spare_roles(want, current):
    """Return the steps that remove roles that are no longer needed."""
    return [
        _drop_role(name) for name, held in sorted(current.roles.items()) if held is not None and name not in want.roles
    ]


def _drop_user(user):
    return Step(["remove the user %s with its grants" % user], "delete", "access/users/%s" % user, {})


def _drop_role(name):
    return Step(["remove the role %s" % name], "delete", "access/roles/%s" % name, {})


def _token_id(want):
    return "%s!%s" % (want.user, want.token)


def _token_path(want):
    return "access/users/%s/token/%s" % (want.user, want.token)


def _principal_name(principal, token):
    return "the token" if principal == token else "the user"


def _propagation(propagate):
    return "" if propagate else ", without propagation"


def _plain_user(user):
    fields = {"enabled": bool(int(user.get("enable", 1))), "expire": int(user.get("expire") or 0)}
    return dict(fields, groups=sorted(user.get("groups") or []))


def _plain_token(token):
    return {"separated": bool(int(token.get("privsep", 1))), "expire": int(token.get("expire") or 0)}
