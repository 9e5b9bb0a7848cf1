"""Windows: create, list, change, delete and preview them."""

from dataclasses import dataclass, replace
from typing import Annotated, Any, ClassVar

from fastapi import Body, Path, Query, Response

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.page import Listed, Paging
from nanny_ops.control.http.router import Router
from nanny_ops.control.schedules import conflict
from nanny_ops.control.state import Control, State
from nanny_ops.control.support.computation import compute
from nanny_ops.control.windows import calendar as window_calendar
from nanny_ops.control.windows import node_zone, occurrence, window_service
from nanny_ops.control.windows import store as window_store
from nanny_ops.control.windows.occurrence import Occurrences
from nanny_ops.control.windows.store import Calendar
from nanny_ops.protocol.window import Time, Window, WindowPreview, WindowRequest

router = Router(prefix="/api/windows", tags=["schedules"])
EXAMPLES: dict[str, Any] = {
    "Saturday night, except on holidays": {
        "value": {
            "name": "saturday",
            "cron": "0 2 * * sat",
            "duration_seconds": 10800,
            "time_zone": "Europe/Berlin",
            "blackouts": {"holidays": ["DE-BY"]},
        }
    },
    "the second Saturday": {
        "value": {"name": "monthly", "rrule": "FREQ=MONTHLY;BYDAY=2SA;BYHOUR=2", "duration_seconds": 14400}
    },
}
MISSING: dict[int | str, dict[str, Any]] = {404: {"description": "No such window or team"}}
REFUSED: dict[int | str, dict[str, Any]] = {
    **MISSING,
    403: {"description": "The role does not allow it"},
    409: {"description": "The name is taken, schedules would overlap, or a schedule uses the window"},
}
Key = Annotated[str, Path(description="ID or name.")]
Named = Annotated[str, Query(max_length=64, description="Only the one with this name.")]
Count = Annotated[int, Query(ge=1, le=500, description="Number of occurrences.")]


@dataclass(frozen=True, kw_only=True)
class WindowDefinition(WindowRequest):
    """A window; unknown fields are refused, since a misspelt blackout would have no effect."""

    __pydantic_config__: ClassVar[dict[str, str]] = {"extra": "forbid"}

    #: By default a new window has the time zone of the nodes, and a stored one keeps its own.
    time_zone: Time = ""


Definition = Annotated[WindowDefinition, Body(openapi_examples=EXAMPLES)]


@router.post("", status_code=201, responses=REFUSED)
async def create_window(body: Definition, person: AsPerson, control: Control, response: Response) -> Window:
    """Create a window; needs the role operator."""
    new = await read_definition(control, person, body)
    created = await control.database.write(
        lambda tx: window_service.create(tx, person, new.window, control.clock(), new.calendars)
    )
    response.headers["Location"] = f"/api/windows/{created.id}"
    return await get_window(created.id, person, control)


@router.post("/preview", responses=REFUSED)
async def preview_new_window(body: Definition, person: AsPerson, control: Control, count: Count = 10) -> WindowPreview:
    """Check a window without storing it, and show its next occurrences; needs the role operator."""
    found = await read_definition(control, person, body)
    return await compute(person.id, lambda: window_service.preview(found, control.clock(), count))


@router.get("")
async def list_windows(person: AsPerson, control: Control, paging: Paging, name: Named = "") -> Listed[Window]:
    """List windows by name."""
    found, total = await control.database.read(
        lambda tx: window_service.load_page(tx, person, paging.limit, paging.offset, name)
    )
    shown = await compute(person.id, lambda: [window_service.to_response(*loaded, control.clock()) for loaded in found])
    return paging.of(shown, total)


@router.get("/{window_id}", responses=MISSING)
async def get_window(window_id: Key, person: AsPerson, control: Control) -> Window:
    """Show a window with its open and its next occurrence."""
    loaded = await control.database.read(lambda tx: window_service.load(tx, person, window_id))
    return await compute(person.id, lambda: window_service.to_response(*loaded, control.clock()))


@router.get("/{window_id}/preview", responses=MISSING)
async def preview_window(window_id: Key, person: AsPerson, control: Control, count: Count = 10) -> WindowPreview:
    """Show the next occurrences in local time and UTC, with the reason for each that is suppressed."""
    _, found, _ = await control.database.read(lambda tx: window_service.load(tx, person, window_id))
    return await compute(person.id, lambda: window_service.preview(found, control.clock(), count))


@router.put("/{window_id}", responses=REFUSED)
async def replace_window(window_id: Key, body: Definition, person: AsPerson, control: Control) -> Window:
    """Replace the whole definition of a window, with effect on an open occurrence; needs the role operator."""
    new = await read_definition(control, person, body, window_id)
    changed = await control.database.write(
        lambda tx: window_service.change(
            tx, person, window_id, new.window, control.clock(), new.calendars, check=conflict.check_window
        )
    )
    return await get_window(changed.id, person, control)


@router.delete("/{window_id}", status_code=204, responses=REFUSED)
async def delete_window(window_id: Key, person: AsPerson, control: Control) -> None:
    """Delete a window that no schedule uses; needs the role operator."""
    await control.database.write(lambda tx: window_service.remove(tx, person, window_id, control.clock()))


async def read_definition(control: State, person: Person, body: WindowRequest, key: str = "") -> Occurrences:
    """Check a definition and read its calendars, outside the writer; nothing is fetched without the role."""

    def read(tx: Tx) -> tuple[str, list[Calendar]]:
        if key:
            old = window_service.WINDOWS.get_to_change(tx, person, key, body.team_id)
            return body.time_zone or old.definition.time_zone, window_store.calendars(tx, old, content=True)
        team_id = person.team_for("operator", "patch", body.team_id)
        return body.time_zone or node_zone.of_team(tx, team_id), []

    time_zone, stored = await control.database.read(read)
    now, body = control.clock(), replace(body, time_zone=time_zone)
    await compute(person.id, lambda: occurrence.check(body, now))
    found = Occurrences(*await window_calendar.read_all(body, stored, now))
    await compute(person.id, lambda: occurrence.check_opens(found, now))
    return found
