"""When a rollout may work: in its schedule's runs, in its window, until a time, or always."""

from collections.abc import Iterator
from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders.store.order_store import NEVER
from nanny_ops.control.rollouts.store.rollout_store import Progress
from nanny_ops.control.schedules import span as schedule_span
from nanny_ops.control.windows import window_service
from nanny_ops.control.windows.occurrence import Span
from nanny_ops.protocol.text.clock import TICK


def current_and_next(tx: Tx, progress: Progress, now: datetime) -> tuple[Span | None, Span | None]:
    """Return the window that is open and the next one."""
    if progress.schedule_id:
        return schedule_span.current_and_next(tx, progress.schedule_id, now)
    if progress.window_id:
        return window_service.current_and_next(tx, progress.window_id, now)
    end = progress.until or NEVER
    return Span(now, end) if now < end else None, None


def is_paused(tx: Tx, progress: Progress, now: datetime) -> bool:
    """Return whether a rollout belongs to a schedule that is paused."""
    return bool(progress.schedule_id) and schedule_span.is_paused_by_id(tx, progress.schedule_id, now)


def is_run_by_hand(tx: Tx, progress: Progress) -> bool:
    """Return whether a rollout belongs to a schedule that a user has told to run now."""
    return bool(progress.schedule_id) and schedule_span.is_run_by_hand(tx, progress.schedule_id)


def waits_until(tx: Tx, progress: Progress, now: datetime) -> datetime:
    """Return until when a rollout waits for the window of a guest; one that somebody has started now does not wait."""
    if not (progress.schedule_id or progress.window_id) or is_run_by_hand(tx, progress):
        return now
    current, _ = current_and_next(tx, progress, now)
    return max(now, current.end - TICK) if current else now


def upcoming(tx: Tx, progress: Progress, now: datetime, limit: int) -> Iterator[Span]:
    """Yield the next windows, the open one first."""
    for _ in range(limit):
        current, following = current_and_next(tx, progress, now)
        if (span := current or following) is None:
            return
        yield span
        now = span.end
