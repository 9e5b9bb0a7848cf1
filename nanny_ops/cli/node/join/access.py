"""The users, roles and API tokens of the agent in Proxmox VE.

The nodes of a cluster share the users and roles, and each has its own two tokens, so that one can leave alone. The
Ansible role makes the same access. Users that the owner has made by hand are never changed here.
"""

import json
import time
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

from nanny_ops.cli.node.join.step import Step, must, read, write
from nanny_ops.cli.node.join.token_policy import DAY, TokenPolicy, read_token_policy
from nanny_ops.errors import MachineError
from nanny_ops.machine.proxmox.pvesh import Pvesh
from nanny_ops.protocol.pve.pve_access import (
    AUDITOR,
    CLONE_POOL,
    CLONE_ROLE,
    COMMENT,
    FOR_JOBS,
    GRANTS,
    JOB_ROLE,
    LEGACY_ROLE,
    LEGACY_USER,
    OWN_ROLES,
    POOL_COMMENT,
    READER,
    REHEARSAL_GRANTS,
    ROLE_PRIVILEGES,
    SOURCE_ROLE,
    TOKEN_PREFIX,
    WORKER,
    choose_token_name,
    privilege_names,
    removal_of,
    token_name,
)

PURPOSES = {SOURCE_ROLE: "making clones", CLONE_ROLE: "isolating and destroying clones"}
#: A token is replaced if it expires within these seconds; the control plane warns later than that.
RENEWAL = 30 * DAY


@dataclass(frozen=True)
class Present:
    """What Proxmox VE has of ours: privileges by role, users with their tokens, and grants (path, user, role).

    ``narrow`` are the grants that do not propagate, and ``nodes`` the names of the cluster's nodes.
    """

    roles: Mapping[str, set[str]]
    users: Mapping[str, Mapping[str, Any]]
    grants: set[tuple[str, str, str]]
    narrow: frozenset[tuple[str, str, str]] = frozenset()
    token_policy: TokenPolicy = field(default_factory=TokenPolicy)
    nodes: tuple[str, ...] = ()

    def tokens(self, user: str) -> set[str]:
        """Return the names of a user's tokens."""
        return set(self.users.get(user, {}).get("tokens") or ())

    def name_for(self, node: str, held_id: str) -> str:
        """Return the name for the token of a node that holds the token ``held_id`` now."""
        user, _, name = held_id.partition("!")
        return choose_token_name(token_name(node), name if name in self.tokens(user) else "", self.nodes)

    def tokens_of(self, node: str, held: Collection[str] = ()) -> set[str]:
        """Return the IDs of the tokens that a join or Ansible has made for a node, which holds the tokens ``held``."""
        names = {token_name(node), *(self.name_for(node, one) for one in held)}
        named_by_hand = {one for one in held if f"!{TOKEN_PREFIX}" not in one and self.has_legacy_role(one)}
        return named_by_hand | {f"{user}!{name}" for user in self.users for name in names & self.tokens(user)}

    def shared_users(self, node: str, held: Collection[str] = ()) -> set[str]:
        """Return the users that have a token beside those of a node."""
        own = self.tokens_of(node, held)
        return {user for user in self.users if any(f"{user}!{name}" not in own for name in self.tokens(user))}

    def has_legacy_role(self, holder: str) -> bool:
        """Return whether the Ansible role has given a user or token a role of its own."""
        return holder in _holders_of_legacy_roles(self.narrow)

    def is_customized(self, user: str, held_id: str, release: str) -> bool:
        """Return whether Ansible has made a token with other names or permissions than the usual ones of ``user``."""
        if not self.has_legacy_role(held_id):
            return False
        role = LEGACY_ROLE[user]
        grants = {(path, name) for path, who, name in self.grants if who == held_id}
        usual = set(privilege_names(release, FOR_JOBS)) if user == WORKER else set()
        return not (
            held_id.startswith(f"{LEGACY_USER[user]}!{TOKEN_PREFIX}")
            and {("/vms", role), ("/storage", role)} <= grants
            and all(name == role for _, name in grants)
            and {name for name in self.roles.get(role, ()) if not name.endswith(".Audit")} == usual
        )

    def separated_tokens(self, user: str) -> list[str]:
        """Return the IDs of the nodes' tokens that hold only what is granted both to them and to their user."""
        tokens = self.users.get(user, {}).get("tokens") or {}
        ours = (name for name in sorted(tokens) if name.startswith(TOKEN_PREFIX))
        return [f"{user}!{name}" for name in ours if int(tokens[name].get("privsep", 1))]

    def our_grants(self, holder: str) -> set[tuple[str, str]]:
        """Return path and role of those grants of a user or token that a join makes."""
        roles = {AUDITOR, JOB_ROLE, SOURCE_ROLE, CLONE_ROLE}
        return {(path, role) for path, who, role in self.grants - self.narrow if who == holder and role in roles}


def read_present(api: Pvesh) -> Present:
    """Ask Proxmox VE. Raises ProxmoxError."""
    acl = {(row["path"], row["ugid"], row["roleid"]): row.get("propagate", 1) for row in api.get("access/acl")}
    narrow = frozenset(grant for grant, propagates in acl.items() if not propagates)
    known = {READER, WORKER, *_holders_of_legacy_roles(narrow)}
    ours = sorted(row["userid"] for row in api.get("access/users") if row["userid"] in known)
    return Present(
        roles={row["roleid"]: set(row.get("privs", "").split(",")) for row in api.get("access/roles")},
        users={user: api.get(f"access/users/{user}") for user in ours},
        grants=set(acl),
        narrow=narrow,
        token_policy=read_token_policy(api),
        nodes=tuple(row["node"] for row in api.get("nodes")),
    )


def _holders_of_legacy_roles(narrow: Collection[tuple[str, str, str]]) -> set[str]:
    """Return the users and tokens that Ansible has made; those of the manual have the same role, but it propagates."""
    return {who for path, who, role in narrow if path == "/" and role in LEGACY_ROLE.values()}


def held_token_id(file: Path) -> str:
    """Return the ID of the token in a file, never its secret; empty if there is none."""
    token_id, separator, _ = read(file).strip().partition("=")
    return token_id if separator and "!" in token_id else ""


def plan_users(present: Present, release: str, users: Collection[str] = (READER, WORKER)) -> Iterator[Step]:
    """Yield the steps that give the users their roles.

    The role of jobs only gains privileges: while a cluster is upgraded, its nodes need those of both releases.
    """
    if WORKER in users:
        yield from _plan_role(present, JOB_ROLE, privilege_names(release, FOR_JOBS), "the jobs that the policy allows")
    for user in users:
        found = present.users.get(user)
        if found is None:
            yield pveum(f"Create the user {user}; it has no password", "user", "add", user, "--comment", COMMENT)
        elif not int(found.get("enable", 1)) or int(found.get("expire") or 0):
            text = f"Enable the user {user}, without an expiry"
            yield pveum(text, "user", "modify", user, "--enable", "1", "--expire", "0")
        for path, role in GRANTS[user]:
            if (path, role) not in present.our_grants(user):
                yield pveum(f"Give {user} {role} on {path}", "acl", "modify", *_grant(path, user, role))


def plan_rehearsals(present: Present, api: Pvesh) -> Iterator[Step]:
    """Yield the steps that let jobs clone any guest, and change and destroy only the guests of one pool."""
    if CLONE_POOL not in {row["poolid"] for row in api.get("pools")}:
        text = f"Create the pool {CLONE_POOL} for the clones of rehearsals"
        yield pveum(text, "pool", "add", CLONE_POOL, "--comment", POOL_COMMENT)
    for path, role in REHEARSAL_GRANTS:
        yield from _plan_role(present, role, ROLE_PRIVILEGES[role], PURPOSES[role])
        for holder in (WORKER, *present.separated_tokens(WORKER)):
            if (path, role) not in present.our_grants(holder):
                yield pveum(f"Give {holder} {role} on {path}", "acl", "modify", *_grant(path, holder, role))


def plan_end_of_rehearsals(present: Present, api: Pvesh) -> Iterator[Step]:
    """Yield the steps that undo :func:`plan_rehearsals`; a role or a pool that somebody else uses stays."""
    ours = {grant for grant in present.grants if _user_of(grant[1]) == WORKER and grant[2] in {SOURCE_ROLE, CLONE_ROLE}}
    for path, holder, role in sorted(ours):
        text = f"Take the role {role} on {path} from {holder}"
        yield pveum(text, "acl", "delete", *_grant(path, holder, role))
    for role in (SOURCE_ROLE, CLONE_ROLE):
        yield from plan_role_removal(present, role)
    is_ours = any((row["poolid"], row.get("comment")) == (CLONE_POOL, POOL_COMMENT) for row in api.get("pools"))
    if is_ours and not any(path == f"/pool/{CLONE_POOL}" for path, _, _ in present.grants - ours):
        yield pveum(f"Delete the pool {CLONE_POOL}", "pool", "delete", CLONE_POOL)


def in_clone_pool(api: Pvesh) -> list[str]:
    """Return what the pool of the clones holds, such as ``lxc/900101``. Raises ProxmoxError."""
    if CLONE_POOL not in {row["poolid"] for row in api.get("pools")}:
        return []
    return sorted(str(member["id"]) for member in api.get(f"pools/{CLONE_POOL}").get("members", ()))


def _plan_role(present: Present, role: str, privileges: tuple[str, ...], purpose: str) -> Iterator[Step]:
    wanted = sorted(privileges)
    if role not in present.roles:
        text = f"Create the role {role} for {purpose}: {', '.join(wanted)}"
        yield pveum(text, "role", "add", role, "--privs", ",".join(wanted))
    elif missing := [name for name in wanted if name not in present.roles[role]]:
        text = f"Add {', '.join(missing)} to the role {role}"
        yield pveum(text, "role", "modify", role, "--append", "1", "--privs", ",".join(missing))


def plan_token(
    present: Present, user: str, node: str, file: Path, is_refused: Callable[[str], bool], comment: str = COMMENT
) -> Iterator[Step]:
    """Yield the step that puts a working token of this node into a file, unless it has one."""
    held, held_id = read(file).strip(), held_token_id(file)
    name = present.name_for(node, held_id)
    exists = name in present.tokens(user)
    if exists and held_id == f"{user}!{name}" and _is_fit(present, user, name) and not is_refused(held):
        return
    text = f"{'Replace' if exists else 'Create'} the API token {user}!{name}, and save it in {file}"
    if lifetime := present.token_policy.lifetime:
        day = time.strftime("%Y-%m-%d", time.gmtime(time.time() + lifetime))
        text += f"; the token policy lets it expire on {day}, so join again before that day"
    if held_id and held_id != f"{user}!{name}" and not present.has_legacy_role(held_id):
        text += f"; {held_id} is no longer used here, and stays in Proxmox VE"
    yield Step(text, partial(_make_token, user, name, file, comment, present.token_policy, replace=exists))


def _is_fit(present: Present, user: str, name: str) -> bool:
    """Return whether a token has the usual privileges of its user, and does not expire soon."""
    token, token_id = present.users[user]["tokens"][name], f"{user}!{name}"
    if 0 < int(token.get("expire") or 0) < time.time() + RENEWAL:
        return False
    return token_id not in present.separated_tokens(user) or set(GRANTS[user]) <= present.our_grants(token_id)


def plan_removal(present: Present, node: str, held: Collection[str] = ()) -> Iterator[Step]:
    """Yield the steps that remove a node's tokens, and with the last tokens the users and their roles."""
    return plan_deletions(present, present.tokens_of(node, held), present.users, OWN_ROLES)


def plan_deletions(
    present: Present, token_ids: Collection[str], users: Collection[str], roles: Collection[str]
) -> Iterator[Step]:
    """Yield the steps that delete these tokens, and those of the users and roles that are unused afterwards."""
    tokens, existing = {user: present.tokens(user) for user in users}, [role for role in roles if role in present.roles]
    removal = removal_of(token_ids, tokens, existing, present.grants)
    # Deleting only the user would leave the secret of its token in priv/token.cfg.
    for token_id, grants in removal.tokens.items():
        yield Step(f"Delete the API token {token_id}", partial(_delete_token, token_id, grants))
    for user in removal.users:
        yield pveum(f"Delete the user {user}", "user", "delete", user)
    for role in removal.roles:
        yield pveum(f"Delete the role {role}", "role", "delete", role)


def _delete_token(token_id: str, grants: Collection[tuple[str, str]]) -> None:
    for path, role in grants:
        must("pveum", "acl", "delete", *_grant(path, token_id, role))
    must("pveum", "user", "token", "delete", *token_id.split("!"))


def plan_role_removal(present: Present, role: str) -> Iterator[Step]:
    """Yield the step that deletes one of our roles, unless the owner has given it to somebody else."""
    if role in present.roles and not any(
        held == role and _user_of(who) != OWN_ROLES[role] for _, who, held in present.grants
    ):
        yield pveum(f"Delete the role {role}", "role", "delete", role)


def _user_of(holder: str) -> str:
    return holder.partition("!")[0]


def _grant(path: str, holder: str, role: str) -> tuple[str, ...]:
    return (path, "--tokens" if "!" in holder else "--users", holder, "--roles", role)


def pveum(text: str, *words: str) -> Step:
    """Return a step that runs pveum."""
    return Step(text, partial(must, "pveum", *words))


def _make_token(user: str, name: str, file: Path, comment: str, policy: TokenPolicy, *, replace: bool) -> None:
    """Create a token; Proxmox VE shows its secret only now, so one whose secret is lost is replaced."""
    if replace:
        must("pveum", "user", "token", "delete", user, name)
    options = ["--privsep", str(int(policy.is_separated)), "--comment", comment, "--output-format", "json"]
    if policy.lifetime:
        options += ["--expire", str(int(time.time()) + policy.lifetime)]
    printed = must("pveum", "user", "token", "add", user, name, *options)
    try:
        secret = json.loads(printed)["value"]
    except (ValueError, KeyError, TypeError):
        raise MachineError("pveum has printed no secret for the token.") from None
    if policy.is_separated:  # read anew, since earlier steps have given the user its roles
        for path, role in sorted(read_present(Pvesh()).our_grants(user)):
            must("pveum", "acl", "modify", *_grant(path, f"{user}!{name}", role))
    write(file, f"{user}!{name}={secret}\n", 0o600)
