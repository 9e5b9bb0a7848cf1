"""Packages that are held back."""

from collections.abc import Collection
from dataclasses import asdict, dataclass
from datetime import datetime
from functools import cached_property
from typing import cast

from sqlalchemy import BindParameter, ColumnElement, bindparam, func, insert, or_, select, text, update

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.patch import package_exceptions as rows
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.control.db.transaction import has_prefix
from nanny_ops.control.fleet.store.inventory_store import chunks
from nanny_ops.protocol.patch_order import Hold, HoldScope
from nanny_ops.protocol.text.clock import stamp_optional


def _active(now: datetime | BindParameter[datetime]) -> ColumnElement[bool]:
    return rows.c.removed_at.is_(None) & or_(rows.c.expires_at.is_(None), rows.c.expires_at > now)


#: Built once, since each order uses it.
_ACTIVE_OF_TEAM = (
    select(rows)
    .where(rows.c.team_id == bindparam("team"), _active(bindparam("now")))
    .order_by(rows.c.created_at, rows.c.id)
)


@dataclass(frozen=True)
class HeldPackage:
    """One package that is held back; ``object`` is a tag, an agent or a guest, depending on ``scope``."""

    id: str
    team_id: str
    scope: str
    object: str
    package: str
    reason: str
    created_by: str
    created_at: datetime
    expires_at: datetime | None = None
    removed_at: datetime | None = None
    #: Whether an admin of the team has added it.
    by_admin: bool = False

    @cached_property
    def exclusion(self) -> Hold:
        """Return the hold as a task has it; the targets of a plan share it."""
        expires_at = stamp_optional(self.expires_at) or ""
        return Hold(name=self.package, reason=self.reason, expires_at=expires_at, scope=cast("HoldScope", self.scope))


@dataclass(frozen=True)
class TaggedGuest:
    """The data of a guest that holds need: our id, and its tags as Proxmox VE writes them."""

    id: str
    tags: str


def lock(tx: Tx, team_id: str, *, shared: bool = False) -> None:
    """Serialize changes of a team's holds with the start of its orders; orders do not block each other."""
    if tx.connection.dialect.name == "postgresql":
        kind = "_shared" if shared else ""
        statement = text(f"SELECT pg_advisory_xact_lock{kind}(hashtextextended(:key, 0))")
        tx.connection.execute(statement, {"key": f"exceptions {team_id}"})


def tagged(tx: Tx, scopes: Collection[str], vmids: Collection[int]) -> dict[tuple[str, int | None], TaggedGuest]:
    """Return guests by scope and number: at least those with the numbers."""
    columns = (guests.c.id, guests.c.tags, guests.c.scope, guests.c.vmid)
    found: dict[tuple[str, int | None], TaggedGuest] = {}
    for chunk in chunks(sorted(vmids)):
        rows = tx.connection.execute(select(*columns).where(guests.c.scope.in_(scopes) & guests.c.vmid.in_(chunk)))
        found.update({(row.scope, row.vmid): TaggedGuest(row.id, row.tags) for row in rows})
    return found


def add(tx: Tx, row: HeldPackage) -> None:
    """Write a new hold."""
    tx.connection.execute(insert(rows).values(**asdict(row)))


def get(tx: Tx, key: str, teams: Collection[str]) -> HeldPackage | None:
    """Find a hold of these teams."""
    row = tx.connection.execute(select(rows).where((rows.c.id == key) & rows.c.team_id.in_(teams))).first()
    return None if row is None else HeldPackage(**row._mapping)


def page(
    tx: Tx, teams: Collection[str], limit: int, offset: int, active_at: datetime | None, id_prefix: str = ""
) -> tuple[list[HeldPackage], int]:
    """Return a page, newest first, and the total number; ``active_at`` selects those in effect at a time."""
    chosen: ColumnElement[bool] = rows.c.team_id.in_(teams)
    if active_at is not None:
        chosen &= _active(active_at)
    if id_prefix:
        chosen &= has_prefix(rows.c.id, "exception", id_prefix)
    newest = select(rows).where(chosen).order_by(rows.c.created_at.desc(), rows.c.id).limit(limit).offset(offset)
    found = [HeldPackage(**row._mapping) for row in tx.connection.execute(newest)]
    return found, tx.connection.execute(select(func.count()).select_from(rows).where(chosen)).scalar_one()


def active(tx: Tx, team_id: str, now: datetime) -> list[HeldPackage]:
    """Return all holds in effect in a team, oldest first."""
    return tx.found(("exceptions", team_id, now), lambda: _read_active(tx, team_id, now))


def _read_active(tx: Tx, team_id: str, now: datetime) -> list[HeldPackage]:
    found = tx.connection.execute(_ACTIVE_OF_TEAM, {"team": team_id, "now": now})
    return [HeldPackage(**row._mapping) for row in found]


def teams_with_admins_holds(tx: Tx, now: datetime) -> list[str]:
    """Return the teams in which a hold of an admin is in effect."""
    query = select(rows.c.team_id).where(rows.c.by_admin, _active(now)).distinct()
    return list(tx.connection.execute(query).scalars())


def adopt(tx: Tx, key: str) -> None:
    """Mark a hold as added by an admin."""
    tx.connection.execute(update(rows).where(rows.c.id == key).values(by_admin=True))


def remove(tx: Tx, key: str, now: datetime) -> None:
    """Mark a hold as ended."""
    tx.connection.execute(update(rows).where(rows.c.id == key).values(removed_at=now))


def inherit(tx: Tx, old: str, new: str) -> None:
    """Copy the holds for one agent's host to another's."""
    condition = (rows.c.scope == "host") & (rows.c.object == old)
    tx.connection.execute(update(rows).where(condition).values(object=new))
