"""Accounts, and their revoked access tokens."""

from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from sqlalchemy import ColumnElement, Row, and_, bindparam, delete, exists, func, insert, select, true, update

from nanny_ops.control.db.columns import upsert
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import memberships, revoked_tokens, users

#: Built once, as each new stream and session runs it.
REVOKED = select(revoked_tokens.c.jti).where(revoked_tokens.c.jti.in_(bindparam("ids", expanding=True)))
BY_USER_ID = select(users).where(users.c.id == bindparam("user"))


@dataclass(frozen=True)
class User:
    """One person."""

    id: str
    email: str
    name: str
    password_hash: str
    is_admin: bool
    disabled: bool
    created_at: datetime
    updated_at: datetime
    #: Access tokens issued before this time are refused.
    sessions_since: datetime | None = None


def add(tx: Tx, user: User) -> None:
    """Write a new person."""
    tx.connection.execute(insert(users).values(**vars(user)))


def by_email(tx: Tx, email: str) -> User | None:
    """Find a person by e-mail, which is kept in lower case."""
    return _user(tx.connection.execute(select(users).where(users.c.email == email.lower())).first())


def get(tx: Tx, user_id: str) -> User | None:
    """Find a person by id."""
    return _user(tx.connection.execute(BY_USER_ID, {"user": user_id}).first())


def emails(tx: Tx, ids: Collection[str]) -> dict[str, str]:
    """Return the e-mail addresses of those people who still have an account, by id."""
    return {
        row.id: row.email for row in tx.connection.execute(select(*users.c["id", "email"]).where(users.c.id.in_(ids)))
    }


def page(tx: Tx, teams: Collection[str] | None, limit: int, offset: int, email: str = "") -> tuple[list[User], int]:
    """Return a page of accounts in some teams by e-mail address, optionally only one, and the total number."""
    condition = _within(teams)
    if email:
        condition &= users.c.email == email.lower()
    rows = tx.connection.execute(select(users).where(condition).order_by(users.c.email).limit(limit).offset(offset))
    total = tx.connection.execute(select(func.count()).select_from(users).where(condition)).scalar_one()
    return [User(**row._mapping) for row in rows], total


def get_locked(tx: Tx, user_id: str, teams: Collection[str] | None) -> User | None:
    """Find and lock an account that is only in these teams; None as teams means any."""
    return _user(tx.connection.execute(tx.held(select(users).where((users.c.id == user_id) & _within(teams)))).first())


def open_admins(tx: Tx) -> list[str]:
    """Return and lock the enabled admins of the installation, so that two of them cannot remove each other."""
    admins = select(users.c.id).where(users.c.is_admin.is_(True) & users.c.disabled.is_(False)).order_by(users.c.id)
    return list(tx.connection.execute(tx.held(admins)).scalars())


def change(tx: Tx, user_id: str, **values: Any) -> None:
    """Change fields of a person."""
    tx.connection.execute(update(users).where(users.c.id == user_id).values(**values))


def remove(tx: Tx, user_id: str) -> None:
    """Delete an account that is in no team."""
    tx.connection.execute(delete(users).where(users.c.id == user_id))


def revoke_token(tx: Tx, jti: str, expires_at: datetime) -> bool:
    """Store that an access token or a ticket is revoked; return False if it already was."""
    statement = upsert(revoked_tokens, tx.connection.dialect.name)
    added = statement.values(jti=jti, expires_at=expires_at).on_conflict_do_nothing().returning(revoked_tokens.c.jti)
    return tx.connection.execute(added).first() is not None


def is_revoked(tx: Tx, jti: str) -> bool:
    """Check whether an access token is revoked."""
    return bool(revoked_among(tx, [jti]))


def revoked_among(tx: Tx, ids: list[str]) -> set[str]:
    """Return which of these access tokens are revoked."""
    return set(tx.connection.execute(REVOKED, {"ids": ids}).scalars())


def delete_expired_tokens(tx: Tx, now: datetime) -> int:
    """Delete revoked tokens that have expired; return their number."""
    return tx.connection.execute(delete(revoked_tokens).where(revoked_tokens.c.expires_at < now)).rowcount


def _within(teams: Collection[str] | None) -> ColumnElement[bool]:
    """Return the condition that an account is only in these teams, and not admin of the installation."""
    if teams is None:
        return true()
    in_teams = exists().where((memberships.c.user_id == users.c.id) & memberships.c.team_id.in_(teams))
    in_other_teams = exists().where((memberships.c.user_id == users.c.id) & memberships.c.team_id.not_in(teams))
    return and_(in_teams, ~in_other_teams, users.c.is_admin.is_(False))


def _user(row: Row[Any] | None) -> User | None:
    return None if row is None else User(**row._mapping)
