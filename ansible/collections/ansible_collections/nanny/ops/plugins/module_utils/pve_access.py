# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Access to Proxmox VE as it should be: roles, a user, a token and grants, compared with what is there.

Nothing here speaks with anybody: what was found comes in, and what to ask goes out.
"""

from __future__ import annotations

from collections import namedtuple

#: What may be allowed -> the privileges that it takes. VM.Snapshot lets its holder set back, too; whoever has a
#: GuestAgent.Unrestricted needs no other privilege of guest agents.
PERMISSIONS = {
    "look": ("Datastore.Audit", "Pool.Audit", "Sys.Audit", "VM.Audit"),
    "updates": ("Sys.Modify",),
    "backup_age": ("Datastore.AllocateSpace", "VM.Backup"),
    "guest_agents": ("VM.GuestAgent.Audit",),
    "snapshots": ("VM.Snapshot",),
    "backups": ("Datastore.AllocateSpace", "VM.Backup"),
    "power": ("VM.PowerMgmt",),
    "machines": ("VM.GuestAgent.Unrestricted",),
}
#: On / and /access it would let its holder write roles, so it stands in a role of its own, on nodes alone.
ON_NODES = "updates"
DAY = 86400
#: Seconds that two clocks may differ.
SLACK = 3600

#: ``roles`` maps names to privileges; ``grants`` are rows (path, role, propagate) for the user and for its token.
DesiredAccess = namedtuple("DesiredAccess", ["user", "token", "roles", "grants", "comment"])
#: ``user`` and ``token`` are what Proxmox VE reports, None where there is none; ``grants`` are rows (path, role,
#: propagate, who); ``others`` are further tokens of the user.
CurrentAccess = namedtuple("CurrentAccess", ["roles", "user", "token", "grants", "others"])
#: How long the token lives and when it is replaced: days or 0 for ever, days left, at once.
Lifetime = namedtuple("Lifetime", ["days", "renew_days", "rotate"])
#: One request, and a sentence for each thing that it changes.
Step = namedtuple("Step", ["descriptions", "method", "path", "parameters"])


def privileges(works, release):
    """Return the privileges for works as a release calls them: before 9 one was for all that guest agents do."""
    names = {privilege for work in works for privilege in PERMISSIONS[work]}
    if int(release.partition(".")[0]) < 9:
        names = {"VM.Monitor" if privilege.startswith("VM.GuestAgent.") else privilege for privilege in names}
    return sorted(names)


def desired_access(user, token, role, may, release, guests=("/vms",), storages=("/storage",), comment=""):
    """Return what has to be there for works in ``may``; whoever does one must be able to look.

    What holds on / is handed on to nothing, so that nothing is held on /access. What holds on /pool holds for guests in
    pools, so it is granted only with all guests.
    """
    works = {"look", *may}
    roles = {role: privileges(works - {ON_NODES}, release)}
    grants = [("/", role, 0)]
    grants += [(path, role, 1) for path in ("/nodes", *storages, *guests)]
    grants += [("/pool", role, 1)] if "/vms" in guests else []
    if ON_NODES in works:
        roles[role + "Updates"] = privileges((ON_NODES,), release)
        grants.append(("/nodes", role + "Updates", 1))
    return DesiredAccess(user, token, roles, sorted(set(grants)), comment)


def role_names(role):
    """Return the names of all roles that an access with this name may have."""
    return (role, role + "Updates")


def plan_present(want, current, lifetime, now):
    """Return the steps from what is there to what is wanted; ``now`` in seconds of the epoch."""
    steps = _roles(want, current) + _user(want, current)
    again = _renewal_reason(current, lifetime, now)
    if again:
        steps.append(_drop_token(want, again))
    if again or current.token is None:
        steps.append(_add_token(want, lifetime, now))
        current = current._replace(grants=_of_user(want, current))
    else:
        steps += _change_token(want, current, lifetime, now)
    return steps + _grants(want, current) + _spare_roles(want, current)


def plan_absent(want, current, role):
    """Return the steps that take a token away, and with the last one of the user all of it."""
    steps = []
    if current.token is not None:
        steps.append(_drop_token(want, ""))
    if current.others:
        return steps
    if current.user is not None:
        description = "remove the user %s with its grants" % want.user
        steps.append(Step([description], "delete", "access/users/%s" % want.user, {}))
    gone = [name for name in role_names(role) if current.roles.get(name) is not None]
    return steps + [_drop_role(name) for name in gone]


def to_diff(current, want):
    """Return what is there as people read it in a diff."""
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
    """Return the same as it is without the token, and without all of it where it was the last one."""
    if current.others:
        return to_diff(current._replace(token=None, grants=_of_user(want, current)), want)
    return to_diff(CurrentAccess({}, None, None, [], []), want)


def diff_after(want, current, steps, lifetime, now):
    """Return the same as it will be: where nothing is to be done, just what is there."""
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
            steps.append(Step(["make the role %s" % name], "post", "access/roles", {"roleid": name, "privs": privs}))
        elif set(existing) != set(held):
            descriptions = [
                "give %s to the role %s" % (privilege, name) for privilege in sorted(set(held) - set(existing))
            ]
            descriptions += [
                "take %s from the role %s" % (privilege, name) for privilege in sorted(set(existing) - set(held))
            ]
            steps.append(Step(descriptions, "put", "access/roles/%s" % name, {"privs": privs}))
    return steps


def _user(want, current):
    if current.user is None:
        given = {"userid": want.user, "comment": want.comment}
        return [Step(["make the user %s" % want.user], "post", "access/users", given)]
    descriptions, given = [], {}
    if not int(current.user.get("enable", 1)):
        descriptions.append("enable the user %s" % want.user)
        given["enable"] = 1
    if int(current.user.get("expire") or 0):
        descriptions.append("let the user %s not expire" % want.user)
        given["expire"] = 0
    if current.user.get("groups"):
        descriptions += [
            "take the user %s out of the group %s" % (want.user, group) for group in sorted(current.user["groups"])
        ]
        given["groups"] = ""
    return [Step(descriptions, "put", "access/users/%s" % want.user, given)] if descriptions else []


def _renewal_reason(current, lifetime, now):
    """Return why a token that is there needs a new secret, empty where it does not."""
    if current.token is None:
        return ""
    if lifetime.rotate:
        return "asked for"
    expire = int(current.token.get("expire") or 0)
    if expire and expire - now < (lifetime.renew_days * DAY if lifetime.days else 0):
        return "it expires too soon"
    return ""


def _drop_token(want, reason):
    description = "remove the token %s" % _token_id(want)
    return Step([description + (", %s" % reason if reason else "")], "delete", _token_path(want), {})


def _add_token(want, lifetime, now):
    given = {"privsep": 1, "expire": _expire(lifetime, now), "comment": want.comment}
    return Step(["make the token %s" % _token_id(want)], "post", _token_path(want), given)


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
    return int(now) + lifetime.days * DAY if lifetime.days else 0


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
        description = "take %s on %s from %s" % (role, path, principal)
        steps.append(Step([description], "put", "access/acl", {"delete": 1, **_row(path, role, principal, token)}))
    return steps


def _of_user(want, current):
    return [row for row in current.grants if row[3] == want.user]


def _row(path, role, principal, token):
    return {"path": path, "roles": role, "tokens" if principal == token else "users": principal}


def _spare_roles(want, current):
    """Roles that an earlier wish needed."""
    return [
        _drop_role(name) for name, held in sorted(current.roles.items()) if held is not None and name not in want.roles
    ]


def _drop_role(name):
    return Step(["remove the role %s" % name], "delete", "access/roles/%s" % name, {})


def _token_id(want):
    return "%s!%s" % (want.user, want.token)


def _token_path(want):
    return "access/users/%s/token/%s" % (want.user, want.token)


def _principal_name(principal, token):
    return "the token" if principal == token else "the user"


def _propagation(propagate):
    return "" if propagate else ", not below it"


def _plain_user(user):
    fields = {"enabled": bool(int(user.get("enable", 1))), "expire": int(user.get("expire") or 0)}
    return dict(fields, groups=sorted(user.get("groups") or []))


def _plain_token(token):
    return {"separated": bool(int(token.get("privsep", 1))), "expire": int(token.get("expire") or 0)}
