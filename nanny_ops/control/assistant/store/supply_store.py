"""The options of each team's supply catalog."""

from collections.abc import Collection
from itertools import starmap
from typing import Any, NamedTuple

from sqlalchemy import delete, insert, select, update

from nanny_ops.control.db.tables.supply import supply_options
from nanny_ops.control.db.transaction import Tx

#: The largest value of the id's column.
MAX_ID = 2**31 - 1


class Option(NamedTuple):
    """A row, with the columns in the table's order."""

    id: int
    team_id: str
    name: str
    type: str
    specifications: dict[str, Any]
    pricing: dict[str, Any]


def lock_names(tx: Tx, team_id: str) -> dict[str, int]:
    """Return a team's ids by name, and keep other control planes from changing them until the commit."""
    tx.lock(f"supply {team_id}")
    query = select(supply_options.c.name, supply_options.c.id).where(supply_options.c.team_id == team_id)
    return {row.name: row.id for row in tx.connection.execute(query)}


def add(tx: Tx, **values: Any) -> Option:
    """Insert an option."""
    return Option(*tx.connection.execute(insert(supply_options).values(values).returning(supply_options)).one())


def change(tx: Tx, option_id: int, **values: Any) -> None:
    """Update an option."""
    tx.connection.execute(update(supply_options).where(supply_options.c.id == option_id).values(values))


def drop(tx: Tx, option_id: int) -> None:
    """Delete an option."""
    tx.connection.execute(delete(supply_options).where(supply_options.c.id == option_id))


def get(tx: Tx, option_id: int, teams: Collection[str]) -> Option | None:
    """Find an option of these teams."""
    if not 0 < option_id <= MAX_ID:
        return None
    query = select(supply_options).where(supply_options.c.id == option_id, supply_options.c.team_id.in_(teams))
    return next(starmap(Option, tx.connection.execute(query).all()), None)


def of_teams(tx: Tx, teams: Collection[str]) -> list[Option]:
    """Return the options of these teams, oldest first."""
    query = select(supply_options).where(supply_options.c.team_id.in_(teams)).order_by(supply_options.c.id)
    return list(starmap(Option, tx.connection.execute(query).all()))
