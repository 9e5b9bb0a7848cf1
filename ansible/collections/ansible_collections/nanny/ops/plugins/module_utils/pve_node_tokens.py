# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the tokens of a node, whether a join or any release of the role has made them, and plan their removal."""

from __future__ import annotations

from ansible_collections.nanny.ops.plugins.module_utils import pve_access
from ansible_collections.nanny.ops.plugins.module_utils import pve_definition as definition

#: The user that ``nanny-agent join`` creates for each value of the option ``purpose``.
USUAL_USERS = {"read": definition.READER, "jobs": definition.WORKER}


class NodeTokens:
    """The users and roles that a node's token may belong to. Without a purpose, only those that the options name."""

    def __init__(self, api, options):
        """Read the users, roles and grants. Raises PveError."""
        self._api, self._usual = api, USUAL_USERS.get(options["purpose"])
        self._acl = api.ask("get", "access/acl")
        users, roles = [options["user"]], list(pve_access.role_names(options["role"]))
        if self._usual:
            legacy = definition.LEGACY_USER[self._usual]
            users += [self._usual] + ([legacy] if self._is_made_by_role(legacy) else [])
            roles += [role for role, user in definition.OWN_ROLES.items() if user in (self._usual, legacy)]
        all_users = {row["userid"] for row in api.ask("get", "access/users")}
        all_roles = {row["roleid"] for row in api.ask("get", "access/roles")}
        self._roles = [role for role in dict.fromkeys(roles) if role in all_roles]
        self._tokens = {
            user: api.ask("get", "access/users/%s" % user).get("tokens") or {}
            for user in dict.fromkeys(users)
            if user in all_users
        }
        held_user, _separator, held_name = (options["held"] or "").partition("!")
        #: The token that the node holds, as Proxmox VE reports it; None if it is not among these users' tokens.
        self.held = self._tokens.get(held_user, {}).get(held_name)
        self.name = options["token"]
        if self._usual and self.held is not None:
            nodes = [row["node"] for row in api.ask("get", "nodes")]
            self.name = definition.choose_token_name(self.name, held_name, nodes)
        self._ids = {"%s!%s" % (user, name) for user in self._tokens for name in (self.name, options["token"])}

    def plan_retirement(self, want):
        """Return the steps that remove the node's other tokens, and the users and roles that only they needed."""
        tokens = {user: names for user, names in self._tokens.items() if user != want.user}
        roles = [role for role in self._roles if role not in want.roles and definition.OWN_ROLES.get(role) != want.user]
        return pve_access.plan_removal(self._removal(tokens, roles))

    def plan_removal(self):
        """Return the steps that remove the node's tokens, and the users, roles and pool that no other node needs."""
        removal = self._removal(self._tokens, self._roles)
        steps = pve_access.plan_removal(removal)
        if self._usual == definition.WORKER and len(removal.users) == len(self._tokens):
            steps += self._plan_pool_removal(removal.users)
        return steps

    def _removal(self, tokens, roles):
        grants = [(row["path"], row["ugid"], row["roleid"]) for row in self._acl]
        return definition.removal_of(self._ids, tokens, roles, grants)

    def _is_made_by_role(self, user):
        """Tell the role's user from the user of the same name in the manual, whose grant on / propagates."""
        wanted = ("/", user, definition.LEGACY_ROLE[self._usual], 0)
        return any((row["path"], row["ugid"], row["roleid"], int(row["propagate"])) == wanted for row in self._acl)

    def _plan_pool_removal(self, leaving):
        """Return the step that removes the pool of the clones, if it is ours, empty, and granted to nobody else."""
        pool, path = definition.CLONE_POOL, "pools/%s" % definition.CLONE_POOL
        pools = [(row["poolid"], row.get("comment")) for row in self._api.ask("get", "pools")]
        holders = {row["ugid"].partition("!")[0] for row in self._acl if row["path"] == "/pool/%s" % pool}
        if (pool, definition.POOL_COMMENT) not in pools or holders - set(leaving):
            return []
        if self._api.ask("get", path).get("members"):
            return []
        return [pve_access.Step(["remove the pool %s" % pool], "delete", path, {})]
