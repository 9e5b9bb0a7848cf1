"""The patch orders that are release upgrades."""

from datetime import datetime

from sqlalchemy import func, select

from nanny_ops.control.db.columns import unindexed
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agents, operations
from nanny_ops.control.orders.store.order_store import StoredOrder

IS_UPGRADE = operations.c.request[("release_upgrade", "to")].as_string().is_not(None)
#: Maximum number of orders in one answer.
MAX_ROWS = 500


def ended_upgrades(
    tx: Tx, team_id: str, since: datetime, until: datetime | None = None, *, scope: str = "", target: str = ""
) -> list[StoredOrder]:
    """Return a team's upgrades that have ended in a period, oldest first; optionally those of one guest."""
    chosen = unindexed((operations.c.team_id == team_id) & (operations.c.kind == "patch"))
    chosen &= operations.c.finished_at >= since
    if until is not None:
        chosen &= operations.c.finished_at < until
    if target:
        chosen &= (operations.c.target == target) & (func.coalesce(agents.c.cluster_pk, agents.c.id) == scope)
        chosen &= operations.c.guest_id.is_(None)
    query = select(operations).join_from(operations, agents).where(chosen & IS_UPGRADE)
    rows = tx.connection.execute(query.order_by(operations.c.finished_at).limit(MAX_ROWS))
    return [StoredOrder(**row._mapping) for row in rows]
