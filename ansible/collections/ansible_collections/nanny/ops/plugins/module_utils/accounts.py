# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find a user account and compare it with the requested options."""

from __future__ import annotations

#: The fields of an account in a diff.
DIFF_FIELDS = ("email", "name", "is_admin", "roles", "disabled")


def account_of(plane, email):
    """Return the account of an address, or None."""
    users = plane.every("users", email=email.strip())
    return users[0] if users else None


def to_diff(account):
    """Return an account's fields for a diff."""
    return {name: account[name] for name in DIFF_FIELDS}


def plan_changes(options, account):
    """Return the request that applies the options to an account, and the resulting diff fields."""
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
    """Resolve a team's name to its ID if the account is a member."""
    return {name: key for key, name in account.get("team_names", {}).items()}.get(team, team)


def _has_role(account, role, team):
    if account["is_admin"] or (role == "admin" and not team):
        return account["is_admin"] and role == "admin" and not team
    return account["roles"].get(team) == role if team else set(account["roles"].values()) == {role}


def _only(account):
    return ", ".join(sorted(account["roles"]))
