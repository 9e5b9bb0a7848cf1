"""The scheduler's step for one schedule: close what has ended, record what was missed, open what has started."""

import uuid
from dataclasses import replace
from datetime import datetime, timedelta
from itertools import islice, takewhile

from nanny_ops.control.db.database import Tx
from nanny_ops.control.schedules import offline_order, work
from nanny_ops.control.schedules import span as schedule_span
from nanny_ops.control.schedules.store import schedule_run_store, schedule_store
from nanny_ops.control.schedules.store.schedule_run_store import Run
from nanny_ops.control.schedules.store.schedule_store import Schedule
from nanny_ops.control.windows import definition, occurrence
from nanny_ops.control.windows.occurrence import Occurrences, Span
from nanny_ops.protocol.action import Action
from nanny_ops.protocol.text.clock import TICK, stamp

SCHEDULES = definition.Definitions(
    "schedule", Action.LIST_SCHEDULES, schedule_store.find, reserved=("calendar", "calendar.ics")
)
#: Maximum occurrences recorded after an outage.
MAX_MISSED = 100
MISSED = (
    "The control plane was not running during the window, the clock jumped past the window, or a database restore "
    "lost the run."
)
#: A time that has passed by less than this when it is set means now.
JUST_NOW = timedelta(minutes=5)
PASSED = "The start time had already passed when it was set; run the schedule to start now."


def advance_due(tx: Tx, now: datetime) -> None:
    """Advance all schedules that are due, in the caller's transaction."""
    while keys := schedule_store.due(tx, now):
        for key in keys:
            advance_by_id(tx, key, now)


def advance_by_id(tx: Tx, key: str, now: datetime) -> Schedule | None:
    """Lock and advance a schedule, unless it was deleted."""
    if (schedule := schedule_store.get(tx, key)) is not None:
        definition.lock(tx, schedule.team_id)
        schedule = schedule_store.get(tx, key)
    return schedule and advance(tx, schedule, now)


def advance_if_due(tx: Tx, schedule: Schedule, now: datetime) -> Schedule:
    """Advance a schedule ahead of the scheduler, with its team locked."""
    due = schedule.due_at is not None and schedule.due_at <= now
    return advance(tx, schedule, now) if due else schedule


def postpone(tx: Tx, key: str, now: datetime) -> None:
    """Retry a schedule whose step has failed in a minute, so that it does not block others."""
    if (schedule := schedule_store.get(tx, key)) is not None:
        schedule_store.change(tx, schedule, due_at=now + timedelta(minutes=1), checked_at=now)


def has_passed(current: Span | None, now: datetime) -> bool:
    """Return whether a time that is set now is too late for the open occurrence.

    Whoever chooses "sat 02:00" on Saturday at five means next week, and does not expect reboots at breakfast.
    """
    return current is not None and now - current.start > JUST_NOW


def advance(tx: Tx, schedule: Schedule, now: datetime, *, sets_time: bool = False) -> Schedule:
    """Advance a schedule to the current time, with its team locked; idempotent. ``sets_time``: a request has one."""
    occurrences = occurrence.load(tx, schedule.window_id)
    current = occurrences.current(now)
    if schedule.checked_at > now + schedule_store.SKEW:
        schedule_run_store.remove_future(tx, schedule.id, now)
    _follow_window(tx, schedule, current, now)
    schedule = _record_missed(tx, schedule, occurrences, current, now)
    if current and sets_time and has_passed(current, now) and _is_undecided(tx, schedule, current, now):
        _record(tx, schedule, new_run(schedule, current, "skipped", PASSED), now)
    if current is not None and _is_undecided(tx, schedule, current, now):
        # An edit may have moved the occurrence that was to be skipped to now.
        moved = schedule.skip_at is not None and schedule.skip_at > now and not schedule_span.is_paused(schedule, now)
        schedule = replace(schedule, skip_at=current.start) if moved else schedule
        if reason := schedule_span.skip_reason(schedule, current.start):
            _record(tx, schedule, new_run(schedule, current, "skipped", reason), now)
        else:
            schedule = open_run(tx, schedule, new_run(schedule, current, "open"), now)
    if schedule.paused_until is not None and schedule.paused_until <= now:
        schedule = schedule_store.change(tx, schedule, paused_until=None)
        SCHEDULES.emit(tx, schedule, "resumed", now)
    return _plan(tx, schedule, occurrences, now)


def new_run(schedule: Schedule, span: Span, state: str, reason: str = "") -> Run:
    """Return the run of an occurrence, not yet stored."""
    return Run(
        id=f"occurrence-{uuid.uuid4()}",
        team_id=schedule.team_id,
        schedule_id=schedule.id,
        name=schedule.name,
        occurrence=span.start,
        start_at=span.start,
        end_at=span.end,
        state=state,
        reason=reason,
    )


def open_run(tx: Tx, schedule: Schedule, run: Run, now: datetime) -> Schedule:
    """Open a run, replacing one that is still open, and start or continue the schedule's work."""
    if (earlier := schedule_run_store.get_open(tx, schedule.id)) is not None:
        close_run(tx, schedule, earlier, now, "The next run took over.")
    schedule_run_store.add(tx, run := replace(run, is_open=True))
    run = schedule_run_store.change(tx, run, **work.start(tx, schedule, run, now)._asdict())
    _emit(tx, schedule, run, "opened" if run.state == "open" else run.state, now)
    return schedule if run.state != "open" else schedule_store.change(tx, schedule, last_at=now)


def close_run(tx: Tx, schedule: Schedule, run: Run, now: datetime, reason: str = "") -> None:
    """Close a run; running orders finish."""
    state, end = "closed" if run.state == "open" else run.state, max(run.start_at, min(run.end_at, now))
    run = schedule_run_store.change(
        tx, run, is_open=False, state=state, end_at=end, reason=f"{run.reason} {reason}".strip()
    )
    if running := offline_order.stop(tx, run, "The window closed.", now):
        sentence = f"Tasks that are still running and are allowed to finish: {running}."
        _emit(tx, schedule, replace(run, reason=sentence), "overrun", now)
    _emit(tx, schedule, run, "closed", now)


def _follow_window(tx: Tx, schedule: Schedule, current: Span | None, now: datetime) -> None:
    if (run := schedule_run_store.get_open(tx, schedule.id)) is None:
        return
    end = schedule_span.end_of(schedule, run, current, now)
    if end <= now:
        close_run(
            tx, schedule, run, now, "The window closed because its definition was changed." if now < run.end_at else ""
        )
    elif end != run.end_at:
        schedule_run_store.change(tx, run, end_at=end)
        if end < run.end_at:
            offline_order.stop(tx, run, "The window was shortened.", now)


def _is_undecided(tx: Tx, schedule: Schedule, span: Span, now: datetime) -> bool:
    """Return whether an occurrence needs a run; one that an edit has moved keeps the run that it has."""
    if schedule_run_store.of_occurrence(tx, schedule.id, span.start) is not None:
        return False
    if schedule_span.is_new(schedule, span):
        return True
    return not schedule_run_store.between(tx, schedule.id, span.start, now + schedule_store.SKEW, 1)


def _record_missed(
    tx: Tx, schedule: Schedule, occurrences: Occurrences, current: Span | None, now: datetime
) -> Schedule:
    """Record the occurrences that passed since the last step, with one event for all that were missed."""
    if schedule.start_at is None or schedule.start_at > now:
        return schedule
    started = takewhile(lambda span: span.start <= now, occurrences.allowed_after(schedule.start_at - TICK))
    missed = []
    for span in islice(started, MAX_MISSED):
        if (
            span != current
            and span.end <= now
            and schedule_run_store.of_occurrence(tx, schedule.id, span.start) is None
        ):
            reason = schedule_span.skip_reason(schedule, span.start)
            schedule_run_store.add(
                tx, run := new_run(schedule, span, "skipped" if reason else "missed", reason or MISSED)
            )
            missed += [] if reason else [run]
    if not missed:
        return schedule
    _emit(tx, schedule, missed[-1], "missed", now, count=len(missed))
    return schedule_store.change(tx, schedule, missed=schedule.missed + len(missed))


def _plan(tx: Tx, schedule: Schedule, occurrences: Occurrences, now: datetime) -> Schedule:
    """Store the next times of a schedule, and pass the open run to its work."""
    run = schedule_run_store.get_open(tx, schedule.id)
    schedule = replace(schedule, skip_at=schedule_span.skipped_start(schedule, occurrences, now))
    start_at = _start(next(occurrences.allowed_after(now), None))
    next_at = _start(next(schedule_span.planned(schedule, occurrences, now), None))
    schedule = schedule_store.change(
        tx, schedule, checked_at=now, start_at=start_at, next_at=next_at, skip_at=schedule.skip_at
    )
    ask_at = work.request_early_approval(tx, schedule, now) if run is None else None
    work.follow(tx, schedule, None if schedule_span.is_paused(schedule, now) else run, now)
    times = (start_at, ask_at, schedule.paused_until, run.end_at if run else None)
    return schedule_store.change(tx, schedule, due_at=min(filter(None, times), default=None))


def _start(span: Span | None) -> datetime | None:
    return None if span is None else span.start


def _record(tx: Tx, schedule: Schedule, run: Run, now: datetime) -> None:
    schedule_run_store.add(tx, run)
    _emit(tx, schedule, run, run.state, now)


def _emit(tx: Tx, schedule: Schedule, run: Run, event: str, now: datetime, **more: int) -> None:
    detail = {"run_id": run.id, "start": stamp(run.start_at), "end": stamp(run.end_at), **more}
    SCHEDULES.emit(tx, schedule, event, now, **detail, reason=run.reason, **work.order_ids(run))
