"""Settings that an admin has changed at run time; they apply to the whole installation."""

from sqlalchemy import delete, select

from nanny_ops.control.db.columns import upsert
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.account import runtime_settings


def read(tx: Tx) -> dict[str, str]:
    """Return the stored values by name."""
    return {row.name: row.value for row in tx.connection.execute(select(runtime_settings))}


def put(tx: Tx, name: str, value: str) -> None:
    """Store a value."""
    statement = upsert(runtime_settings, tx.connection.dialect.name)
    statement = statement.on_conflict_do_update(index_elements=["name"], set_={"value": value})
    tx.connection.execute(statement.values(name=name, value=value))


def remove(tx: Tx, name: str) -> None:
    """Delete a value, so that the default applies."""
    tx.connection.execute(delete(runtime_settings).where(runtime_settings.c.name == name))
