"""Reboots that are open on a target, and those that still wait for a proof."""

from datetime import datetime

from sqlalchemy import bindparam, func, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agents, operations
from nanny_ops.control.orders.store.lease_store import same_target
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.protocol.operation import OPEN, Status

#: Maximum reboots per call; bounds the writer's time.
MAX_ROWS = 200


def open_on(tx: Tx, scope: str, target: str) -> StoredOrder | None:
    """Return the reboot of a target that has not ended, if any."""
    chosen = (operations.c.kind == "reboot") & operations.c.status.in_(OPEN) & same_target(scope, target)
    query = select(operations).join(agents, agents.c.id == operations.c.agent_id).where(chosen).limit(1)
    row = tx.connection.execute(query).first()
    return None if row is None else StoredOrder(**row._mapping)


def rebooting_node(tx: Tx, cluster_pk: str, now: datetime) -> str | None:
    """Return the name of a cluster's node whose reboot has begun and may still be going on."""
    chosen = (operations.c.kind == "reboot") & (operations.c.target == "host") & (operations.c.held_until > now)
    query = select(agents.c.hostname).join(operations, agents.c.id == operations.c.agent_id)
    return tx.connection.execute(query.where(chosen, agents.c.cluster_pk == cluster_pk).limit(1)).scalar()


def of_silent_hosts(tx: Tx, now: datetime) -> list[StoredOrder]:
    """Return the running reboots of hosts whose agents no longer renew the lease."""
    running = select(operations).filter_by(status=Status.RUNNING, kind="reboot", target="host")
    query = running.where(operations.c.lease_until <= now)
    return [StoredOrder(**row._mapping) for row in tx.connection.execute(tx.held(query, pass_over=True))]


#: Acknowledged reboots without a proof; an agent that made a claim reports the end by itself, with a better proof.
_UNCONFIRMED = (
    select(operations)
    .where((operations.c.kind == "reboot") & operations.c.status.in_([Status.RUNNING, Status.EXPIRED]))
    .where(operations.c.claim.is_(None) & operations.c.started_at.is_not(None))
    .where(operations.c.expires_at > bindparam("since"))
    .order_by(operations.c.expires_at.desc())
    .limit(MAX_ROWS)
)
#: Built once, as each report of a guest runs it.
_OF_SCOPE = _UNCONFIRMED.join(agents, agents.c.id == operations.c.agent_id).where(
    func.coalesce(agents.c.cluster_pk, agents.c.id) == bindparam("scope")
)


def list_unconfirmed_reboots(tx: Tx, since: datetime, scope: str = "") -> list[StoredOrder]:
    """Return acknowledged reboots without a proof whose deadline is later than an instant.

    ``scope`` narrows them down to those of a cluster, or of an agent outside one.
    """
    if scope:  # not locked: a report already locks its agent's row
        rows = tx.connection.execute(_OF_SCOPE, {"since": since, "scope": scope})
    else:
        rows = tx.connection.execute(tx.held(_UNCONFIRMED, pass_over=True), {"since": since})
    return [StoredOrder(**row._mapping) for row in rows]
