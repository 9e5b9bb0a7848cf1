"""The open orders that background work on a target gives way to."""

from typing import NamedTuple

from sqlalchemy import select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import operations
from nanny_ops.protocol.operation import EXCLUSIVE, OPEN


class OpenOrder(NamedTuple):
    """An order that holds a target, or is going to."""

    team_id: str
    agent_id: str
    target: str
    created_by: str
    mode: str | None


def open_orders(tx: Tx) -> list[OpenOrder]:
    """Return those of all teams."""
    query = select(
        *operations.c["team_id", "agent_id", "target", "created_by"], operations.c.request["mode"].as_string()
    )
    query = query.where(operations.c.status.in_(OPEN), operations.c.kind.in_(EXCLUSIVE))
    return [OpenOrder._make(row) for row in tx.connection.execute(query)]
