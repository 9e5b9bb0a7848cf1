"""Calendars of windows: fetched and expanded when a window is saved, and again from time to time."""

import asyncio
import hashlib
import json
import sys
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial

from nanny_ops.control.db.database import Database
from nanny_ops.control.support import outbound
from nanny_ops.control.windows import calendar_url, local_time, window_service
from nanny_ops.control.windows import store as window_store
from nanny_ops.control.windows.store import START, Calendar
from nanny_ops.errors import NannyError, ValidationFailed
from nanny_ops.machine.run import run
from nanny_ops.protocol.text.clock import micros
from nanny_ops.protocol.text.text_file import decode_ical
from nanny_ops.protocol.window import MAX_CALENDAR, MAX_DURATION, CalendarSource, WindowRequest

#: How far ahead events are expanded, and after which time that is repeated.
HORIZON, EXPAND_INTERVAL = timedelta(days=3 * 366), timedelta(days=30)
#: How often a URL is fetched, and how long its last copy counts while that fails.
FETCH_INTERVAL, STALE = timedelta(hours=1), timedelta(days=7)
#: Seconds that the reader may take on a busy machine; it limits its own CPU time.
DEADLINE = 120
_READERS = ThreadPoolExecutor(2, thread_name_prefix="calendar")


async def read_all(
    request: WindowRequest, stored: Sequence[Calendar], now: datetime
) -> tuple[WindowRequest, list[Calendar]]:
    """Read the calendars of a request; return it without their files and URLs, and them. Raises ValidationFailed."""
    found = []
    for position, source in enumerate([request.calendar, *request.blackouts.calendars]):
        field = "calendar" if position == START else "blackouts.calendars"
        try:
            if source is not None:
                calendar = replace(await _resolve(source, stored, now), position=position, summary=source.summary)
                found.append(await _expand(calendar, request.time_zone, now))
        except NannyError as error:
            raise ValidationFailed(f"{field}: {error.problem}", field=field) from None
    shown = {
        item.position: CalendarSource(url=_origin(item), summary=item.summary, digest=item.digest) for item in found
    }
    start = shown.pop(START, None)
    return replace(request, calendar=start, blackouts=replace(request.blackouts, calendars=[*shown.values()])), found


async def refresh_stale(database: Database, clock: Callable[[], datetime]) -> None:
    """Read each calendar again that is due; one that cannot be read keeps its events."""
    while old := await database.read(lambda tx: window_store.stale_calendar(tx, clock())):
        if window := await database.read(partial(window_store.get, key=old.window_id)):
            new = await _refresh(database, old, window.definition.time_zone, clock())
            await database.write(partial(window_service.update_calendar, window=window, old=old, new=new, now=clock()))


async def _refresh(database: Database, old: Calendar, time_zone: str, now: datetime) -> Calendar:
    later = now + FETCH_INTERVAL
    try:
        if old.note is None:  # expanded by unknown rules; the stored copy may be all there is
            with suppress(ValidationFailed):
                old = await _expand(old, time_zone, now)
        url = await database.read(partial(calendar_url.unseal, calendar=old))
        new = replace(old, content=await _fetch(url) if url else old.content, read_at=now, error="")
        if old.note is not None and new.content == old.content and old.known_until > now + HORIZON - EXPAND_INTERVAL:
            return replace(new, refresh_at=later)
        return await _expand(new, time_zone, now)
    except NannyError as error:
        known_until = old.read_at + STALE if old.url else old.known_until
        return replace(old, error=error.message, refresh_at=later, known_until=known_until)


async def _resolve(source: CalendarSource, stored: Sequence[Calendar], now: datetime) -> Calendar:
    if source.digest and not source.content:
        kept = next((item for item in stored if item.digest == source.digest), None)
        if kept is None:
            raise ValidationFailed("the window has no calendar with this digest; give its url or content instead.")
        if source.url in {"", _origin(kept)}:
            return kept
    if bool(source.url) == bool(source.content):
        raise ValidationFailed("give either its url or its content.")
    url = source.url and outbound.check_url(source.url)
    sent = (source.url or source.content).encode(errors="replace")
    content = await _fetch(url) if url else decode_ical(sent)
    digest = hashlib.sha256(sent).hexdigest()
    return Calendar(position=START, digest=digest, url=url, content=content, read_at=now)


async def _fetch(url: str) -> str:
    return decode_ical(await outbound.fetch(url, cap=MAX_CALENDAR))


async def _expand(calendar: Calendar, time_zone: str, now: datetime) -> Calendar:
    since, until = micros(now - timedelta(seconds=MAX_DURATION)), micros(now + HORIZON)
    zone = local_time.find_zone(time_zone).key
    request = json.dumps([calendar.content, calendar.summary, zone, since, until, calendar.position != START])
    argv = [sys.executable, "-P", "-Wignore", "-m", "nanny_ops.control.windows.ical_reader"]
    read = partial(run, argv, timeout=DEADLINE, stdin=request.encode())
    done = await asyncio.get_running_loop().run_in_executor(_READERS, read)
    if done.exit_code != 0:
        raise ValidationFailed("it takes too long to read; remove events that repeat very often or never occur.")
    answer = json.loads(done.stdout)
    if "error" in answer:
        raise ValidationFailed(answer["error"])
    return replace(
        calendar,
        events=answer["events"],
        note=answer["note"],
        known_until=calendar.known_until if calendar.error else now + HORIZON,
        refresh_at=now + (FETCH_INTERVAL if calendar.url else EXPAND_INTERVAL),
    )


def _origin(calendar: Calendar) -> str:
    return calendar.url and outbound.origin(calendar.url)
