# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""People's accounts: which one is meant, and what of it is otherwise than it should be."""

from __future__ import annotations

#: What a diff shows of an account.
DIFF_FIELDS = ("email", "name", "is_admin", "roles", "disabled")


def account_of(plane, email):
    """Return the account of an address, or None."""
    users = plane.every("users", email=email.strip())
    return users[0] if users else None


def to_diff(account):
    """Return what a diff shows of an account."""
    return {name: account[name] for name in DIFF_FIELDS}


def plan_changes(options, account):
    """Return what must be asked for, so that an account is as the options say, and what a diff then shows."""
    body, after = {}, to_diff(account)
    for name in ("name", "disabled"):
        if options[name] not in (None, account[name]):
            body[name] = after[name] = options[name]
    role, team = options["role"], _id_of(account, options["team_id"] or "")
    if role and not _has_role(account, role, team):
        body.update({"role": role, "team_id": team} if team else {"role": role})
        after["is_admin"] = role == "admin" and not team
        after["roles"] = {team or _only(account): role}
    return body, after


def _id_of(account, team):
    """Return the id of a team that is named, where the account is in it."""
    return {name: key for key, name in account.get("team_names", {}).items()}.get(team, team)


def _has_role(account, role, team):
    if account["is_admin"] or (role == "admin" and not team):
        return account["is_admin"] and role == "admin" and not team
    return account["roles"].get(team) == role if team else set(account["roles"].values()) == {role}


def _only(account):
    return ", ".join(sorted(account["roles"]))
