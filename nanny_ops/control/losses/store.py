"""The SQL of saved copies."""

from collections.abc import Collection
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from sqlalchemy import delete, insert, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.account import identities
from nanny_ops.control.db.tables.core import tokens
from nanny_ops.control.db.tables.saved_copy import saved_copies as rows
from nanny_ops.protocol.loss import KEPT_DAYS

LIFETIME = timedelta(days=KEPT_DAYS)


@dataclass(frozen=True)
class Row:
    """A stored copy; ``sealed`` is its encrypted content."""

    id: str
    team_id: str
    kind: str
    name: str
    created_at: datetime
    sealed: bytes = field(default=b"", repr=False)


def put(tx: Tx, row: Row) -> None:
    """Store a copy, in place of an equal one."""
    tx.lock(f"saved copy {row.id}")
    tx.connection.execute(delete(rows).filter_by(id=row.id))
    tx.connection.execute(insert(rows), vars(row))


def get(tx: Tx, key: str, teams: Collection[str], now: datetime) -> Row | None:
    """Return a copy that has not expired."""
    query = select(rows).where(rows.c.id == key, rows.c.team_id.in_(teams), rows.c.created_at > now - LIFETIME)
    row = tx.connection.execute(query).first()
    return None if row is None else Row(**row._mapping)


def of_teams(tx: Tx, teams: Collection[str], now: datetime) -> list[Row]:
    """Return the copies without their content, newest first."""
    query = select(*rows.c["id", "team_id", "kind", "name", "created_at"]).order_by(rows.c.created_at.desc(), rows.c.id)
    query = query.where(rows.c.team_id.in_(teams), rows.c.created_at > now - LIFETIME)
    return [Row(**row._mapping) for row in tx.connection.execute(query)]


def delete_old(tx: Tx, now: datetime) -> int:
    """Delete the expired copies; return their number."""
    return tx.connection.execute(delete(rows).where(rows.c.created_at <= now - LIFETIME)).rowcount


def identities_of(tx: Tx, user_id: str) -> dict[str, str]:
    """Return the subject of a user at each provider of single sign-on."""
    return {row.issuer: row.subject for row in tx.connection.execute(select(identities).filter_by(user_id=user_id))}


def token_names(tx: Tx, user_id: str, now: datetime) -> list[str]:
    """Return the names of the API tokens that act for a user."""
    query = select(tokens.c.name).filter_by(kind="operator", created_by=user_id, revoked_at=None)
    return sorted(tx.connection.execute(query.where(tokens.c.expires_at > now)).scalars())
