"""A page shows all its times in the browser's time zone, and quotes logs unchanged."""

import html
import re
from collections.abc import Iterator
from datetime import timedelta
from zoneinfo import ZoneInfo

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.console import page_times
from nanny_ops.protocol.text.clock import stamp
from tests.fakes.packaged_fleet import PackagedFleet
from tests.support import time_zones
from tests.support.routers import CONSOLE_ROUTES
from tests.unit.control.downgrades.conftest import node  # noqa: F401  a fixture
from tests.unit.control.downgrades.test_golden_messages import Debian, fail_later, roll_back_a_patch, web1  # noqa: F401
from tests.unit.control.schedules.test_hold_list import held, sim  # noqa: F401  fixtures

#: Files, streams and the manual, whose examples are fixed.
NO_PAGE = re.compile(r"\.(csv|json|ics)$|/(live|static|manual|sign-in|{path:path})")
ROUTES = [route for route in CONSOLE_ROUTES if "GET" in route.methods and not NO_PAGE.search(route.path)]


def pages(console: TestClient) -> Iterator[tuple[str, str]]:
    """Yield the address and the HTML of up to three linked pages of each kind."""
    waiting, seen = ["/console"], {"/console": {"/console"}}
    while waiting:
        answer = console.get(path := waiting.pop(0))
        assert answer.status_code == 200, path
        yield path, answer.text
        for link in map(html.unescape, re.findall(r'href="(/[^"#]*)', answer.text)):
            address = link.partition("?")[0]
            route = next((one.path for one in ROUTES if one.path_regex.match(address)), None)
            if (
                route
                and not NO_PAGE.search(address)
                and address not in (alike := seen.setdefault(route, set()))
                and len(alike) < 3
            ):
                alike.add(address)
                waiting.append(link)


@pytest.mark.parametrize("failure", ["rollback", "regression"])
def test_no_page_mixes_time_zones(web1: Debian, console: TestClient, failure: str) -> None:  # noqa: F811
    if failure == "rollback":
        roll_back_a_patch(web1)
    else:
        fail_later(web1, "openssl")
    web1.http.put(
        "/api/pause", json={"reason": "a move", "until": stamp(web1.now + timedelta(days=1))}
    ).raise_for_status()
    console.cookies["nanny_zone"] = "Europe/Berlin"
    zones = {path: time_zones.of_page(text) for path, text in pages(console)}
    assert len(zones) > 20
    assert {path: found for path, found in zones.items() if found != {"CET"}} == {}


@pytest.mark.parametrize("query", ["", "?full=1"])
def test_the_report_of_a_run_is_in_the_browsers_zone(held: PackagedFleet, console: TestClient, query: str) -> None:  # noqa: F811
    console.cookies["nanny_zone"] = "Asia/Tokyo"
    page = console.get(f"/console/reports{query}").text
    assert "Next run: " in page
    assert "Data loss" in page
    assert time_zones.of_page(page) == {"JST"}


def test_logs_commands_and_form_values_are_not_converted() -> None:
    at = "2027-01-31 02:00 UTC"
    kept = f'<pre>a <b>{at}</b></pre><code>{at}</code><input value="{at}"><textarea>\n{at}</textarea>'
    shown = page_times.in_zone(f"<p>since {at}</p>{kept}<p>{at}</p>", ZoneInfo("Asia/Tokyo"))
    assert shown == f"<p>since 2027-01-31 11:00 JST</p>{kept}<p>2027-01-31 11:00 JST</p>"
