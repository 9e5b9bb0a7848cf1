"""Schedules that have no run, and so no report that could tell of it."""

from collections.abc import Iterator
from datetime import datetime, timedelta
from functools import partial

from nanny_ops.control.accounts.store import audit_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.schedule import INDEFINITELY
from nanny_ops.control.installation.problem import SOON, Problem
from nanny_ops.control.schedules import span as schedule_span
from nanny_ops.control.schedules.store import schedule_run_store, schedule_store
from nanny_ops.control.schedules.store.schedule_store import Schedule
from nanny_ops.control.windows import occurrence
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.text.clock import EPOCH

#: After this time, a pause without an end may have been forgotten.
LONG_PAUSE = timedelta(days=30)


def find(tx: Tx, team_id: str, now: datetime) -> Iterator[Problem]:
    """Yield the problems of a team's schedules."""
    for schedule in schedule_store.filter_by(tx, team_id=team_id):
        yield from _of_schedule(tx, schedule, now)


def _of_schedule(tx: Tx, schedule: Schedule, now: datetime) -> Iterator[Problem]:
    problem = partial(Problem, subject=schedule.id, path=f"/console/schedules/{schedule.id}", announce_after=SOON)
    title, name = f"Schedule {schedule.name}", schedule.name
    remove = Advice.of(". If it is no longer needed, run ", Action.REMOVE_SCHEDULE(name), ".")
    if schedule.paused_until == INDEFINITELY:
        if now - (since := _paused_at(tx, schedule)) > LONG_PAUSE:
            advice = Advice.of(
                f"The schedule was paused on {since:%Y-%m-%d}. Run ", Action.RESUME_SCHEDULE(name), remove
            )
            title = f"{title} is still paused"
            yield problem(code="schedule_paused", tone="warn", title=title, advice=advice)
        return
    if schedule_span.is_overdue(schedule, now):
        advice = Advice.of(
            "The schedule's run did not start. On the control plane, 'journalctl -u nanny-ops -n 100' shows the cause."
        )
        yield problem(code="schedule_overdue", tone="bad", title=f"{title} is overdue", advice=advice)
    occurrences = occurrence.load(tx, schedule.window_id)
    window = occurrences.window.name
    if unread := next((calendar for calendar in occurrences.calendars if calendar.error), None):
        option = "--blackout-calendar" if unread.position else "--calendar"
        cause = f"The schedule has no run after {unread.known_until:%Y-%m-%d}. The error is: {unread.error}"
        advice = Advice.of("If the calendar has moved, run ", Action.CHANGE_WINDOW(window, option, "URL"), ".")
        title = f"{title} cannot read its calendar"
        if unread.known_until > now:  # the failure has an event of its own
            yield problem(
                code="calendar_unread", tone="warn", title=title, cause=cause, advice=advice, announce_after=None
            )
        else:
            yield problem(code="calendar_unread", tone="bad", title=title, cause=cause, advice=advice)
    elif schedule.next_at is None and not occurrences.window.at and not schedule_run_store.get_open(tx, schedule.id):
        advice = Advice.of(
            "Its calendar or rule has run out, or blackouts cover the rest. Add dates, or give it a time, as with ",
            Action.CHANGE_SCHEDULE(name, "sat", "02:00"),
            remove,
        )
        yield problem(code="schedule_ended", tone="warn", title=f"{title} has no further run", advice=advice)


def _paused_at(tx: Tx, schedule: Schedule) -> datetime:
    """Return when a schedule was last paused, which only the audit log keeps."""
    wanted = audit_store.Filter(teams=None, action="schedule.pause", object=schedule.id)
    rows, _ = audit_store.page(tx, wanted, 1, 0)
    return EPOCH + timedelta(microseconds=rows[0].at) if rows else schedule.updated_at
