"""Opaque tokens; of each only the hash of its secret is stored."""

from collections.abc import Collection
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from sqlalchemy import ColumnElement, Row, and_, bindparam, false, func, insert, or_, select, update

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import tokens
from nanny_ops.control.db.transaction import has_prefix


@dataclass(frozen=True)
class Token:
    """One token; ``kind`` is enrollment, agent or operator."""

    id: str
    kind: str
    hash: str
    team_id: str
    name: str
    created_by: str
    created_at: datetime
    expires_at: datetime
    agent_id: str | None = None
    scopes: list[str] = field(default_factory=list)
    ranges: list[str] = field(default_factory=list)
    tags: list[str] = field(default_factory=list)
    max_uses: int | None = None
    uses: int = 0
    last_used_at: datetime | None = None
    revoked_at: datetime | None = None


@dataclass(frozen=True)
class Visible:
    """Filter for a person: tokens of machines in ``machines``, their own, and those of all users in ``people``."""

    kinds: Collection[str]
    machines: Collection[str]
    owner: str
    owned: Collection[str]
    people: Collection[str]

    def where(self) -> ColumnElement[bool]:
        """Return the condition."""
        person = tokens.c.kind == "operator"
        own = and_(tokens.c.created_by == self.owner, tokens.c.team_id.in_(self.owned)) if self.owner else false()
        condition = or_(
            and_(~person, tokens.c.team_id.in_(self.machines)),
            and_(person, or_(own, tokens.c.team_id.in_(self.people))),
        )
        return and_(tokens.c.kind.in_(self.kinds), condition)


def names(tx: Tx, ids: Collection[str], teams: Collection[str]) -> dict[str, str]:
    """Return the names of some tokens of these teams."""
    query = select(*tokens.c["id", "name"]).where(tokens.c.id.in_(ids), tokens.c.team_id.in_(teams))
    return {row.id: row.name for row in tx.connection.execute(query)}


def created_at(tx: Tx, token_id: str) -> datetime | None:
    """Return when a token of any team was made; None if it has been deleted."""
    return tx.connection.execute(select(tokens.c.created_at).where(tokens.c.id == token_id)).scalar()


def add(tx: Tx, token: Token) -> None:
    """Write a new token."""
    tx.connection.execute(insert(tokens).values(**vars(token)))


def by_hash(tx: Tx, hashed: str) -> Token | None:
    """Find the token with this hash, of any team; only for requests with its secret."""
    return _token(tx.connection.execute(select(tokens).where(tokens.c.hash == hashed)).first())


def get(tx: Tx, token_id: str, visible: Visible) -> Token | None:
    """Find a visible token."""
    return _token(tx.connection.execute(select(tokens).where((tokens.c.id == token_id) & visible.where())).first())


def page(
    tx: Tx, visible: Visible, limit: int, offset: int, name: str = "", id_prefix: str = ""
) -> tuple[list[Token], int]:
    """Return a page of visible tokens, optionally by name, newest first, and the total number."""
    condition = visible.where()
    if name:
        condition &= tokens.c.name == name
    if id_prefix:
        condition &= has_prefix(tokens.c.id, "token", id_prefix)
    newest = select(tokens).where(condition).order_by(tokens.c.created_at.desc(), tokens.c.id)
    rows = tx.connection.execute(newest.limit(limit).offset(offset))
    total = tx.connection.execute(select(func.count()).select_from(tokens).where(condition)).scalar_one()
    return [Token(**row._mapping) for row in rows], total


def change(tx: Tx, token_id: str, **values: Any) -> None:
    """Change fields of a token."""
    tx.connection.execute(update(tokens).where(tokens.c.id == token_id).values(**values))


def revoke_owned(tx: Tx, user_id: str, now: datetime) -> None:
    """Revoke the tokens of a person's automation; those of machines belong to their team and stay valid."""
    condition = (tokens.c.kind == "operator") & (tokens.c.created_by == user_id) & tokens.c.revoked_at.is_(None)
    tx.connection.execute(update(tokens).where(condition).values(revoked_at=now))


def of_machines(tx: Tx, team_id: str, now: datetime) -> list[Token]:
    """Return a team's agent and enrollment tokens that are neither revoked nor expired, by name."""
    live = tokens.c.revoked_at.is_(None) & (tokens.c.expires_at > now)
    query = select(tokens).where(live & (tokens.c.team_id == team_id) & (tokens.c.kind != "operator"))
    return [Token(**row._mapping) for row in tx.connection.execute(query.order_by(tokens.c.name, tokens.c.id))]


def revoke_named(tx: Tx, team_id: str, name: str, now: datetime) -> None:
    """Revoke a team's tokens for automation with a name."""
    condition = (tokens.c.team_id == team_id) & (tokens.c.name == name) & (tokens.c.kind == "operator")
    tx.connection.execute(update(tokens).where(condition & tokens.c.revoked_at.is_(None)).values(revoked_at=now))


def spend(tx: Tx, token_id: str, now: datetime) -> bool:
    """Count one use; return False if no use was left."""
    left = (tokens.c.id == token_id) & (tokens.c.uses < tokens.c.max_uses)
    used = update(tokens).where(left).values(uses=tokens.c.uses + 1, last_used_at=now)
    return tx.connection.execute(used).rowcount == 1


#: Record a use of the token ``token`` at ``now``, unless one was recorded after ``since``.
TOUCH = (
    update(tokens)
    .where(tokens.c.id == bindparam("token"))
    .where(or_(tokens.c.last_used_at.is_(None), tokens.c.last_used_at <= bindparam("since")))
    .values(last_used_at=bindparam("now"))
)


def _token(row: Row[Any] | None) -> Token | None:
    return None if row is None else Token(**row._mapping)
