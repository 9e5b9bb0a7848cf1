"""The pending packages of a team's targets and their earlier turns, for plans."""

from collections.abc import Collection
from datetime import datetime
from functools import cache, partial

from sqlalchemy import ColumnElement, case, func, or_, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agents, operations, packages
from nanny_ops.control.db.tables.rollout import rollout_targets, rollouts
from nanny_ops.control.fleet.store.patch_status_store import target_key
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.update_status.store.package_store import LEFT_BY_MANAGER
from nanny_ops.protocol.logic.waiting_updates import KEPT_BACK, waiting_for
from nanny_ops.protocol.rollout import PlannedPackage


def pending(
    tx: Tx, team_id: str, scope: str, prefixes: Collection[str] = (), *, replaces: bool = False
) -> dict[str, list[PlannedPackage]]:
    """Return the packages that a patch would install, for a scope by target, as in ``PatchStatus``.

    With ``prefixes``, only packages whose name begins with one of them; SQLite ignores their case. With
    ``replaces``, also those that the last check has kept back only because they remove a package.
    """
    names = ("agent_id", "target", "name", "installed", "candidate", "security", "left_because", "operation_id")
    query = select(*(packages.c[name] for name in names)).where(_is_pending(team_id, scope))
    query = query.where(packages.c.left_because.not_in(LEFT_BY_MANAGER - {KEPT_BACK} if replaces else LEFT_BY_MANAGER))
    if prefixes:
        query = query.where(or_(*(packages.c.name.startswith(prefix, autoescape=True) for prefix in prefixes)))
    found: dict[str, list[PlannedPackage]] = {}
    shared: dict[tuple[str, str, str, bool], PlannedPackage] = {}  # most targets have the same updates
    replacing = cache(partial(_replacing, tx))
    for agent_id, target, name, old, new, security, why, order_id in tx.connection.execute(query).all():
        if why == KEPT_BACK and name not in replacing(order_id):
            continue
        if (change := (name, old, new, security)) not in shared:
            shared[change] = PlannedPackage(name=name, old_version=old, version=new, security=security)
        found.setdefault(target_key(agent_id, target), []).append(shared[change])
    return found


def _replacing(tx: Tx, order_id: str) -> set[str]:
    left = patch_store.read_report(tx, order_id).left
    removing = {package.name for package in left if package.needs_only_removal}
    return removing | waiting_for(removing, left)


def last_listed(tx: Tx, team_id: str, scope: str) -> dict[str, datetime]:
    """Return when a dry run last listed a pending package of each target of a scope."""
    newest = func.max(packages.c.seen_at)
    query = select(packages.c.agent_id, packages.c.target, newest).where(_is_pending(team_id, scope))
    rows = tx.connection.execute(query.group_by(packages.c.agent_id, packages.c.target).order_by(newest))
    return {target_key(agent_id, target): at for agent_id, target, at in rows}


def missed(tx: Tx, team_id: str, since: datetime) -> dict[TargetId, datetime]:
    """Return the targets that had no turn in the last run that was to patch them, each with the run of its last turn.

    Only runs that began after ``since`` count, and none that is still at work.
    """
    targets, began = rollout_targets.c, operations.c.started_at
    last_turn = func.max(case((targets.state.in_(("succeeded", "failed")), began)))
    query = (
        select(targets.scope, targets.target, func.max(began), last_turn)
        .select_from(rollouts.join(operations).join(rollout_targets, targets.operation_id == operations.c.id))
        .where(rollouts.c.team_id == team_id, rollouts.c.state.not_in(("running", "baking")), began >= since)
        .where(operations.c.request["policy"]["mode"].as_string() == "apply")
        .group_by(targets.scope, targets.target)
    )
    return {
        TargetId(scope, target): turn or since
        for scope, target, run, turn in tx.connection.execute(query)
        if turn != run
    }


def _is_pending(team_id: str, scope: str) -> ColumnElement[bool]:
    members = select(agents.c.id).where(func.coalesce(agents.c.cluster_pk, agents.c.id) == scope)
    members = members.where(agents.c.team_id == team_id, agents.c.status != "revoked")
    return packages.c.agent_id.in_(members) & (packages.c.installed != packages.c.candidate)
