"""The second factors of accounts."""

from dataclasses import dataclass
from datetime import datetime
from typing import Any

from sqlalchemy import delete, insert, select, update

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.account import second_factors


@dataclass(frozen=True)
class SecondFactor:
    """The key of an authenticator app, sealed, and the hashes of the recovery codes that are left."""

    user_id: str
    sealed_key: bytes
    recovery_hashes: list[str]
    #: The time step of the last accepted code; only later ones are accepted.
    last_step: int
    created_at: datetime
    #: Wrong codes in a row, and until when no code of the app is checked because of them.
    failures: int = 0
    locked_until: datetime | None = None


def add(tx: Tx, factor: SecondFactor) -> None:
    """Write an account's second factor."""
    tx.connection.execute(insert(second_factors).values(**vars(factor)))


def get(tx: Tx, user_id: str) -> SecondFactor | None:
    """Find an account's second factor; in a write, other control planes wait for it until the commit."""
    row = tx.connection.execute(tx.held(select(second_factors).where(second_factors.c.user_id == user_id))).first()
    return None if row is None else SecondFactor(**row._mapping)


def change(tx: Tx, user_id: str, **values: Any) -> None:
    """Change fields of an account's second factor, if it has one."""
    tx.connection.execute(update(second_factors).where(second_factors.c.user_id == user_id).values(**values))


def remove(tx: Tx, user_id: str) -> bool:
    """Delete an account's second factor; return whether it had one."""
    return tx.connection.execute(delete(second_factors).where(second_factors.c.user_id == user_id)).rowcount == 1
