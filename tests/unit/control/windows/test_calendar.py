"""Calendars through the reader's process and from a web server."""

import threading
from collections.abc import Iterator
from datetime import datetime, timedelta
from functools import partial
from http.server import HTTPServer, SimpleHTTPRequestHandler
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.control.schedules import conflict
from nanny_ops.control.schedules import tick as schedule_tick
from nanny_ops.control.windows import calendar as window_calendar
from nanny_ops.control.windows import window_service
from nanny_ops.errors import ValidationFailed
from tests.unit.control.cluster_site import PERSON
from tests.unit.control.schedules.site import HOUR, ScheduledFleet, window_request
from tests.unit.control.windows.test_ical_reader import calendar, vtimezone


@pytest.fixture
def url(tmp_path: Path) -> Iterator[str]:
    """Serve ``secret.ics`` of the test's directory."""
    with HTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=tmp_path)) as server:
        threading.Thread(target=server.serve_forever, args=[0.02]).start()
        yield f"http://127.0.0.1:{server.server_port}/secret.ics"
        server.shutdown()


async def test_a_url_is_followed_and_a_stale_copy_closes_the_window(
    night: ScheduledFleet, tmp_path: Path, url: str
) -> None:
    async def after(**time: int) -> Any:
        night.now += timedelta(**time)
        await schedule_tick.refresh_calendars(night.database, lambda: night.now)
        return night.call(window_service.page, 1, 0, "")[0][0]

    file = tmp_path / "secret.ics"
    file.write_bytes(calendar().encode())
    request = window_request(blackouts={"calendars": [{"url": url}]})
    request, calendars = await window_calendar.read_all(request, [], night.now)
    night.database.write_now(
        lambda tx: window_service.change(
            tx, PERSON, "night", request, night.now, calendars, check=conflict.check_window
        )
    )
    file.write_bytes(calendar("DTSTART;VALUE=DATE:20260201").encode("utf-8-sig"))
    assert (await after(hours=4)).next.start[:10] == "2026-02-02"
    file.unlink()
    shown = await after(hours=1)
    assert shown.next.start[:10] == "2026-02-02"
    assert len(shown.warnings) == 1
    assert "secret" not in repr(shown)
    assert ((await after(days=7)).next, night.told("window").count("calendar_failed")) == (None, 1)
    file.write_bytes(calendar().encode())
    shown = await after(hours=1)
    assert (shown.next.start[:10], shown.warnings) == ("2026-02-08", [])


async def test_two_files_may_define_one_zone_name_differently(now: datetime) -> None:
    event = "DTSTART;TZID=Customized Time Zone:20260201T120000|DURATION:PT1H"
    files = [
        {"content": calendar(event, head=vtimezone("Customized Time Zone", offset))} for offset in ("+0100", "+0300")
    ]
    _, (first, second) = await window_calendar.read_all(window_request(blackouts={"calendars": files}), [], now)
    assert first.events[0][0] - second.events[0][0] == 2 * HOUR * 10**6


@pytest.mark.parametrize(
    ("source", "advice"),
    [
        ({}, "either its url"),
        ({"digest": "0"}, "no calendar with"),
        ({"content": calendar("END:VTODO|END:X")}, "export it again"),
    ],
)
async def test_invalid_calendar_source_is_rejected_with_advice(
    now: datetime, source: dict[str, str], advice: str
) -> None:
    with pytest.raises(ValidationFailed, match=advice):
        await window_calendar.read_all(window_request(calendar=source), [], now)
