"""Scripts; an id names one immutable version."""

from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from sqlalchemy import BindParameter, ColumnElement, Row, bindparam, func, insert, or_, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import scripts


def _visible(teams: Collection[str] | BindParameter[Any]) -> ColumnElement[bool]:
    return or_(scripts.c.team_id.is_(None), scripts.c.team_id.in_(teams))


#: Built once, since each order uses them.
_PREFERRED = (
    select(scripts)
    .where(scripts.c.shipped.is_(True), scripts.c.name == bindparam("name"))
    .order_by(scripts.c.id.not_in(bindparam("own", expanding=True)), scripts.c.created_at.desc(), scripts.c.id)
    .limit(1)
)
BY_ID = select(scripts).where(scripts.c.id == bindparam("id"), _visible(bindparam("teams", expanding=True)))


@dataclass(frozen=True)
class Script:
    """One version of a script; shipped scripts have no team and are available to all."""

    id: str
    team_id: str | None
    name: str
    description: str
    content: bytes
    sha256: str
    shipped: bool
    families: list[str]
    created_at: datetime
    created_by: str | None = None


def add(tx: Tx, script: Script) -> None:
    """Write a new version."""
    tx.connection.execute(insert(scripts).values(**vars(script)))
    tx.shared.pop("shipped", None)


def get(tx: Tx, script_id: str, teams: Collection[str]) -> Script | None:
    """Find a version that is shipped or belongs to one of these teams."""
    return _script(tx.connection.execute(BY_ID, {"id": script_id, "teams": list(teams)}).first())


def exists(tx: Tx, script_id: str) -> bool:
    """Check whether an id is used, in any team."""
    return tx.connection.execute(select(scripts.c.id).where(scripts.c.id == script_id)).first() is not None


def page(tx: Tx, teams: Collection[str], limit: int, offset: int, name: str = "") -> tuple[list[Script], int]:
    """Return a page of the visible versions, optionally of one name, newest first, and the total number."""
    visible = _visible(teams)
    if name:
        visible &= scripts.c.name == name
    newest = select(scripts).where(visible).order_by(scripts.c.created_at.desc(), scripts.c.id)
    rows = tx.connection.execute(newest.limit(limit).offset(offset))
    total = tx.connection.execute(select(func.count()).select_from(scripts).where(visible)).scalar_one()
    return [Script(**row._mapping) for row in rows], total


def shipped(tx: Tx) -> list[Script]:
    """Return the shipped versions, newest first."""
    newest = select(scripts).where(scripts.c.shipped.is_(True)).order_by(scripts.c.created_at.desc(), scripts.c.id)
    return [Script(**row._mapping) for row in tx.connection.execute(newest)]


def preferred(tx: Tx, name: str, own: Collection[str]) -> Script | None:
    """Find the shipped version of a name that is among ``own``, else its newest."""
    found: dict[str, Script | None] = tx.shared.setdefault("shipped", {})
    if name not in found:
        found[name] = _script(tx.connection.execute(_PREFERRED, {"name": name, "own": list(own)}).first())
    return found[name]


def newest_shipped(tx: Tx, name: str, checksums: Collection[str]) -> Script | None:
    """Find the newest shipped version of a name among those with these SHA-256."""
    chosen = scripts.c.shipped.is_(True) & (scripts.c.name == name) & scripts.c.sha256.in_(checksums)
    query = select(scripts).where(chosen).order_by(scripts.c.created_at.desc(), scripts.c.id).limit(1)
    return _script(tx.connection.execute(query).first())


def _script(row: Row[Any] | None) -> Script | None:
    return None if row is None else Script(**row._mapping)
