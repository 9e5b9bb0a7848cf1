"""The targets of careful rollouts, by which cron or a playbook stands in for a schedule."""

from datetime import datetime

from sqlalchemy import select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import operations
from nanny_ops.control.db.tables.rollout import rollout_targets, rollouts
from nanny_ops.control.rollouts.store.rollout_store import IS_BY_HAND


def patched_since(tx: Tx, team_id: str, since: datetime) -> set[tuple[str, str]]:
    """Return scope and key of the targets that such a rollout has patched, or tried to."""
    targets, request = rollout_targets.c, operations.c.request
    careful = select(operations.c.id).join(rollouts, rollouts.c.operation_id == operations.c.id)
    careful = careful.where(rollouts.c.team_id == team_id, rollouts.c.schedule_id == "")
    careful = careful.where(operations.c.created_at >= since, request["careful"].as_boolean(), ~IS_BY_HAND)
    careful = careful.where(request[("policy", "mode")].as_string() == "apply")
    query = select(targets.scope, targets.target).where(targets.operation_id.in_(careful))
    query = query.where(targets.state.in_(["succeeded", "failed"])).distinct()
    return {(row.scope, row.target) for row in tx.connection.execute(query)}
