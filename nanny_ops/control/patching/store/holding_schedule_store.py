"""The schedules as far as they hold suspects back; every patch has to know that, also one by hand."""

import msgspec
from sqlalchemy import select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.schedule import schedules
from nanny_ops.protocol.rollout import RolloutTerms


def of_team(tx: Tx, team_id: str) -> list[tuple[str, RolloutTerms]]:
    """Return the name and the terms of each schedule that goes on after a failure, and has not finished."""
    query = select(schedules.c.name, schedules.c.request)
    query = query.where(schedules.c.team_id == team_id, schedules.c.start_at.is_not(None))
    found = [(row.name, msgspec.convert(row.request, RolloutTerms)) for row in tx.connection.execute(query)]
    return [(name, terms) for name, terms in found if terms.continues]
