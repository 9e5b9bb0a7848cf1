"""Windows and their calendars."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

import msgspec
from sqlalchemy import bindparam, delete, insert, select, update

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.schedule import window_calendars
from nanny_ops.control.db.tables.schedule import windows as rows
from nanny_ops.control.db.transaction import total_of
from nanny_ops.protocol.text.clock import EPOCH
from nanny_ops.protocol.window import WindowRequest

#: The position of the calendar that is the start rule; blackout calendars follow.
START = 0
_BY_ID = select(rows).where(rows.c.id == bindparam("key"))
_STALE = select(window_calendars).where(window_calendars.c.refresh_at <= bindparam("now")).limit(1)


@dataclass(frozen=True)
class Window:
    """A window; ``request`` has no content or URL of a calendar."""

    id: str
    team_id: str
    name: str
    request: dict[str, Any]
    revision: int
    created_by: str
    created_at: datetime
    updated_at: datetime

    @property
    def definition(self) -> WindowRequest:
        """Return ``request`` as a record."""
        return msgspec.convert(self.request, WindowRequest)


@dataclass(frozen=True, kw_only=True)
class Calendar:
    """A calendar with its ``events`` as start, end and summary, which are complete up to ``known_until``.

    Once it is stored, ``url`` is only the origin and ``sealed`` the whole URL, encrypted. ``note`` is the reader's
    warning; None if it is unknown, so that the file must be expanded again.
    """

    window_id: str = ""
    position: int
    digest: str = ""
    url: str = field(default="", repr=False)
    sealed: str = field(default="", repr=False)
    summary: str = ""
    note: str | None = ""
    read_at: datetime = EPOCH
    known_until: datetime = EPOCH
    refresh_at: datetime = EPOCH
    error: str = ""
    events: Sequence[tuple[int, int, str]] = ()
    content: str = field(default="", repr=False)


def add(tx: Tx, window: Window) -> None:
    """Store a new window."""
    tx.connection.execute(insert(rows), vars(window))


def change(tx: Tx, key: str, **values: Any) -> None:
    """Change columns of a window."""
    tx.connection.execute(update(rows).where(rows.c.id == key).values(**values))


def remove(tx: Tx, key: str) -> None:
    """Delete a window with its calendars."""
    put_calendars(tx, key, ())
    tx.connection.execute(delete(rows).where(rows.c.id == key))


def get(tx: Tx, key: str) -> Window | None:
    """Find a window of any team by its ID."""
    row = tx.connection.execute(_BY_ID, {"key": key}).first()
    return None if row is None else Window(**row._mapping)


def find(tx: Tx, key: str, teams: Collection[str]) -> list[Window]:
    """Return the windows of these teams that have this ID or name."""
    by_id = get(tx, key)
    if by_id is not None and by_id.team_id in teams:
        return [by_id]
    return page(tx, teams, 2, 0, key)[0] if key else []


def page(tx: Tx, teams: Collection[str], limit: int, offset: int, name: str = "") -> tuple[list[Window], int]:
    """Return a page by name, and the total."""
    chosen = rows.c.team_id.in_(teams) & (rows.c.name == name if name else True)
    query = select(rows).where(chosen).order_by(rows.c.name, rows.c.id).limit(limit).offset(offset)
    found = [Window(**row._mapping) for row in tx.connection.execute(query)]
    return found, total_of(tx, rows, chosen, len(found), limit, offset)


def with_guests(tx: Tx, team_id: str) -> list[Window]:
    """Return the windows of a team that name guests or tags."""
    first_guest, first_tag = (rows.c.request[(name, 0)].as_string() for name in ("guest_ids", "tags"))
    query = select(rows).where(rows.c.team_id == team_id, first_guest.is_not(None) | first_tag.is_not(None))
    return [Window(**row._mapping) for row in tx.connection.execute(query.order_by(rows.c.name))]


def calendars(tx: Tx, window: Window, *, content: bool = False) -> list[Calendar]:
    """Return the calendars of a window, by default without their files."""
    definition = window.definition
    if definition.calendar is None and not definition.blackouts.calendars:
        return []
    columns = [column for column in window_calendars.c if content or column.name != "content"]
    query = select(*columns).where(window_calendars.c.window_id == window.id).order_by(window_calendars.c.position)
    return [Calendar(**row._mapping) for row in tx.connection.execute(query)]


def put_calendars(tx: Tx, key: str, new: Sequence[Calendar]) -> None:
    """Replace the calendars of a window."""
    tx.connection.execute(delete(window_calendars).where(window_calendars.c.window_id == key))
    tx.execute(insert(window_calendars), *({**vars(calendar), "window_id": key} for calendar in new))


def stale_calendar(tx: Tx, now: datetime) -> Calendar | None:
    """Find a calendar that is due to be read again."""
    row = tx.connection.execute(_STALE, {"now": now}).first()
    return None if row is None else Calendar(**row._mapping)


def swap_calendar(tx: Tx, old: Calendar, new: Calendar) -> bool:
    """Replace a calendar, unless a user or another control plane has done so; return whether it was replaced."""
    same = [window_calendars.c[name] == getattr(old, name) for name in ("window_id", "position", "refresh_at")]
    return bool(tx.connection.execute(update(window_calendars).where(*same).values(**vars(new))).rowcount)
