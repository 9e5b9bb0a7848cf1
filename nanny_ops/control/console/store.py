"""Which of the console's further pages have something to show, by one query over indexes."""

from collections.abc import Collection

from sqlalchemy import exists, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables import core as core_tables
from nanny_ops.control.db.tables import proxmox as proxmox_tables

#: What stands in a result for more than one node, and for more than one user.
SEVERAL_NODES, SEVERAL_USERS = "several nodes", "several users"


def in_use(tx: Tx, team_ids: Collection[str], kinds: Collection[str]) -> frozenset[str]:
    """Return the kinds of which these teams have an order, and whether there are several nodes or users."""
    orders, nodes, teams = core_tables.operations.c, proxmox_tables.nodes.c, list(team_ids)
    present = select(nodes.id).where(nodes.team_id.in_(teams), nodes.gone_at.is_(None))
    signs = {
        **{kind: exists().where(orders.team_id.in_(teams), orders.kind == kind) for kind in kinds},
        SEVERAL_NODES: present.offset(1).limit(1).exists(),
        SEVERAL_USERS: select(core_tables.users.c.id).offset(1).limit(1).exists(),
    }
    found = tx.connection.execute(select(*signs.values())).one()
    return frozenset(name for name, is_there in zip(signs, found, strict=True) if is_there)
