"""The holds, the windows and the schedules' selections, as far as they are about single guests."""

import secrets
import uuid
from collections.abc import Callable
from dataclasses import asdict, dataclass
from datetime import datetime
from typing import Literal

import msgspec
from sqlalchemy import insert, select, update

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.patch import package_exceptions as holds
from nanny_ops.control.db.tables.schedule import schedules, windows
from nanny_ops.protocol.patch_order import HoldScope
from nanny_ops.protocol.selection import Select

Part = Literal["select", "exclude"]
_PARTS: tuple[Part, ...] = ("select", "exclude")


@dataclass(frozen=True)
class Hold:
    """A hold in effect; ``object`` is the id of a guest, or the tag of a group."""

    id: str
    scope: HoldScope
    object: str
    package: str
    reason: str


@dataclass(frozen=True)
class Choice:
    """The guests that a schedule selects, or those that it leaves out."""

    schedule_id: str
    schedule_name: str
    part: Part
    guests: Select
    #: Whether the schedule is limited to some nodes or clusters.
    is_local: bool


@dataclass(frozen=True)
class GuestWindow:
    """A window with the guests that are interrupted only in it."""

    id: str
    name: str
    guest_ids: list[str]
    tags: list[str]


def guest_windows(tx: Tx, team_id: str) -> list[GuestWindow]:
    """Return the windows of a team."""
    query = select(*windows.c["id", "name", "request"]).filter_by(team_id=team_id).order_by(windows.c.name)
    rows = tx.connection.execute(query)
    return [GuestWindow(key, name, body.get("guest_ids", []), body.get("tags", [])) for key, name, body in rows]


def add_to_window(tx: Tx, window: GuestWindow, guest_id: str) -> None:
    """Give a window a further guest. It is read again under a lock, since an admin may be changing it too."""
    request = tx.connection.execute(tx.held(select(windows.c.request).filter_by(id=window.id))).scalar()
    if request is not None:
        changed = {**request, "guest_ids": [*request.get("guest_ids", []), guest_id]}
        tx.connection.execute(
            update(windows).filter_by(id=window.id).values(request=changed, revision=secrets.randbits(31))
        )


def active_holds(tx: Tx, team_id: str, now: datetime) -> list[Hold]:
    """Return a team's holds for guests and for tags."""
    query = select(*holds.c["id", "scope", "object", "package", "reason"]).filter_by(team_id=team_id, removed_at=None)
    query = query.where(
        holds.c.scope.in_(("guest", "group")), holds.c.expires_at.is_(None) | (holds.c.expires_at > now)
    )
    return [Hold(*row) for row in tx.connection.execute(query.order_by(holds.c.package, holds.c.id))]


def copy_hold(tx: Tx, hold: Hold, guest_id: str) -> str:
    """Give a guest a hold of its own with the terms of another hold; return its id."""
    row = tx.connection.execute(select(holds).filter_by(id=hold.id)).one()
    own = {"id": f"exception-{uuid.uuid4()}", "scope": "guest", "object": guest_id}
    tx.connection.execute(insert(holds), {**row._mapping, **own})
    return own["id"]


def choices(tx: Tx, team_id: str) -> list[Choice]:
    """Return both parts of each schedule of a team."""
    query = select(*schedules.c["id", "name", "request"]).filter_by(team_id=team_id).order_by(schedules.c.name)
    found = []
    for key, name, request in tx.connection.execute(query):
        parts = {part: msgspec.convert(request.get(part, {}), Select) for part in _PARTS}
        is_local = bool(parts["select"].nodes or parts["select"].clusters or parts["select"].agents)
        found += [Choice(key, name, part, guests, is_local) for part, guests in parts.items()]
    return found


def rewrite(tx: Tx, choice: Choice, change: Callable[[Select], Select]) -> None:
    """Change a part of a schedule. It is read again under a lock, since an admin may be changing it too."""
    request = tx.connection.execute(tx.held(select(schedules.c.request).filter_by(id=choice.schedule_id))).scalar()
    if request is None:
        return
    old = msgspec.convert(request.get(choice.part, {}), Select)
    if (new := change(old)) != old:
        values = {"request": {**request, choice.part: asdict(new)}, "revision": secrets.randbits(31)}
        tx.connection.execute(update(schedules).filter_by(id=choice.schedule_id).values(values))
