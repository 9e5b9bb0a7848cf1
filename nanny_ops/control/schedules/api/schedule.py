"""Schedules: create, change, pause, skip and run them, and see them as a calendar."""

import base64
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field, fields, replace
from datetime import datetime
from typing import Annotated, Any, ClassVar, NamedTuple

from annotated_types import Ge, Le, MaxLen
from fastapi import Body, Depends, Query, Request, Response
from pydantic import StrictBool, model_validator

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import fresh_reading
from nanny_ops.control.http import agent_query
from nanny_ops.control.http import caller as http_caller
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.page import Listed, Paging
from nanny_ops.control.http.request_body import validator
from nanny_ops.control.http.router import Router
from nanny_ops.control.http.sent_body import Sent
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.patch_records import options
from nanny_ops.control.patching import safeguards
from nanny_ops.control.schedules import calendar, omitted, own_window, schedule_service
from nanny_ops.control.schedules import changes as schedule_changes
from nanny_ops.control.schedules import preview as schedule_preview
from nanny_ops.control.schedules import reading as schedule_reading
from nanny_ops.control.schedules import view as schedule_view
from nanny_ops.control.schedules.run import SCHEDULES, has_passed
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.control.state import Control, State
from nanny_ops.control.windows import occurrence, window_service
from nanny_ops.control.windows.api import Key, Named, read_definition
from nanny_ops.control.windows.occurrence import Occurrences
from nanny_ops.errors import PasswordRequired, Unauthorized, ValidationFailed
from nanny_ops.protocol.rollout import RolloutPlan
from nanny_ops.protocol.schedule import (
    Schedule,
    ScheduleCalendar,
    SchedulePause,
    ScheduleRequest,
    ScheduleRun,
    ScheduleRunRequest,
)
from nanny_ops.protocol.text.plural import counted
from nanny_ops.protocol.window import MAX_DURATION, Blackouts, Time, WindowRequest

router = Router(prefix="/api/schedules", tags=["schedules"])
EXAMPLES: dict[str, Any] = {
    "security updates of web servers": {
        "value": {
            "name": "web",
            "window": "saturday",
            "select": {"tags": ["web"]},
            "policy": {"mode": "apply", "security_only": True},
            "reboot": "if-required",
        }
    },
    "all guests, with the default safeguards": {"value": {"name": "weekly", "time": "sun 02:00"}},
}
PAUSE: dict[str, Any] = {"until a day": {"value": {"until": "2031-01-07"}}}
RUN: dict[str, Any] = {"for an hour": {"value": {"duration_seconds": 3600}}}
MISSING: dict[int | str, dict[str, Any]] = {404: {"description": "No such schedule, window, script or team"}}
REFUSED: dict[int | str, dict[str, Any]] = {
    **MISSING,
    403: {"description": "The role does not allow it"},
    409: {"description": "The name is taken, another schedule overlaps, or the state does not allow it"},
}
CHECKED: dict[int | str, dict[str, Any]] = {**REFUSED, 200: {"description": "With dry", "model": Schedule}}
FEED: dict[int | str, dict[str, Any]] = {
    **MISSING,
    200: {"description": "An iCalendar file", "content": {"text/calendar": {"schema": {"type": "string"}}}},
}
NO_REPORT = "No run report is sent, because no notification has the rule report; an admin can add one."
Dry = Annotated[bool, Query(description="Only check it; nothing is stored.")]
Only = Annotated[str, Query(max_length=64, description="Only this schedule: its ID or name.")]


@dataclass(frozen=True, kw_only=True)
class ScheduleDefinition(ScheduleRequest):
    """A schedule; unknown fields are refused, since a misspelt exclusion would patch too much.

    It has a ``window``, or a ``time`` such as ``sat 02:00`` and with that a window of its own: by default of four
    hours, in the time zone of the nodes. A schedule that installs gets the default safeguards for the fields that it
    leaves out: a canary, a snapshot or backup, service restarts, a health check and a rollback. ``careful`` is short
    for the mode ``apply``, ``reboot: if-required``, and all guests unless there is a ``select``. It is implied by a
    ``time``, and where no mode is given.
    """

    __pydantic_config__: ClassVar[dict[str, str]] = {"extra": "forbid"}

    #: Required for a new schedule.
    name: Annotated[str, MaxLen(64)] = ""
    window: Annotated[str, MaxLen(64)] = ""
    time: Annotated[str, MaxLen(255)] = ""
    time_zone: Time = ""
    duration_seconds: Annotated[int, Ge(0), Le(MAX_DURATION)] = 0
    blackouts: Blackouts | None = None
    careful: StrictBool | None = None
    #: In a change: the fields that return to their default, such as ``policy.protect``, or ``safeguards`` for each
    #: safeguard that is switched off. A field that the request gives is not reset.
    reset: Annotated[list[Annotated[str, MaxLen(64)]], MaxLen(128)] = field(default_factory=list)

    @model_validator(mode="before")
    @classmethod
    def _fill_in(cls, given: Any) -> Any:
        return safeguards.schedule(given) if isinstance(given, dict) else given


class Checked(NamedTuple):
    """A definition that passed its checks: with defaults, as it would be shown, and the revision of its team."""

    request: ScheduleRequest
    night: Occurrences | None
    shown: Schedule
    revision: int
    plan: RolloutPlan | None


@dataclass(frozen=True, kw_only=True)
class Pause(SchedulePause):
    """A pause; unknown fields are refused, since a misspelt end would pause indefinitely."""

    __pydantic_config__: ClassVar[dict[str, str]] = {"extra": "forbid"}


Definition = Annotated[ScheduleDefinition, Body(openapi_examples=EXAMPLES)]


async def subscriber(request: Request) -> Person:
    """Return who reads the feed. Calendar programs cannot send a bearer token, so it may be the Basic password."""
    scheme, _, credentials = request.headers.get("authorization", "").partition(" ")
    if scheme.lower() == "basic":
        with suppress(ValueError):
            request.state.token = base64.b64decode(credentials).partition(b":")[2].decode("ascii")
    try:
        return await http_caller.person(request)
    except Unauthorized:
        if scheme.lower() == "bearer":
            raise
        raise PasswordRequired from None


@router.post("", status_code=201, responses=CHECKED)
async def create_schedule(
    body: Definition, person: AsPerson, control: Control, response: Response, dry: Dry = False
) -> Schedule:
    """Create a schedule, which runs at once if it names a window that is open; needs the role operator."""
    request, night, shown, checked, _ = await check_definition(control, person, "", body)
    if dry:
        response.status_code = 200
        return replace(shown, id="")
    created = await _write(control, lambda tx, now: schedule_service.create(tx, person, request, now, checked, night))
    response.headers["Location"] = f"/api/schedules/{created.id}"
    return replace(created, warnings=shown.warnings, preview=shown.preview, brief=shown.brief)


@router.get("")
async def list_schedules(person: AsPerson, control: Control, paging: Paging, name: Named = "") -> Listed[Schedule]:
    """List schedules by name."""
    found, total = await control.database.read(
        lambda tx: schedule_view.page(tx, person, paging.limit, paging.offset, name, control.clock())
    )
    return paging.of(found, total)


@router.get("/calendar", responses=MISSING)
async def get_schedule_calendar(
    person: AsPerson,
    control: Control,
    month: Annotated[str, Query(max_length=16, description="As 2027-01; by default this month.")] = "",
    time_zone: Annotated[str, Query(max_length=64, description="By default that of all windows, else UTC.")] = "",
    schedule: Only = "",
) -> ScheduleCalendar:
    """Show the past runs and upcoming occurrences of a month."""
    return await control.database.read(
        lambda tx: calendar.month(tx, person, month, time_zone, schedule, control.clock())
    )


@router.get("/calendar.ics", response_class=Response, responses=FEED)
async def get_schedule_feed(
    person: Annotated[Person, Depends(subscriber)], control: Control, schedule: Only = ""
) -> Response:
    """Show the last month and the next six as iCalendar; the token may also be the password of HTTP Basic."""
    content = await control.database.read(lambda tx: calendar.feed(tx, person, schedule, control.clock()))
    return Response(content, media_type="text/calendar")


@router.get("/{schedule_id}", responses=MISSING)
async def get_schedule(
    schedule_id: Key,
    person: AsPerson,
    control: Control,
    preview: Annotated[bool, Query(description="Also say in plain words what its next run will do.")] = False,
) -> Schedule:
    """Show a schedule with its next occurrence, its last run, and what will not work in the next ones."""
    shown, _ = await read_with_plan(control, person, schedule_id, preview=preview)
    return shown


@router.put("/{schedule_id}", responses=REFUSED)
async def replace_schedule(
    schedule_id: Key, body: Definition, person: AsPerson, control: Control, dry: Dry = False, sent: Sent = None
) -> Schedule:
    """Change a schedule; work that has started keeps the old one. Needs operator.

    `changes` in the answer says what it alters, such as the guests that are patched now and were not before.

    Each field that is left out keeps its value, also within `policy`, `exclude` and `maintenance`; to reset a field,
    send its default, or name it in `reset`.
    Lists and `select` are replaced as a whole. A schedule that begins to install, or changes its
    kind of work, gets the default safeguards that the request leaves out.
    """
    request, night, shown, checked, _ = await check_definition(control, person, schedule_id, body, sent)
    if dry:
        return shown
    changed = await _write(
        control, lambda tx, now: schedule_service.change(tx, person, shown.id, request, now, checked, night)
    )
    return replace(changed, warnings=shown.warnings, preview=shown.preview, brief=shown.brief, changes=shown.changes)


@router.delete("/{schedule_id}", status_code=204, responses=REFUSED)
async def delete_schedule(schedule_id: Key, person: AsPerson, control: Control) -> None:
    """Delete a schedule with its own window, and abort its unfinished work; needs the role operator."""
    await control.database.write(lambda tx: schedule_service.remove(tx, person, schedule_id, control.clock()))


@router.get("/{schedule_id}/runs", responses=MISSING)
async def list_schedule_runs(
    schedule_id: Key, person: AsPerson, control: Control, paging: Paging
) -> Listed[ScheduleRun]:
    """List the result of each occurrence, newest first."""
    found, total = await control.database.read(
        lambda tx: schedule_view.page_of_runs(
            tx, schedule_service.visible(tx, person, schedule_id), paging.limit, paging.offset
        )
    )
    return paging.of(found, total)


@router.post("/{schedule_id}/pause", responses=REFUSED)
async def pause_schedule(
    schedule_id: Key,
    person: AsPerson,
    control: Control,
    body: Annotated[Pause | None, Body(openapi_examples=PAUSE)] = None,
) -> Schedule:
    """Pause a schedule until a given time or until it is resumed; needs the role operator."""
    until = body.until if body else ""
    return await _write(control, lambda tx, now: schedule_service.pause(tx, person, schedule_id, until, now))


@router.post("/{schedule_id}/resume", responses=REFUSED)
async def resume_schedule(schedule_id: Key, person: AsPerson, control: Control) -> Schedule:
    """End a pause and undo a skip; needs the role operator."""
    return await _write(control, lambda tx, now: schedule_service.resume(tx, person, schedule_id, now))


@router.post("/{schedule_id}/skip", responses=REFUSED)
async def skip_schedule(schedule_id: Key, person: AsPerson, control: Control) -> Schedule:
    """Skip the next occurrence; repeating the request skips no further one. Needs the role operator."""
    return await _write(control, lambda tx, now: schedule_service.skip(tx, person, schedule_id, now))


@router.post("/{schedule_id}/run", responses=REFUSED)
async def run_schedule(
    schedule_id: Key,
    person: AsPerson,
    control: Control,
    body: Annotated[ScheduleRunRequest | None, Body(openapi_examples=RUN)] = None,
) -> Schedule:
    """Open a window now; ``last_run`` names the work that it started. Needs the role operator."""
    request = body or ScheduleRunRequest()

    def readers(tx: Tx) -> list[str]:
        schedule = schedule_service.visible(tx, person, schedule_id)
        person.require(schedule.team_id, "operator", "patch")
        askable = schedule_reading.agents_of(tx, schedule, control.clock())
        return [agent_id for agent_id in askable if control.streams.is_connected(agent_id)]

    agent_ids = await control.database.read(readers)
    await fresh_reading.ask_and_wait(control.database, control.clock, agent_ids, schedule_reading.PATIENCE)
    return await _write(control, lambda tx, now: schedule_service.run_now(tx, person, schedule_id, request, now))


def _with_stored(tx: Tx, person: Person, key: str, sent: dict[str, Any]) -> ScheduleDefinition:
    """Return a definition with the stored values of the fields that were not sent."""
    stored = schedule_service.visible(tx, person, key)
    own = occurrence.load(tx, stored.window_id).window if own_window.find(tx, stored) else None
    whole = omitted.completed(sent, stored.definition, own)
    body = validator(ScheduleDefinition).validate_python(whole)
    # The validation has added the health check to a list of probes that is to stay as it is.
    return replace(body, policy=replace(body.policy, probes=body.policy.probes[: len(whole["policy"]["probes"])]))


async def read_with_plan(
    control: State, person: Person, key: str, *, preview: bool
) -> tuple[Schedule, RolloutPlan | None]:
    """Return a schedule, and the plan that its preview describes."""
    return await control.database.read(
        lambda tx: _forecast(tx, schedule_service.visible(tx, person, key), control, preview=preview)
    )


async def check_definition(
    control: State, person: Person, key: str, body: ScheduleDefinition, sent: dict[str, Any] | None = None
) -> Checked:
    """Check a definition outside the writer; in a change, the fields that are not ``sent`` keep their values."""
    if sent is not None:
        body = await control.database.read(lambda tx: _with_stored(tx, person, key, sent))
    if not body.name:
        raise ValidationFailed("name: give the schedule a name, such as 'weekly'.", field="name")
    settings = control.settings
    policy = options.with_defaults(body.policy, settings)
    request = ScheduleRequest(**{term.name: getattr(body, term.name) for term in fields(ScheduleRequest)})
    request, night = replace(request, policy=policy), await _read_time(control, person, key, body)

    def check(tx: Tx) -> Checked:
        old = None
        if key:  # before the draft, which lets the transaction see the new time
            stored = SCHEDULES.get_to_change(tx, person, key, request.team_id)
            old = schedule_view.to_response(tx, stored, control.clock())
        schedule, revision = schedule_service.draft(tx, person, key, request, control.clock(), night=night)
        shown, plan = _forecast(tx, schedule, control, preview=True, night=night)
        if old is not None:
            shown = replace(shown, changes=schedule_changes.between(tx, old, shown, control.clock()))
        doubts = window_service.preview(night, control.clock(), 1).warnings if night else []
        return Checked(request, night, replace(shown, warnings=[*doubts, *(shown.warnings or ())]), revision, plan)

    return await agent_query.plan(control, check)


async def _read_time(control: State, person: Person, key: str, body: ScheduleDefinition) -> Occurrences | None:
    """Return the own window of a definition that has a time."""
    if bool(body.window) == bool(body.time):
        raise ValidationFailed("window: give either a window, or a time such as 'sat 02:00'.", field="window")
    if not body.time:
        if name := next((name for name in ("time_zone", "duration_seconds", "blackouts") if getattr(body, name)), ""):
            raise ValidationFailed(f"{name}: goes with a time; change the window '{body.window}' instead.", field=name)
        return None
    timing = own_window.Timing(body.time, body.time_zone, body.duration_seconds, body.blackouts)

    def define(tx: Tx) -> tuple[WindowRequest, str]:
        old = SCHEDULES.get_to_change(tx, person, key, body.team_id) if key else None
        team_id, own = (
            old.team_id if old else person.team_for("operator", "patch", body.team_id),
            own_window.find(tx, old),
        )
        SCHEDULES.check_name(tx, team_id, body.name, body.description, old)
        return own_window.define(tx, team_id, body.name, old, timing), own.id if own else ""

    try:
        return await read_definition(control, person, *await control.database.read(define))
    except ValidationFailed as error:
        if error.field != "cron":
            raise
        raise ValidationFailed(f"time: {error.problem}", field="time") from None


def _forecast(
    tx: Tx, schedule: schedule_store.Schedule, control: State, *, preview: bool, night: Occurrences | None = None
) -> tuple[Schedule, RolloutPlan | None]:
    now = control.clock()
    shown = schedule_view.with_forecast(tx, schedule_view.to_response(tx, schedule, now), now)
    shown = schedule_view.with_gains(schedule, schedule_view.with_name_checked(tx, shown, now))
    if not preview:
        return shown, None
    lines = []
    if night and shown.starts_now and has_passed(night.current(now), now):
        shown, lines = replace(shown, starts_now=False), [schedule_preview.PASSED]
    full, brief, alarms, plan = schedule_preview.describe(tx, schedule, shown, now)
    report = _report(tx, shown.team_id)
    missing = [report] if report is NO_REPORT else []
    shown = replace(shown, preview=[*lines, *full, report], brief=[*lines, *brief, *missing])
    return replace(shown, alarms=[*alarms, *missing]), plan


def _report(tx: Tx, team_id: str) -> str:
    """Say whether a report is sent, without names: only admins may read notifications."""
    count = sum(item.enabled and "digest" in item.rules for item in notification_store.of_teams(tx, [team_id]))
    return f"The run report is sent by {counted(count, 'notification')}." if count else NO_REPORT


async def _write(control: State, step: Callable[[Tx, datetime], schedule_store.Schedule]) -> Schedule:
    return await control.database.write(
        lambda tx: schedule_view.to_response(tx, step(tx, control.clock()), control.clock())
    )
