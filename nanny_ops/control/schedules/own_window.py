"""The window of a schedule that was given a time: it is added, changed and deleted with its schedule."""

from dataclasses import dataclass, replace
from datetime import datetime
from itertools import count

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.control.schedules.store.schedule_store import Schedule
from nanny_ops.control.windows import node_zone, occurrence, window_service
from nanny_ops.control.windows import store as window_store
from nanny_ops.control.windows.occurrence import Occurrences
from nanny_ops.control.windows.store import Window
from nanny_ops.errors import Conflict
from nanny_ops.protocol.window import NIGHT_SECONDS, Blackouts, WindowRequest

#: The descriptions that mark such a window; the second is that of earlier releases.
MARKS = ("Added with its schedule.", "Added with its schedule in the console.")


@dataclass(frozen=True)
class Timing:
    """What a request says of a schedule's window. Without ``blackouts`` those that it has stay."""

    time: str
    time_zone: str
    duration_seconds: int
    blackouts: Blackouts | None


def is_own(window: WindowRequest) -> bool:
    """Return whether a window was added with its schedule, and still opens by a time."""
    return window.description in MARKS and bool(window.cron)


def find(tx: Tx, schedule: Schedule | None) -> Window | None:
    """Return the own window of a schedule, if it has one."""
    if schedule is None or not is_own(occurrence.load(tx, schedule.window_id).window):
        return None
    return window_store.get(tx, schedule.window_id)


def define(tx: Tx, team_id: str, name: str, old: Schedule | None, timing: Timing) -> WindowRequest:
    """Return the window for a time, not yet checked. Raises Conflict if that would move another schedule too."""
    own = find(tx, old)
    if own is None:
        names = (name if number == 1 else f"{name[:56]}-{number}" for number in count(1))
        free = next(item for item in names if not window_store.find(tx, item, [team_id]))
        base = WindowRequest(name=free, description=MARKS[0], team_id=team_id)
    else:
        base = occurrence.load(tx, own.id).window
    new = replace(
        base,
        cron=timing.time,
        time_zone=timing.time_zone or node_zone.of_team(tx, team_id),
        duration_seconds=timing.duration_seconds or NIGHT_SECONDS,
        blackouts=timing.blackouts or base.blackouts,
    )
    users = schedule_store.filter_by(tx, window_id=own.id) if own and new != base else []
    if others := [user.name for user in users if old and user.id != old.id]:
        raise Conflict(f"The schedule '{others[0]}' uses the window '{base.name}' too; change that window instead.")
    return new


def assume(tx: Tx, old: Schedule | None, night: Occurrences) -> str:
    """Let the rest of a read-only transaction see a window as if it were stored; return its ID, empty for a new one."""
    own = find(tx, old)
    key = own.id if own else ""
    tx.read_ahead({("window", key): night})
    return key


def save(tx: Tx, person: Person, old: Schedule | None, night: Occurrences, now: datetime) -> str:
    """Store the window and return its ID; the caller checks its schedule for overlaps. Raises Conflict."""
    own = find(tx, old)
    if own is None:
        return window_service.create(tx, person, night.window, now, night.calendars).id
    if night.window != own.definition:
        window_service.change(tx, person, own.id, night.window, now, night.calendars, check=lambda *_: None)
    return own.id


def remove(tx: Tx, person: Person, removed: Schedule, now: datetime) -> None:
    """Delete the own window of a deleted schedule, unless another schedule uses it, or it has guests."""
    own = find(tx, removed)
    if own and not (own.definition.guest_ids or own.definition.tags or schedule_store.filter_by(tx, window_id=own.id)):
        window_service.remove(tx, person, own.id, now)
