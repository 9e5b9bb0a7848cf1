"""Patches that changed their target without the snapshot or backup that they asked for, or that lost a service."""

from collections import defaultdict
from collections.abc import Collection

from sqlalchemy import ColumnElement, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import operations
from nanny_ops.control.orders.store.order_store import StoredOrder

#: The cause in the result of such a patch; NULL for any other order.
UNPROTECTED_COLUMN = operations.c.result["unprotected"].as_string()
#: The same for what a successful patch has lost.
LOST_SERVICE_COLUMN = operations.c.result["lost"].as_string()


def of_parents(
    tx: Tx, parent_ids: Collection[str], mark: ColumnElement[str] = UNPROTECTED_COLUMN
) -> dict[str, list[StoredOrder]]:
    """Return those of each rollout, oldest first."""
    query = select(operations).where(operations.c.parent_id.in_(parent_ids), mark.is_not(None))
    found = defaultdict[str, list[StoredOrder]](list)
    for row in tx.connection.execute(query.order_by(operations.c.created_at, operations.c.id)):
        order = StoredOrder(**row._mapping)
        found[order.parent_id or ""].append(order)
    return found
