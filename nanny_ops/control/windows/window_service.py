"""Windows: create, change, delete and preview them."""

import uuid
from collections.abc import Callable, Sequence
from dataclasses import asdict, replace
from datetime import datetime
from itertools import islice

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.control.windows import calendar_url, definition, members, occurrence, warning
from nanny_ops.control.windows import store as window_store
from nanny_ops.control.windows.members import Members
from nanny_ops.control.windows.occurrence import Occurrences, Span
from nanny_ops.control.windows.store import Calendar, Window
from nanny_ops.errors import Conflict, NotFound
from nanny_ops.protocol import window as wire
from nanny_ops.protocol.action import Action
from nanny_ops.protocol.text.clock import stamp
from nanny_ops.protocol.text.local_times import moment
from nanny_ops.protocol.window import CalendarSource, WindowPreview, WindowRequest

WINDOWS = definition.Definitions("window", Action.LIST_WINDOWS, window_store.find)
#: Guests that the audit log names.
MAX_LOGGED = 20
#: A window, what computes its occurrences, and its guests.
Loaded = tuple[Window, Occurrences, Members]


def visible(tx: Tx, person: Person, key: str) -> Window:
    """Return a window of the person's teams by its ID or name. Raises NotFound, ValidationFailed."""
    return WINDOWS.get(tx, person.teams, key)


def current_and_next(tx: Tx, window_id: str, now: datetime) -> tuple[Span | None, Span | None]:
    """Return the open occurrence and the next one; a deleted window has neither."""
    found = upcoming(tx, window_id, now, 2)
    return next((span for span in found if span.start <= now), None), next((s for s in found if s.start > now), None)


def upcoming(tx: Tx, window_id: str, now: datetime, count: int) -> list[Span]:
    """Return the next occurrences that are not suppressed, beginning with an open one."""
    try:
        return list(islice(occurrence.load(tx, window_id).upcoming(now), count))
    except NotFound:
        return []


def create(tx: Tx, person: Person, request: WindowRequest, now: datetime, calendars: Sequence[Calendar] = ()) -> Window:
    """Store a window that :func:`occurrence.check` has accepted. Raises Forbidden, NotFound, Conflict."""
    team_id = person.team_for("operator", "patch", request.team_id)
    definition.lock(tx, team_id)
    WINDOWS.check_name(tx, team_id, request.name, request.description, None)
    members.check(tx, team_id, request, None)
    body, at = asdict(replace(request, team_id=team_id)), now
    window = Window(f"window-{uuid.uuid4()}", team_id, request.name, body, definition.revision(), person.id, at, at)
    window_store.add(tx, window)
    window_store.put_calendars(tx, window.id, [calendar_url.seal(tx, window.id, item) for item in calendars])
    named = ", ".join(members.of(tx, window).names[:MAX_LOGGED])
    WINDOWS.log(tx, window, "create", "created", now, **({"guests": named} if named else {}))
    return window


def change(
    tx: Tx,
    person: Person,
    key: str,
    request: WindowRequest,
    now: datetime,
    calendars: Sequence[Calendar] = (),
    *,
    check: Callable[[Tx, Window, Occurrences, datetime], None],
) -> Window:
    """Replace the definition of a window; its schedules follow. Raises Forbidden, NotFound, Conflict.

    ``check`` raises Conflict if they would then collide with others.
    """
    old = WINDOWS.get_to_change(tx, person, key, request.team_id)
    occurrences = Occurrences(request, calendars)
    WINDOWS.check_name(tx, old.team_id, request.name, request.description, old)
    members.check(tx, old.team_id, request, old.definition)
    check(tx, old, occurrences, now)
    window_store.put_calendars(tx, old.id, [calendar_url.seal(tx, old.id, item) for item in calendars])
    schedule_store.make_due(tx, old.id, now)
    body = asdict(replace(request, team_id=old.team_id))
    if body == asdict(old.definition):
        return old
    new = replace(old, name=request.name, request=body, revision=definition.revision(), updated_at=now)
    window_store.change(tx, old.id, name=new.name, request=body, revision=new.revision, updated_at=new.updated_at)
    WINDOWS.log(tx, new, "change", "changed", now, fields=definition.changed_fields(asdict(old.definition), body))
    return new


def remove(tx: Tx, person: Person, key: str, now: datetime) -> None:
    """Delete a window that no schedule uses. Raises Forbidden, NotFound, Conflict."""
    window = WINDOWS.get_to_change(tx, person, key)
    if users := schedule_store.filter_by(tx, window_id=window.id):
        raise Conflict(
            f"The schedule '{users[0].name}' uses the window '{window.name}'; remove it or give it another window."
        )
    window_store.remove(tx, window.id)
    WINDOWS.log(tx, window, "delete", "deleted", now)


def update_calendar(tx: Tx, window: Window, old: Calendar, new: Calendar, now: datetime) -> None:
    """Store a calendar that was read again, and report the first failure of a series."""
    definition.lock(tx, window.team_id)
    if not window_store.swap_calendar(tx, old, new):
        return
    if (new.events, new.known_until) != (old.events, old.known_until):
        schedule_store.make_due(tx, window.id, now)
    if new.error and not old.error:
        WINDOWS.emit(tx, window, "calendar_failed", now, reason=_warning(new))


def preview(occurrences: Occurrences, now: datetime, count: int) -> WindowPreview:
    """Return the next occurrences, also suppressed ones, and the warnings."""
    spans = islice(occurrences.upcoming(now, suppressed=True), count)
    return WindowPreview(
        time_zone=occurrences.zone.key,
        occurrences=[occurrences.to_response(span) for span in spans],
        warnings=_warnings(occurrences, now),
    )


def page(tx: Tx, person: Person, limit: int, offset: int, name: str, now: datetime) -> tuple[list[wire.Window], int]:
    """Return a page of windows by name, and the total."""
    found, total = load_page(tx, person, limit, offset, name)
    return [to_response(*loaded, now) for loaded in found], total


def load_page(tx: Tx, person: Person, limit: int, offset: int, name: str) -> tuple[list[Loaded], int]:
    """Return the same page before its occurrences are computed, which needs no transaction."""
    found, total = window_store.page(tx, person.teams, limit, offset, name)
    return [_load_for(tx, person, window) for window in found], total


def load(tx: Tx, person: Person, key: str) -> Loaded:
    """Return a window by its ID or name, with what computes its occurrences. Raises NotFound, ValidationFailed."""
    return _load_for(tx, person, visible(tx, person, key))


def _load_for(tx: Tx, person: Person, window: Window) -> Loaded:
    """Withhold from viewers each digest that would let them guess a password; Ansible compares by the others."""
    found, guests = occurrence.load(tx, window.id), members.of(tx, window)
    if window.team_id in person.teams_as("operator"):
        return window, found, guests
    secret = {item.digest for item in found.calendars if calendar_url.may_be_guessed(tx, item)}
    if not secret:
        return window, found, guests

    def shown(source: CalendarSource) -> CalendarSource:
        return replace(source, digest="") if source.digest in secret else source

    whole = found.window
    blackouts = replace(whole.blackouts, calendars=[shown(source) for source in whole.blackouts.calendars])
    partial = replace(whole, calendar=whole.calendar and shown(whole.calendar), blackouts=blackouts)
    return window, Occurrences(partial, found.calendars), guests


def to_response(window: Window, occurrences: Occurrences, guests: Members, now: datetime) -> wire.Window:
    """Return a window as the API shows it."""
    current, following = occurrences.current(now), next(occurrences.allowed_after(now), None)
    return wire.Window(
        **vars(occurrences.window),
        id=window.id,
        guests=guests.names,
        current=occurrences.to_response(current) if current else None,
        next=occurrences.to_response(following) if following else None,
        warnings=[*_warnings(occurrences, now), *guests.warnings],
        created_by=window.created_by,
        created_at=stamp(window.created_at),
        updated_at=stamp(window.updated_at),
    )


def _warnings(occurrences: Occurrences, now: datetime) -> list[str]:
    unread = [_warning(calendar) for calendar in occurrences.calendars if calendar.error]
    return unread + warning.find(occurrences, now)


def _warning(calendar: Calendar) -> str:
    return (
        f"A calendar cannot be read: {calendar.error} Unless that changes, the window stays closed after "
        f"{moment(calendar.known_until)}."
    )
