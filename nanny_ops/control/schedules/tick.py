"""The scheduler's ticks. At rest each is one indexed query."""

import asyncio
from collections.abc import Callable
from datetime import datetime

import structlog

from nanny_ops.control.db.database import Database
from nanny_ops.control.fleet import fresh_reading
from nanny_ops.control.schedules import reading as schedule_reading
from nanny_ops.control.schedules import run as schedule_run
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.control.windows import calendar as window_calendar
from nanny_ops.control.windows import store as window_store

log = structlog.get_logger()


async def advance_schedules(database: Database, clock: Callable[[], datetime]) -> None:
    """Advance the schedules that are due, each in a transaction of its own."""
    while keys := await database.read(lambda tx: schedule_store.due(tx, clock())):
        # All at once, so that one slow agent is waited for once. A schedule that fails here is logged by its step.
        await asyncio.gather(*(_read_afresh(database, key, clock) for key in keys), return_exceptions=True)
        for key in keys:
            await _advance(database, key, clock)


async def refresh_calendars(database: Database, clock: Callable[[], datetime]) -> None:
    """Read the calendars again that are due."""
    if await database.read(lambda tx: window_store.stale_calendar(tx, clock())):
        await window_calendar.refresh_stale(database, clock)


async def _read_afresh(database: Database, key: str, clock: Callable[[], datetime]) -> None:
    agent_ids = await database.read(lambda tx: schedule_reading.agents_for_tick(tx, key, clock()))
    await fresh_reading.ask_and_wait(database, clock, agent_ids, schedule_reading.PATIENCE)


async def _advance(database: Database, key: str, clock: Callable[[], datetime]) -> None:
    try:
        await database.write(lambda tx: schedule_run.advance_by_id(tx, key, clock()))
    except Exception as error:
        log.error("schedule not advanced", schedule=key, exc_info=error)
        await database.write(lambda tx: schedule_run.postpone(tx, key, clock()))
