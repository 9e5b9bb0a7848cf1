"""The pending packages of a team's targets, for plans."""

from sqlalchemy import func, select

from nanny_ops.control.store.database import Tx
from nanny_ops.control.store.tables import agents, packages
from nanny_ops.protocol.rollout import PlannedPackage


def pending(tx: Tx, team_id: str, scope: str) -> tuple[dict[str, list[PlannedPackage]], dict[str, int]]:
    """Return the pending packages of a scope by target, as in ``Upkeep``, and when a dry run last listed one."""
    members = select(agents.c.id).where(func.coalesce(agents.c.cluster_pk, agents.c.id) == scope)
    members = members.where(agents.c.team_id == team_id, agents.c.status != "revoked")
    names = ("agent_id", "target", "name", "installed", "candidate", "security", "seen_at")
    query = select(*(packages.c[name] for name in names)).where(
        packages.c.agent_id.in_(members), packages.c.installed != packages.c.candidate
    )
    found: dict[str, list[PlannedPackage]] = {}
    seen: dict[str, int] = {}
    shared: dict[tuple[str, str, str, bool], PlannedPackage] = {}  # most targets have the same updates
    for agent_id, target, name, old, new, security, at in tx.connection.execute(query).all():
        key = f"host:{agent_id}" if target == "host" else target
        if (change := (name, old, new, security)) not in shared:
            shared[change] = PlannedPackage(name=name, old_version=old, version=new, security=security)
        found.setdefault(key, []).append(shared[change])
        seen[key] = max(at, seen.get(key, 0))
    return found, seen
