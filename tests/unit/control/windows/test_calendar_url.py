"""The URL of a calendar is not stored in clear, also if an earlier release has done so."""

import base64
import hashlib
import threading
from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

import pytest
from sqlalchemy import select, update

from nanny_ops.control.db.tables.schedule import window_calendars, windows
from nanny_ops.control.schedules import conflict
from nanny_ops.control.schedules import tick as schedule_tick
from nanny_ops.control.windows import calendar as window_calendar
from nanny_ops.control.windows import calendar_url, window_service
from nanny_ops.control.windows import store as window_store
from nanny_ops.protocol.text.clock import EPOCH, micros
from tests.unit.control.cluster_site import PERSON
from tests.unit.control.migrations.site import upgrade_from
from tests.unit.control.schedules.site import ScheduledFleet, window_request
from tests.unit.control.windows.test_ical_reader import calendar

HOLIDAY = calendar("DTSTART;VALUE=DATE:20260201|DTEND;VALUE=DATE:20260201")


class Protected(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        known = self.headers["Authorization"] == f"Basic {base64.b64encode(b'ops:hunter2').decode()}"
        self.send_response(200 if known and self.path == "/private-path" else 401)
        self.end_headers()
        self.wfile.write(HOLIDAY.encode())


@pytest.fixture
def url() -> Iterator[str]:
    with HTTPServer(("127.0.0.1", 0), Protected) as server:
        threading.Thread(target=server.serve_forever, args=[0.02]).start()
        yield f"http://ops:hunter2@127.0.0.1:{server.server_port}/private-path"
        server.shutdown()


async def save(night: ScheduledFleet, source: dict[str, str]) -> None:
    request, found = await window_calendar.read_all(window_request(blackouts={"calendars": [source]}), [], night.now)
    night.database.write_now(
        lambda tx: window_service.change(tx, PERSON, "night", request, night.now, found, check=conflict.check_window)
    )


async def refreshed(night: ScheduledFleet, **columns: Any) -> Any:
    """Return the window after its calendar was changed in the database and read again."""
    night.database.write_now(
        lambda tx: tx.connection.execute(update(window_calendars).values(refresh_at=EPOCH, **columns))
    )
    await schedule_tick.refresh_calendars(night.database, lambda: night.now)
    return night.call(window_service.page, 1, 0, "")[0][0]


def has_secret(night: ScheduledFleet) -> bool:
    tables = (windows, window_calendars)
    rows = repr(night.database.read_now(lambda tx: [tx.connection.execute(select(table)).all() for table in tables]))
    return "hunter2" in rows or "private-path" in rows


async def test_a_url_is_encrypted_and_still_fetched(night: ScheduledFleet, url: str) -> None:
    await save(night, {"url": url})
    assert not has_secret(night)
    assert (await refreshed(night)).warnings == []
    assert (
        night.database.read_now(
            lambda tx: calendar_url.unseal(tx, window_store.stale_calendar(tx, datetime.max.replace(tzinfo=UTC)))
        )
        == url
    )


async def test_a_url_of_an_earlier_release_is_encrypted(night: ScheduledFleet, url: str) -> None:
    await save(night, {"url": url})
    night.database.write_now(lambda tx: tx.connection.execute(update(window_calendars).values(url=url, sealed="")))
    upgrade_from(night.database, "0066")
    assert not has_secret(night)
    assert (await refreshed(night, note=None)).warnings == []


async def test_an_invalid_url_does_not_stop_the_upgrade(night: ScheduledFleet, url: str) -> None:
    await save(night, {"url": url})
    odd = update(window_calendars).values(url="http://a:port/", sealed="")
    night.database.write_now(lambda tx: tx.connection.execute(odd))
    upgrade_from(night.database, "0066")
    assert night.database.read_now(lambda tx: tx.connection.scalar(select(window_calendars.c.url))) == "http://a:port/"


async def test_another_key_is_named(night: ScheduledFleet, url: str) -> None:
    await save(night, {"url": url})
    assert "another secret_key; give the URL again" in (await refreshed(night, sealed="00" * 40)).warnings[0]


async def test_the_events_of_an_earlier_release_are_read_again(night: ScheduledFleet) -> None:
    await save(night, {"content": HOLIDAY})
    night.now = night.now.replace(hour=12)
    midnight = micros(night.now.replace(month=2, day=1, hour=0))
    assert (await refreshed(night, events=[[midnight, midnight, ""]], note=None)).next.start[:10] == "2026-02-02"


async def test_a_viewer_gets_no_digest_of_a_url_with_a_password(night: ScheduledFleet, url: str) -> None:
    def digests(role: str) -> set[str]:
        person = replace(PERSON, roles=dict.fromkeys(PERSON.roles, role))
        listed = night.database.read_now(lambda tx: window_service.page(tx, person, 1, 0, "", night.now))[0][0]
        one = night.database.read_now(lambda tx: window_service.load(tx, person, "night"))[1].window
        return {window.blackouts.calendars[0].digest for window in (listed, one)}

    await save(night, {"url": url})
    assert (digests("viewer"), digests("operator")) == ({""}, {hashlib.sha256(url.encode()).hexdigest()})
    await refreshed(night, url=url.replace("ops:hunter2@", ""), sealed="")
    assert digests("viewer") == digests("operator")
