"""The pins that were last seen on the targets of a team."""

from typing import Any

from sqlalchemy import or_, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.patch import upkeep
from nanny_ops.control.fleet.target_id import TargetId

#: The key in the body of a patch status.
PINS_KEY = "pins"


def teams(tx: Tx) -> list[str]:
    """Return the teams that have a target with pins."""
    has_versions = or_(*(upkeep.c.body[PINS_KEY, name, 0].as_string().is_not(None) for name in ("seen", "lost")))
    query = (
        select(upkeep.c.team_id).where(has_versions | (upkeep.c.body[PINS_KEY, "holds"].as_string() != "{}")).distinct()
    )
    return list(tx.connection.execute(query).scalars())


def seen(tx: Tx, team_id: str) -> dict[TargetId, set[str]]:
    """Return them by scope and target, for those that have any."""
    stored = upkeep.c.body[PINS_KEY]
    query = select(upkeep.c.scope, upkeep.c.target, stored)
    rows = tx.connection.execute(query.where(upkeep.c.team_id == team_id, stored.as_string().is_not(None)))
    return {TargetId(scope, target): set(pins["seen"]) for scope, target, pins in rows if pins["seen"]}


def with_systems(tx: Tx, team_id: str) -> dict[TargetId, tuple[dict[str, Any], str]]:
    """Return the stored pins of each checked target, and the ID of its distribution."""
    columns = (upkeep.c.scope, upkeep.c.target, upkeep.c.body[PINS_KEY], upkeep.c.body["system", "id"].as_string())
    rows = tx.connection.execute(select(*columns).where(upkeep.c.team_id == team_id))
    return {TargetId(scope, target): (pins or {}, system or "") for scope, target, pins, system in rows}
