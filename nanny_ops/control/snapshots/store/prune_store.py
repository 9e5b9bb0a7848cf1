"""Open orders that remove snapshots of a guest, or roll it back to one; and the switch for automatic removals."""

from sqlalchemy import select

from nanny_ops.control.db import setting_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agents, operations
from nanny_ops.control.orders.store.lease_store import same_target
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.protocol.operation import OPEN


def is_pruning_switched_off(tx: Tx) -> bool:
    """Return whether the automatic removal of snapshots is off."""
    return setting_store.in_force(tx).get("snapshot_prune") == "off"


def open_on(tx: Tx, scope: str, target: str) -> list[StoredOrder]:
    """Return the orders about a guest's snapshots that have not ended."""
    chosen = operations.c.kind.in_(("prune", "rollback")) & operations.c.status.in_(OPEN) & same_target(scope, target)
    found = select(operations).join(agents, agents.c.id == operations.c.agent_id).where(chosen)
    return [StoredOrder(**row._mapping) for row in tx.connection.execute(found)]
