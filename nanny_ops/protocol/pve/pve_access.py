"""The users, roles, tokens and tag of nanny-ops in Proxmox VE, for ``nanny-agent join`` and for Ansible.

The installer imports this module and the collection carries a copy, so it uses only the standard library.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from typing import NamedTuple

READER, WORKER = "nanny-ops-read@pve", "nanny-ops-job@pve"
#: The built-in role that both users have; it allows no change.
AUDITOR = "PVEAuditor"
#: The role of jobs, and its privileges by their names in Proxmox VE 9.
JOB_ROLE = "NannyOpsJob"
FOR_JOBS = ("Datastore.AllocateSpace", "VM.Backup", "VM.GuestAgent.Unrestricted", "VM.PowerMgmt", "VM.Snapshot")
#: For rehearsals: the role with which jobs copy any guest, and the one that they have only on the pool of the clones.
SOURCE_ROLE, CLONE_ROLE, CLONE_POOL = "NannyOpsCloneSource", "NannyOpsClone", "nanny-rehearsal"
FOR_SOURCES = ("SDN.Use", "VM.Clone")
FOR_CLONES = ("Pool.Audit", "VM.Allocate", "VM.Audit", "VM.Config.Network", "VM.Config.Options", "VM.PowerMgmt")
#: The role with which earlier releases let the daemon list backups and ask guest agents.
FORMER_ROLE = "NannyOpsDetails"
#: Before Proxmox VE 9, the one privilege for all functions of guest agents.
MONITOR = "VM.Monitor"
#: It only shows Proxmox VE's own list of updates, which each check replaces, and it allows changing a node's network.
NOT_NEEDED = "Sys.Modify"
#: The tag of the guest in which the control plane runs.
CONTROL_PLANE_TAG = "nanny-ops"

#: The path and role of each grant of the two users, and the grants that rehearsals add. All of them propagate.
GRANTS = {READER: (("/", AUDITOR),), WORKER: (("/", AUDITOR), ("/", JOB_ROLE))}
REHEARSAL_GRANTS = (("/", SOURCE_ROLE), (f"/pool/{CLONE_POOL}", CLONE_ROLE))
ROLE_PRIVILEGES = {JOB_ROLE: FOR_JOBS, SOURCE_ROLE: FOR_SOURCES, CLONE_ROLE: FOR_CLONES}
COMMENT = "nanny-ops; 'nanny-agent leave' removes it"
#: The comment of a reader's token whose agent leaves backups and guest agents to its helper. It tells the joins of
#: other nodes so, which can ask neither that agent nor, before they are registered, the control plane.
ONLY_AUDITS = f"{COMMENT}; its agent only audits"
POOL_COMMENT = "nanny-ops; only for the clones of rehearsals"
TOKEN_PREFIX = "node-"  # noqa: S105  the start of a name

#: The users and roles that the Ansible role made before 0.9. It still uses them for permissions that differ from
#: GRANTS, since other nodes share READER and WORKER.
LEGACY_READER, LEGACY_WORKER = "nanny-look@pve", "nanny-job@pve"
LEGACY_USER = {READER: LEGACY_READER, WORKER: LEGACY_WORKER}
LEGACY_ROLE = {READER: "NannyLook", WORKER: "NannyJob"}
ROLE_SUFFIXES = ("", "Updates", "Clones", "Audit")
#: The roles of nanny-ops, and the user for which each was made.
OWN_ROLES = {
    FORMER_ROLE: READER,
    **dict.fromkeys(ROLE_PRIVILEGES, WORKER),
    **{role + suffix: LEGACY_USER[user] for user, role in LEGACY_ROLE.items() for suffix in ROLE_SUFFIXES},
}


class Removal(NamedTuple):
    """The token IDs, users and roles to delete, in that order."""

    #: Each token with the path and role of its grants, which must be revoked first. Proxmox VE keeps the grants of a
    #: deleted token in user.cfg, and every pct and qm command warns about them until that file is written again.
    tokens: dict[str, list[tuple[str, str]]]
    users: list[str]
    roles: list[str]


def token_name(node: str) -> str:
    """Return the name of a node's tokens, which must begin with a letter and have two characters."""
    return TOKEN_PREFIX + re.sub(r"[^A-Za-z0-9._-]", "-", node)


def choose_token_name(usual: str, held: str, nodes: Iterable[str]) -> str:
    """Return the name for a node that holds a token with the name ``held``; ``nodes`` are those of the cluster.

    Ansible names tokens after the inventory and a join after the node, so each keeps the name that the other chose.
    A name that was chosen by hand is not taken over, nor is the name of another node, whose disk was copied.
    """
    is_generated = usual.startswith(TOKEN_PREFIX) and held.startswith(TOKEN_PREFIX)
    return held if is_generated and not {usual, held} <= {token_name(node) for node in nodes} else usual


def removal_of(
    token_ids: Collection[str],
    tokens: Mapping[str, Collection[str]],
    roles: Iterable[str],
    grants: Collection[tuple[str, str, str]],
) -> Removal:
    """Return what goes with some tokens: the users that have no other token, and the roles that nobody else holds.

    ``tokens`` has the token names of each user that may be deleted, ``roles`` the roles that may be deleted, and
    ``grants`` the path, holder and role of every grant in the cluster.
    """
    ids = {user: [f"{user}!{name}" for name in sorted(names)] for user, names in tokens.items()}
    users = [user for user in ids if all(one in token_ids for one in ids[user])]
    in_use = {role for _path, holder, role in grants if holder.partition("!")[0] not in users}
    in_use |= {role for role, user in OWN_ROLES.items() if user in ids and user not in users}
    leaving = [one for user in ids for one in ids[user] if one in token_ids]
    revoked = {one: sorted((path, role) for path, holder, role in grants if holder == one) for one in leaving}
    return Removal(revoked, users, [role for role in roles if role not in in_use])


def privilege_names(release: str, privileges: tuple[str, ...]) -> tuple[str, ...]:
    """Return the privileges by their names in a release."""
    if release.partition(".")[0] not in {"6", "7", "8"}:
        return privileges
    return tuple(dict.fromkeys(MONITOR if name.startswith("VM.GuestAgent.") else name for name in privileges))


def surplus_of(privileges: Iterable[str]) -> list[str]:
    """Return those privileges that only jobs need, and that a daemon with a helper should not hold."""
    return sorted({*FOR_JOBS, MONITOR}.intersection(privileges))


def describe_surplus(privileges: Collection[str] | None) -> str:
    """Return the warning about an agent's surplus privileges; empty if it has none."""
    if not privileges:
        return ""
    return (
        f"The agent's own API token has {', '.join(privileges)}, which only jobs need. Whoever takes over the daemon "
        "could use the token whatever the policy says. Run the line of 'nanny-ops join' on each node, which leaves the "
        f"daemon only {AUDITOR}."
    )
