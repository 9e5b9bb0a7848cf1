"""Patches that changed their target without the snapshot or backup that they asked for, or that lost a service."""

from collections import Counter, defaultdict
from collections.abc import Collection
from typing import NamedTuple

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


class CaveatCounts(NamedTuple):
    """Of a rollout: the targets that were patched without protection, and the patches that lost a service."""

    unprotected: int
    lost: int


def count_caveats(tx: Tx, parent_ids: Collection[str]) -> dict[str, CaveatCounts]:
    """Count them for each of some rollouts."""
    is_bare, has_lost = UNPROTECTED_COLUMN.is_not(None), LOST_SERVICE_COLUMN.is_not(None)
    query = select(operations.c.parent_id, operations.c.agent_id, operations.c.target, is_bare, has_lost)
    bare, lost = defaultdict[str, set[tuple[str, str]]](set), Counter[str]()
    for key, agent_id, target, is_unprotected, is_lost in tx.connection.execute(
        query.where(operations.c.parent_id.in_(parent_ids), is_bare | has_lost)
    ):
        if is_unprotected:
            bare[key].add((agent_id, target))
        lost[key] += is_lost
    return {key: CaveatCounts(len(bare[key]), lost[key]) for key in parent_ids}
