"""The observation periods in the patch status of targets."""

from typing import Any

from sqlalchemy import select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.patch import upkeep
from nanny_ops.control.fleet.target_id import TargetId

#: The keys in the body of a patch status.
KEY, UNWATCHED = "observation", "unwatched"


def periods(tx: Tx) -> list[tuple[str, TargetId, dict[str, Any]]]:
    """Return each stored period with the team, scope and target that it belongs to."""
    has_one = upkeep.c.body[KEY]["patch_id"].as_string().is_not(None)
    query = select(upkeep.c.team_id, upkeep.c.scope, upkeep.c.target, upkeep.c.body[KEY]).where(has_one)
    return [(team_id, TargetId(scope, target), body) for team_id, scope, target, body in tx.connection.execute(query)]


def unwatched_parts(tx: Tx, team_id: str) -> dict[str, list[str]]:
    """Return the sentences on the unwatched parts of a team's targets, by the patch that has begun each period."""
    patch_id = upkeep.c.body[KEY]["patch_id"].as_string()
    query = select(patch_id, upkeep.c.body[UNWATCHED]).where(upkeep.c.team_id == team_id, patch_id.is_not(None))
    return {key: sentences or [] for key, sentences in tx.connection.execute(query)}
