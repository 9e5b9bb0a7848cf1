"""Which guest an order was for, as conditions for other queries.

An order names a VMID, and is for the guest that has this VMID now. When that guest leaves the VMID, its orders get its
id as ``guest_id``.
"""

from sqlalchemy import ColumnElement, and_, func, select

from nanny_ops.control.db.tables.core import agents, operations
from nanny_ops.control.db.tables.proxmox import guests

_AGENT = agents.alias("agent_of_order")
_GUEST = guests.alias("guest_of_order")
_SCOPE_OF_AGENT = func.coalesce(_AGENT.c.cluster_pk, _AGENT.c.id)
#: The id of an order's guest; NULL for other targets.
GUEST_ID = func.coalesce(
    operations.c.guest_id,
    select(_GUEST.c.id)
    .join(_AGENT, _GUEST.c.scope == _SCOPE_OF_AGENT)
    .where(_AGENT.c.id == operations.c.agent_id, _GUEST.c.vmid == operations.c.vmid)
    .correlate(operations)
    .scalar_subquery(),
)


def of_joined_guest(*only: ColumnElement[bool]) -> ColumnElement[bool]:
    """Return the condition that joins the table of guests to their orders, or ``only`` to some of them.

    SQLite uses a partial index for a branch of OR only if that branch has the index's condition.
    """
    # Before 0.6.0, a guest of the other kind took the row of its predecessor, with a new time of creation.
    in_place = (operations.c.vmid == guests.c.vmid) & (operations.c.created_at >= guests.c.created_at)
    return and_(operations.c.guest_id == guests.c.id, *only) | and_(in_place, *only, guests.c.id == GUEST_ID)


def of_guest(guest_id: str) -> ColumnElement[bool]:
    """Return the condition for the orders of one guest."""
    own = select(operations.c.id).select_from(guests.join(operations, of_joined_guest())).where(guests.c.id == guest_id)
    return operations.c.id.in_(own.correlate(None))


def of_vmid(vmid: int) -> ColumnElement[bool]:
    """Return the condition for the orders of the guests that have a VMID now, in any cluster."""
    holders = select(guests.c.id).where(guests.c.vmid == vmid, guests.c.former_scope.is_(None))
    return operations.c.guest_id.in_(holders) | ((operations.c.vmid == vmid) & operations.c.guest_id.is_(None))
