"""When a schedule lets its work proceed: its window, with pause, skip and run now."""

from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime, timedelta

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.schedule import INDEFINITELY
from nanny_ops.control.schedules.store import schedule_run_store, schedule_store
from nanny_ops.control.schedules.store.schedule_run_store import Run
from nanny_ops.control.schedules.store.schedule_store import Schedule
from nanny_ops.control.windows import occurrence
from nanny_ops.control.windows.occurrence import Occurrences, Span
from nanny_ops.protocol.text.clock import EPOCH

#: Time within which the scheduler opens a run for an occurrence that has started.
TICK = timedelta(seconds=5)
#: Time after which a run that has not begun shows a fault.
OVERDUE = timedelta(minutes=10)


def current_and_next(tx: Tx, schedule_id: str, now: datetime) -> tuple[Span | None, Span | None]:
    """Return the time that is open for a schedule's work and the next one; a deleted schedule has neither."""
    schedule = schedule_store.get(tx, schedule_id)
    if schedule is None:
        return None, None
    occurrences, run = occurrence.load(tx, schedule.window_id), schedule_run_store.get_open(tx, schedule_id)
    following = next(planned(schedule, occurrences, now), None)
    started = occurrences.current(now)
    if started and is_new(schedule, started) and not skip_reason(schedule, started.start):
        following = replace(started, start=min(now + TICK, started.end))
    if run is None or now < run.start_at or is_paused(schedule, now):
        return None, following
    end = end_of(schedule, run, started, now)
    return Span(run.start_at, end) if now < end else None, following


def planned(schedule: Schedule, occurrences: Occurrences, now: datetime) -> Iterator[Span]:
    """Yield the occurrences after now in which a schedule will run, with its blackouts, its pause and its skip.

    Only this function decides when the next run is; ``Schedule.next_at`` is its stored answer.
    """
    skip_at = skipped_start(schedule, occurrences, now)
    yield from (span for span in _unpaused(schedule, occurrences, now) if span.start != skip_at)


def is_overdue(schedule: Schedule, now: datetime) -> bool:
    """Return whether a run should have begun; each step of a schedule moves both of its times into the future."""
    if schedule.start_at is None or schedule.next_at is None:
        return False
    return max(schedule.start_at, schedule.next_at) < now - OVERDUE


def skipped_start(schedule: Schedule, occurrences: Occurrences, now: datetime) -> datetime | None:
    """Return the start that is to be skipped; a skip means the next occurrence, wherever an edit has moved that."""
    if schedule.skip_at is None or schedule.skip_at <= now:
        return None
    if is_paused(schedule, schedule.skip_at):  # it counts again if the pause ends early
        return schedule.skip_at
    return next((span.start for span in _unpaused(schedule, occurrences, now)), None)


def _unpaused(schedule: Schedule, occurrences: Occurrences, now: datetime) -> Iterator[Span]:
    if schedule.paused_until != INDEFINITELY:
        yield from occurrences.allowed_after(max(now, (schedule.paused_until or EPOCH) - TICK))


def end_of(schedule: Schedule, run: Run, current: Span | None, now: datetime) -> datetime:
    """Return when an open run ends; it follows changes of its window, whose open occurrence is ``current``."""
    end = run.end_at
    if run.occurrence is None or now < run.start_at or end <= now:
        return end
    if current is None:
        return now
    return end if is_new(schedule, current) else current.end


def is_new(schedule: Schedule, span: Span) -> bool:
    """Return whether the scheduler has yet to decide about an occurrence."""
    return schedule.start_at is not None and span.start >= schedule.start_at


def is_paused(schedule: Schedule, instant: datetime) -> bool:
    """Return whether a schedule is paused at an instant."""
    return instant < (schedule.paused_until or EPOCH)


def is_paused_by_id(tx: Tx, schedule_id: str, now: datetime) -> bool:
    """Return whether a schedule is paused now; a deleted one is not."""
    return (schedule := schedule_store.get(tx, schedule_id)) is not None and is_paused(schedule, now)


def is_run_by_hand(tx: Tx, schedule_id: str) -> bool:
    """Return whether a schedule's open run is no occurrence of its window."""
    return (run := schedule_run_store.get_open(tx, schedule_id)) is not None and run.occurrence is None


def skip_reason(schedule: Schedule, start: datetime) -> str:
    """Return why a schedule skips the occurrence with this start, else an empty text."""
    if is_paused(schedule, start):
        return "The schedule is paused."
    return "Skipped on request." if start == schedule.skip_at else ""
