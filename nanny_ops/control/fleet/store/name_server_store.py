"""The name servers that a team's guests and nodes are set to use."""

from collections import Counter

from sqlalchemy import Text, bindparam, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.proxmox import guests, nodes

_TEAM = bindparam("team", type_=Text)
#: Built once, as each step of a rollout may run them.
_OF_GUESTS = select(guests.c.body["nameserver"].as_string().label("nameserver")).where(
    guests.c.team_id == _TEAM, guests.c.gone_at.is_(None)
)
_OF_NODES = select(nodes.c.body["name_servers"]).where(nodes.c.team_id == _TEAM, nodes.c.gone_at.is_(None))


def of_guests(tx: Tx, team_id: str) -> Counter[str]:
    """Return each value of the option ``nameserver`` with the number of guests that have it."""
    return Counter(setting for setting in tx.connection.execute(_OF_GUESTS, {"team": team_id}).scalars() if setting)


def of_nodes(tx: Tx, team_id: str) -> list[list[str]]:
    """Return the name servers of each node that has reported them; containers without the option use these too."""
    return [servers for servers in tx.connection.execute(_OF_NODES, {"team": team_id}).scalars() if servers]
