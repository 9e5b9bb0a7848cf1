"""The users, roles and API tokens of the agent in Proxmox VE.

The nodes of a cluster share the users and roles, and each has its own two tokens, so that one can leave alone. The
names differ from those of the Ansible role and of the manual, whose users are never changed here.
"""

import json
import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from nanny_ops.cli.node.join.step import Step, must, read, write
from nanny_ops.errors import MachineError
from nanny_ops.machine.proxmox.permissions import ROLE
from nanny_ops.machine.proxmox.pvesh import Pvesh
from nanny_ops.machine.proxmox.sections import privilege_names

READER, WORKER = "nanny-ops-read@pve", "nanny-ops-job@pve"
COMMENT = "nanny-ops; 'nanny-agent leave' removes it"


@dataclass(frozen=True)
class Role:
    """A role with its privileges in Proxmox VE 9, the user who has it, and what for."""

    name: str
    privileges: tuple[str, ...]
    user: str
    purpose: str


ROLES = (
    Role(
        "NannyOpsDetails",
        ("Datastore.AllocateSpace", "VM.Backup", "VM.GuestAgent.Audit"),
        READER,
        "to list backups and read guest agents",
    ),
    Role(
        "NannyOpsJob",
        ("Datastore.AllocateSpace", "VM.Backup", "VM.GuestAgent.Unrestricted", "VM.PowerMgmt", "VM.Snapshot"),
        WORKER,
        "for the jobs that the policy allows",
    ),
)


@dataclass(frozen=True)
class Present:
    """What Proxmox VE has of ours: privileges by role, users with their tokens, and grants (path, user, role)."""

    roles: Mapping[str, set[str]]
    users: Mapping[str, Mapping[str, Any]]
    grants: set[tuple[str, str, str]]

    def tokens(self, user: str) -> set[str]:
        """Return the names of a user's tokens."""
        return set(self.users.get(user, {}).get("tokens") or ())


def read_present(api: Pvesh) -> Present:
    """Ask Proxmox VE. Raises ProxmoxError."""
    ours = [row["userid"] for row in api.get("access/users") if row["userid"] in {READER, WORKER}]
    return Present(
        roles={row["roleid"]: set(row.get("privs", "").split(",")) for row in api.get("access/roles")},
        users={user: api.get(f"access/users/{user}") for user in ours},
        grants={(row["path"], row["ugid"], row["roleid"]) for row in api.get("access/acl") if row.get("propagate", 1)},
    )


def token_name(node: str) -> str:
    """Return the name of a node's tokens, which must begin with a letter and have two characters."""
    return "node-" + re.sub(r"[^A-Za-z0-9._-]", "-", node)


def plan_users(present: Present, release: str, *, details: bool) -> Iterator[Step]:
    """Yield the steps that give both users their roles; without ``details`` the reader gets only PVEAuditor.

    Privileges are only added: while a cluster is upgraded, its nodes need those of both releases.
    """
    roles = [role for role in ROLES if details or role.user != READER]
    for role in roles:
        wanted = sorted({name for one in role.privileges for name in privilege_names(release, (one,))})
        missing = [name for name in wanted if name not in present.roles.get(role.name, ())]
        if role.name not in present.roles:
            text = f"Create the role {role.name} {role.purpose}: {', '.join(wanted)}"
            yield _pveum(text, "role", "add", role.name, "--privs", ",".join(wanted))
        elif missing:
            text = f"Add {', '.join(missing)} to the role {role.name}"
            yield _pveum(text, "role", "modify", role.name, "--append", "1", "--privs", ",".join(missing))
    for user in (READER, WORKER):
        found = present.users.get(user)
        if found is None:
            yield _pveum(f"Create the user {user}; it has no password", "user", "add", user, "--comment", COMMENT)
        elif not int(found.get("enable", 1)) or int(found.get("expire") or 0):
            text = f"Enable the user {user}, without an expiry"
            yield _pveum(text, "user", "modify", user, "--enable", "1", "--expire", "0")
        names = [ROLE, *(role.name for role in roles if role.user == user)]
        if any(("/", user, name) not in present.grants for name in names):
            text = f"Give {user} {' and '.join(names)} on /"
            yield _pveum(text, "acl", "modify", "/", "--users", user, "--roles", ",".join(names))


def plan_token(present: Present, user: str, node: str, file: Path, is_refused: Callable[[str], bool]) -> Iterator[Step]:
    """Yield the step that puts a working token of this node into a file, unless it has one."""
    name, held = token_name(node), read(file).strip()
    held_id, exists = held.partition("=")[0], name in present.tokens(user)
    if exists and held_id == f"{user}!{name}":
        is_separated = int(present.users[user]["tokens"][name].get("privsep", 1))
        if not is_separated and not is_refused(held):
            return
    text = f"{'Replace' if exists else 'Create'} the API token {user}!{name}, and save it in {file}"
    if "=" in held and "!" in held_id and held_id != f"{user}!{name}":
        text += f"; {held_id} is no longer used here, and stays in Proxmox VE"
    yield Step(text, partial(_make_token, user, name, file, replace=exists))


def plan_removal(present: Present, node: str) -> Iterator[Step]:
    """Yield the steps that remove a node's tokens, and with the last tokens the users and their roles."""
    name = token_name(node)
    shared = {user for user in present.users if present.tokens(user) - {name}}
    for user in present.users:
        # Deleting only the user would leave the secret of its token in priv/token.cfg.
        if name in present.tokens(user):
            yield _pveum(f"Delete the API token {user}!{name}", "user", "token", "delete", user, name)
        if user not in shared:
            yield _pveum(f"Delete the user {user}", "user", "delete", user)
    for role in ROLES:
        in_use = role.user in shared or any(held == role.name and who != role.user for _, who, held in present.grants)
        if role.name in present.roles and not in_use:
            yield _pveum(f"Delete the role {role.name}", "role", "delete", role.name)


def _pveum(text: str, *words: str) -> Step:
    return Step(text, partial(must, "pveum", *words))


def _make_token(user: str, name: str, file: Path, *, replace: bool) -> None:
    """Create a token; Proxmox VE shows its secret only now, so one whose secret is lost is replaced."""
    if replace:
        must("pveum", "user", "token", "delete", user, name)
    options = ("--privsep", "0", "--comment", COMMENT, "--output-format", "json")
    printed = must("pveum", "user", "token", "add", user, name, *options)
    try:
        secret = json.loads(printed)["value"]
    except (ValueError, KeyError, TypeError):
        raise MachineError("pveum has printed no secret for the token.") from None
    write(file, f"{user}!{name}={secret}\n", 0o600)
