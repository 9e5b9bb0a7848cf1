"""Schedules: create, change, delete, pause, skip and run them."""

import uuid
from dataclasses import asdict, replace
from datetime import datetime, timedelta

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.schedule import INDEFINITELY
from nanny_ops.control.schedules import conflict, offline_order, own_window, work
from nanny_ops.control.schedules import cover as schedule_cover
from nanny_ops.control.schedules import run as schedule_run
from nanny_ops.control.schedules.run import SCHEDULES, advance
from nanny_ops.control.schedules.span import is_paused, skipped_start
from nanny_ops.control.schedules.store import schedule_run_store, schedule_store
from nanny_ops.control.schedules.store.schedule_store import Schedule
from nanny_ops.control.windows import definition, local_time, occurrence
from nanny_ops.control.windows.occurrence import Occurrences, Span
from nanny_ops.control.windows.window_service import WINDOWS
from nanny_ops.errors import Conflict, ValidationFailed
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.schedule import ScheduleRequest, ScheduleRunRequest
from nanny_ops.protocol.text.clock import stamp_optional


def visible(tx: Tx, person: Person, key: str) -> Schedule:
    """Return a schedule of the person's teams by its ID or name. Raises NotFound, ValidationFailed."""
    return SCHEDULES.get(tx, person.teams, key)


def draft(
    tx: Tx,
    person: Person,
    key: str,
    request: ScheduleRequest,
    now: datetime,
    checked: int | None = None,
    night: Occurrences | None = None,
) -> tuple[Schedule, int]:
    """Return a new schedule, or with ``key`` a changed one, not yet stored, and the revision of its team.

    The search for conflicts is slow, so it is done outside the writer first, and again only if the revision is no
    longer the ``checked`` one. ``night`` is its own window before that is stored, and needs a read-only transaction.
    Raises Forbidden, NotFound, Conflict, ValidationFailed.
    """
    old = SCHEDULES.get_to_change(tx, person, key, request.team_id) if key else None
    team_id = old.team_id if old else person.team_for("operator", "patch", request.team_id)
    definition.lock(tx, team_id)
    SCHEDULES.check_name(tx, team_id, request.name, request.description, old)
    window_id = own_window.assume(tx, old, night) if night else WINDOWS.get(tx, [team_id], request.window).id
    work.check(tx, team_id, request)
    first = {"id": f"schedule-{uuid.uuid4()}", "created_by": person.id, "created_at": now, "checked_at": now}
    values = (vars(old) if old else first) | {
        "team_id": team_id,
        "name": request.name,
        "window_id": window_id,
        "request": asdict(replace(request, window=window_id, team_id=team_id)),
        "revision": definition.revision(),
        "offline": request.offline,
        "updated_by": person.id,
        "updated_at": now,
    }
    schedule, revision = Schedule(**values), schedule_store.revision_of_team(tx, team_id)
    if revision != checked:
        conflict.check_schedule(tx, schedule, now)
    return schedule, revision


def create(
    tx: Tx,
    person: Person,
    request: ScheduleRequest,
    now: datetime,
    checked: int | None = None,
    night: Occurrences | None = None,
) -> Schedule:
    """Store a schedule and its own window; it runs at once if a shared window is open. Raises as :func:`draft` does."""
    if night is not None:
        request, checked = replace(request, window=own_window.save(tx, person, None, night, now)), None
    schedule, _ = draft(tx, person, "", request, now, checked)
    return add(tx, schedule, now, sets_time=night is not None)


def add(tx: Tx, schedule: Schedule, now: datetime, *, sets_time: bool) -> Schedule:
    """Store a draft, and plan its next run."""
    schedule_store.add(tx, schedule)
    SCHEDULES.log(tx, schedule, "create", "created", now, mode=schedule.definition.policy.mode)
    return _covering(tx, advance(tx, schedule, now, sets_time=sets_time), now)


def change(
    tx: Tx,
    person: Person,
    key: str,
    request: ScheduleRequest,
    now: datetime,
    checked: int | None = None,
    night: Occurrences | None = None,
) -> Schedule:
    """Replace the definition of a schedule; work that has started keeps the old one. Raises as :func:`draft` does."""
    old = advance(tx, SCHEDULES.get_to_change(tx, person, key, request.team_id), now)
    if night is not None:  # only now: a window that this opens must not start the old definition
        request, checked = replace(request, window=own_window.save(tx, person, old, night, now)), None
    new, _ = draft(tx, person, old.id, request, now, checked)
    if not (fields := definition.changed_fields(old.request, new.request)):
        return old if night is None else advance(tx, old, now, sets_time=True)
    new = schedule_store.change(tx, old, **vars(replace(new, prepared_for=None)))
    schedule_run_store.rename(tx, new.id, new.name)
    work.withdraw_unstarted(tx, new, now)
    SCHEDULES.log(tx, new, "change", "changed", now, fields=fields)
    return _covering(tx, advance(tx, new, now, sets_time=night is not None), now)


def remove(tx: Tx, person: Person, key: str, now: datetime) -> None:
    """Delete a schedule with its own window, and abort its unfinished work. Raises Forbidden, NotFound."""
    schedule = SCHEDULES.get_to_change(tx, person, key)
    if (run := schedule_run_store.get_open(tx, schedule.id)) is not None:
        # The reason stays with the run after an undo, so it tells what happened to the run, and not to the schedule.
        reason = "The deletion of the schedule stopped this run." if work.is_running(tx, schedule, run) else ""
        schedule_run.close_run(tx, schedule, run, now, reason)
    work.abort(tx, schedule, now)
    schedule_store.remove(tx, schedule.id)
    SCHEDULES.log(tx, schedule, "delete", "deleted", now)
    own_window.remove(tx, person, schedule, now)


def pause(tx: Tx, person: Person, key: str, until: str, now: datetime) -> Schedule:
    """Pause a schedule until a given time, or until it is resumed. Raises Forbidden, NotFound, ValidationFailed."""
    schedule = SCHEDULES.get_to_change(tx, person, key)
    occurrences = occurrence.load(tx, schedule.window_id)
    end = local_time.parse_time(until, occurrences.zone, "until") if until else None
    if end is not None and end <= now:
        raise ValidationFailed(f"until: {stamp_optional(end)} has passed; name a later time, or none.", field="until")
    if schedule.paused_until != (end or INDEFINITELY):
        paused = replace(schedule, paused_until=end or INDEFINITELY)
        skip_at = skipped_start(schedule, occurrences, now)
        if skipped_start(paused, occurrences, now) != skip_at:  # the skip must not move on to another run
            skip_at = None
        schedule = schedule_store.change(tx, schedule, paused_until=paused.paused_until, skip_at=skip_at)
        SCHEDULES.log(tx, schedule, "pause", "paused", now, until=stamp_optional(end) or "")
    if (run := schedule_run_store.get_open(tx, schedule.id)) is not None:
        offline_order.stop(tx, run, "The schedule was paused.", now)
    return advance(tx, schedule, now)


def resume(tx: Tx, person: Person, key: str, now: datetime) -> Schedule:
    """End a pause, or else undo a skip. A skip of the very next run outlasts the pause. Raises Forbidden, NotFound."""
    schedule = advance(tx, SCHEDULES.get_to_change(tx, person, key), now)
    if schedule.paused_until is None and schedule.skip_at is None:
        return schedule
    SCHEDULES.log(tx, schedule, "resume", "resumed", now)
    stays = is_paused(schedule, now) and schedule.skip_at == schedule.start_at
    resumed = schedule_store.change(tx, schedule, paused_until=None, skip_at=schedule.skip_at if stays else None)
    return _covering(tx, advance(tx, resumed, now), now)


def skip(tx: Tx, person: Person, key: str, now: datetime) -> Schedule:
    """Skip the next occurrence; idempotent until that has started. Raises Forbidden, NotFound, Conflict."""
    schedule = advance(tx, SCHEDULES.get_to_change(tx, person, key), now)
    if schedule.skip_at is not None:
        return schedule
    if schedule.next_at is None:
        raise Conflict(f"The schedule '{schedule.name}' has no next run to skip; it is paused or finished.")
    SCHEDULES.log(tx, schedule, "skip", "changed", now, skip_at=stamp_optional(schedule.next_at))
    return advance(tx, schedule_store.change(tx, schedule, skip_at=schedule.next_at), now)


def run_now(tx: Tx, person: Person, key: str, request: ScheduleRunRequest, now: datetime) -> Schedule:
    """Open a window now. Raises Forbidden, NotFound, and Conflict if nothing can start."""
    schedule = advance(tx, SCHEDULES.get_to_change(tx, person, key), now)
    span = Span(now, now + timedelta(seconds=request.duration_seconds))
    if schedule.paused_until is not None:
        raise Conflict(f"The schedule '{schedule.name}' is paused; resume it first.")
    if (run := schedule_run_store.get_open(tx, schedule.id)) is not None and work.is_running(tx, schedule, run):
        raise Conflict(f"The schedule '{schedule.name}' is running; wait for {run.order_id or 'its tasks'} to end.")
    blackout = occurrence.load(tx, schedule.window_id).find_blackout(span.start, span.end)
    if blackout is not None and not request.force:
        force = Action.FORCE_SCHEDULE(schedule.name)
        raise Conflict(Advice.of(f"{blackout.reason} To start it anyway, run ", force, "."))
    manual = replace(schedule_run.new_run(schedule, span, "open"), occurrence=None)
    schedule = schedule_run.open_run(tx, schedule, manual, now)
    if (run := schedule_run_store.get_open(tx, schedule.id)) is not None and run.state != "open":
        raise Conflict(run.reason)
    audit.note(tx, "schedule.run", schedule.id, now, schedule.team_id, name=schedule.name, force=request.force)
    return advance(tx, schedule, now)


def _covering(tx: Tx, schedule: Schedule, now: datetime) -> Schedule:
    """Return a schedule that may cover more guests now, so that no page goes on saying that they are in none."""
    schedule_cover.resolve_findings(tx, schedule.team_id, now)
    return schedule
