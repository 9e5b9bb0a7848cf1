"""Running and waiting orders of one cluster, or of one standalone host."""

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime

from sqlalchemy import bindparam, func

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agents, operations
from nanny_ops.control.orders.store.lease_store import CLUSTER_OF, HOLDS, WAITS, WITH_AGENT
from nanny_ops.control.orders.store.order_store import StoredOrder

#: Maximum waiting orders that are considered; later ones wait for these in any case.
MAX_QUEUED = 500
#: Built once, since each claim uses them.
_OF_KIND = WITH_AGENT.where(
    func.coalesce(agents.c.cluster_pk, agents.c.id) == bindparam("scope"), operations.c.kind == bindparam("kind")
)
_RUNNING = _OF_KIND.where(HOLDS)
_QUEUED = _OF_KIND.where(WAITS).order_by(operations.c.created_at, operations.c.id).limit(MAX_QUEUED)


def scope_of(tx: Tx, agent_id: str) -> str:
    """Return the cluster that an agent belongs to, else the agent itself."""
    return tx.connection.execute(CLUSTER_OF, {"agent": agent_id}).scalar() or agent_id


def running(tx: Tx, scope: str, kind: str, now: datetime) -> list[StoredOrder]:
    """Return the orders of a kind for which a target is held."""
    return [
        StoredOrder(**row._mapping)
        for row in tx.connection.execute(_RUNNING, {"scope": scope, "kind": kind, "now": now})
    ]


@contextmanager
def queue(tx: Tx, scope: str, kind: str, now: datetime, queued_since: datetime) -> Iterator[Iterator[StoredOrder]]:
    """Yield the orders of a kind that have asked to start since an instant and must wait, the oldest first.

    Each is decoded when it is taken: hundreds may wait, and each of them asks again and again.
    """
    with tx.connection.execute(_QUEUED, {"scope": scope, "kind": kind, "now": now, "since": queued_since}) as rows:
        yield (StoredOrder(**row._mapping) for row in rows)
