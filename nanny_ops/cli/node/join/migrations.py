"""Remove the users, roles and privileges in Proxmox VE that earlier releases made for the agent."""

from collections.abc import Collection, Iterator, Mapping

from nanny_ops.cli.node.join.access import Present, plan_deletions, plan_role_removal, pveum
from nanny_ops.cli.node.join.step import Step
from nanny_ops.protocol.pve.pve_access import (
    FORMER_ROLE,
    LEGACY_USER,
    ONLY_AUDITS,
    OWN_ROLES,
    READER,
    surplus_of,
    token_name,
)


def in_need_of_surplus(present: Present, nodes: Collection[str]) -> list[str]:
    """Return those nodes whose agents may use what the reader has beyond auditing: an earlier release joined them."""
    if not _surplus_grants(present):
        return []
    tokens = present.users.get(READER, {}).get("tokens") or {}
    unmarked = {name for name, token in tokens.items() if token.get("comment") != ONLY_AUDITS}
    return [node for node in nodes if token_name(node) in unmarked]


def plan_revocation(present: Present, node: str, others: Collection[str]) -> Iterator[Step]:
    """Yield the steps that take from the reader what only jobs need, for a node whose agent does without it.

    All nodes share the reader. While the agent of another may need it, only this node's token is marked.
    """
    if in_need_of_surplus(present, others):
        if in_need_of_surplus(present, [node]):
            name = token_name(node)
            text = f"Note in the comment of {READER}!{name} that this agent only audits"
            yield pveum(text, "user", "token", "modify", READER, name, "--comment", ONLY_AUDITS)
        return
    for path, role in _surplus_grants(present):
        surplus = ", ".join(surplus_of(present.roles.get(role, ()))) or "it"
        text = f"Take the role {role} on {path} from {READER}; the agents do without {surplus}"
        yield pveum(text, "acl", "delete", path, "--users", READER, "--roles", role)
    yield from plan_role_removal(present, FORMER_ROLE)


def _surplus_grants(present: Present) -> list[tuple[str, str]]:
    """Return path and role of each grant that lets the reader do more than audit."""
    return [
        (path, role)
        for path, user, role in sorted(present.grants)
        if user == READER and (role == FORMER_ROLE or surplus_of(present.roles.get(role, ())))
    ]


def plan_retirement(present: Present, node: str, held: Mapping[str, str]) -> Iterator[Step]:
    """Yield the steps that remove what Ansible made before 0.9, for a node that no longer uses it.

    ``held`` has, for each user whose token the node will use, the ID of the token that it holds now.
    """
    legacy = [LEGACY_USER[user] for user in held]
    roles = [role for role, user in OWN_ROLES.items() if user in legacy]
    users = [user for user in legacy if user in present.users]
    return plan_deletions(present, present.tokens_of(node, list(held.values())), users, roles)
