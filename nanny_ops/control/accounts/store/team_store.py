"""Teams and their members."""

from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from sqlalchemy import ColumnElement, delete, func, insert, select, update

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import agents, memberships, teams, users

#: The team that exists from the start.
DEFAULT = "team-default"


@dataclass(frozen=True)
class Team:
    """One team; ``agents`` and ``members`` are numbers."""

    id: str
    name: str
    created_at: datetime
    agents: int = 0
    members: int = 0


@dataclass(frozen=True)
class Member:
    """A person with their role in one team."""

    user_id: str
    email: str
    name: str
    role: str
    disabled: bool


@dataclass(frozen=True)
class Key:
    """A team's SSH key: the public half as a line of ``authorized_keys``, the private one encrypted."""

    public: str
    sealed: bytes


def ensure_default(tx: Tx, now: datetime) -> None:
    """Create the team ``default`` if missing."""
    if tx.connection.execute(select(teams.c.id).where(teams.c.id == DEFAULT)).first() is None:
        add(tx, DEFAULT, "default", now)


def add(tx: Tx, team_id: str, name: str, now: datetime) -> None:
    """Write a new team."""
    tx.connection.execute(insert(teams).values(id=team_id, name=name, created_at=now))


def change(tx: Tx, team_id: str, **values: Any) -> None:
    """Change fields of a team."""
    tx.connection.execute(update(teams).where(teams.c.id == team_id).values(**values))


def key(tx: Tx, team_id: str) -> Key | None:
    """Return a team's SSH key, if any, and lock the team, so that two processes create only one."""
    condition = select(teams.c.ssh_public_key, teams.c.ssh_private_key).where(teams.c.id == team_id)
    row = tx.connection.execute(tx.held(condition)).first()
    return None if row is None or row.ssh_public_key is None else Key(row.ssh_public_key, row.ssh_private_key)


def join(tx: Tx, user_id: str, team_id: str, role: str) -> None:
    """Give a user a role in a team."""
    tx.connection.execute(insert(memberships).values(user_id=user_id, team_id=team_id, role=role))


def leave(tx: Tx, user_id: str, team_id: str) -> None:
    """Remove a user from a team, if they are in it."""
    condition = (memberships.c.user_id == user_id) & (memberships.c.team_id == team_id)
    tx.connection.execute(delete(memberships).where(condition))


def leave_all(tx: Tx, user_id: str) -> None:
    """Remove a user from every team."""
    tx.connection.execute(delete(memberships).where(memberships.c.user_id == user_id))


def roles_of(tx: Tx, user_id: str) -> dict[str, str]:
    """Return the user's role by team."""
    rows = tx.connection.execute(select(memberships).where(memberships.c.user_id == user_id))
    return {row.team_id: row.role for row in rows}


def every(tx: Tx) -> list[str]:
    """Return the ids of all teams."""
    return list(names(tx))


def names(tx: Tx) -> dict[str, str]:
    """Return the names of all teams by id."""
    rows = tx.connection.execute(select(teams.c.id, teams.c.name).order_by(teams.c.name))
    return {row.id: row.name for row in rows}


def page(tx: Tx, ids: Collection[str], limit: int, offset: int, name: str = "") -> tuple[list[Team], int]:
    """Return a page of these teams by name, optionally only the one with ``name``, and the total number."""
    condition: ColumnElement[bool] = teams.c.id.in_(ids)
    if name:
        condition &= teams.c.name == name
    enrolled = select(func.count()).where((agents.c.team_id == teams.c.id) & (agents.c.status != "revoked"))
    people = select(func.count()).where(memberships.c.team_id == teams.c.id)
    counts = (enrolled.scalar_subquery().label("agents"), people.scalar_subquery().label("members"))
    found = select(teams.c.id, teams.c.name, teams.c.created_at, *counts).where(condition).order_by(teams.c.name)
    rows = tx.connection.execute(found.limit(limit).offset(offset))
    total = tx.connection.execute(select(func.count()).select_from(teams).where(condition)).scalar_one()
    return [Team(**row._mapping) for row in rows], total


def viewer_ids(tx: Tx, team_id: str) -> list[str]:
    """Return the ids of all accounts that may see a team: its members, and admins of the installation."""
    inside = select(memberships.c.user_id).where(memberships.c.team_id == team_id)
    chosen = users.c.is_admin.is_(True) | users.c.id.in_(inside)
    return list(tx.connection.execute(select(users.c.id).where(chosen)).scalars())


def members(tx: Tx, team_id: str, limit: int, offset: int) -> tuple[list[Member], int]:
    """Return a page of a team's members by e-mail address, and the total number."""
    condition = memberships.c.team_id == team_id
    columns = (users.c.id.label("user_id"), users.c.email, users.c.name, memberships.c.role, users.c.disabled)
    found = select(*columns).join(users, users.c.id == memberships.c.user_id).where(condition).order_by(users.c.email)
    rows = tx.connection.execute(found.limit(limit).offset(offset))
    total = tx.connection.execute(select(func.count()).select_from(memberships).where(condition)).scalar_one()
    return [Member(**row._mapping) for row in rows], total
