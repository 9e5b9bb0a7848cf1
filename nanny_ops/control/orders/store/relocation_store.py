"""Orders that have not started and whose guest has left the node of their agent."""

from sqlalchemy import bindparam, func, or_, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agents, operations
from nanny_ops.control.db.tables.proxmox import guests, reporters
from nanny_ops.control.orders.store.lease_store import NOT_STARTED
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.protocol.pve.inventory import UNNAMED

_SCOPE = func.coalesce(agents.c.cluster_pk, agents.c.id)
_MOVED = (guests.c.node != reporters.c.node) & (reporters.c.node != UNNAMED) & guests.c.unknown_since.is_(None)
#: An order that an agent has placed itself stays, or that agent could give orders to another node.
_FOLLOWS = (operations.c.created_by != operations.c.agent_id) & or_(guests.c.gone_at.is_not(None), _MOVED)
#: Built once, since each claim and each sweep uses them.
_MISPLACED = (
    select(operations, *(guests.c[name].label(f"guest_{name}") for name in ("node", "gone_at")))
    .join(agents, agents.c.id == operations.c.agent_id)
    .outerjoin(reporters, reporters.c.agent_id == agents.c.id)
    .outerjoin(guests, (guests.c.scope == _SCOPE) & (guests.c.vmid == operations.c.vmid))
    .where(operations.c.status.in_(NOT_STARTED), operations.c.guest_id.is_not(None) | _FOLLOWS)
    .order_by(operations.c.created_at, operations.c.id)
    .limit(bindparam("most"))
)
_ONE_MISPLACED = _MISPLACED.where(operations.c.id == bindparam("id"))


def list_misplaced(tx: Tx, limit: int, order_id: str = "") -> list[tuple[StoredOrder, str]]:
    """Return such orders, oldest first, with the guest's node; that is empty if the guest is gone or has lost its VMID.

    With ``order_id`` only this one. Orders locked by another process are skipped, and so are agents that do not
    report their node, and guests whose node is unknown.
    """
    found = _ONE_MISPLACED if order_id else _MISPLACED
    strays = []
    for row in tx.connection.execute(tx.held(found, pass_over=True, of=operations), {"id": order_id, "most": limit}):
        values = dict(row._mapping)
        node, gone = values.pop("guest_node"), values.pop("guest_gone_at")
        order = StoredOrder(**values)
        strays.append((order, node if gone is None and order.guest_id is None else ""))
    return strays


def agent_on(tx: Tx, scope: str, node: str) -> str | None:
    """Return the agent that has reported from a node most recently, and is not revoked."""
    condition = (reporters.c.scope == scope) & (reporters.c.node == node) & (agents.c.status != "revoked")
    joined = select(reporters.c.agent_id).join(agents, agents.c.id == reporters.c.agent_id).where(condition)
    return tx.connection.execute(joined.order_by(reporters.c.heard_at.desc()).limit(1)).scalar()
