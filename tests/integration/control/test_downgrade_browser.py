"""The way from a regression to its downgrade, in Chromium on a phone."""

from datetime import datetime

import pytest
from fastapi.testclient import TestClient
from playwright.sync_api import Locator, Page, Route, expect

from tests.support.console import PHONE, OpenConsole, check_page
from tests.support.operator_client import EMAIL, PASSWORD
from tests.unit.control.downgrades.site import SOURCES
from tests.unit.control.downgrades.test_effect import Sparing

URL = "http://localhost"
LONG_NAME = "libapplication.with.a.long.name.and.no.hyphen"


@pytest.fixture
def page(fleet: TestClient, open_console: OpenConsole) -> Page:
    """A tab whose requests the app of ``fleet`` answers, which has the clock of the scripted node."""
    client = TestClient(fleet.app, base_url=URL)
    client.post("/console/sign-in", data={"email": EMAIL, "password": PASSWORD}).raise_for_status()

    def answer(route: Route) -> None:
        if route.request.resource_type not in {"document", "stylesheet", "image", "font"}:
            route.abort()  # the scripts would open a stream, which this client cannot serve
            return
        found = client.get(route.request.url)
        route.fulfill(status=found.status_code, content_type=found.headers["Content-Type"], body=found.content)

    tab = open_console(URL, "")
    tab.context.route("**/*", answer)
    tab.set_viewport_size(PHONE)
    return tab


def check(page: Page, name: str, wanted: Locator) -> None:
    """Check a page, and that no edge cuts an element off; a table scrolls on its own, so the page would still fit."""
    wanted.evaluate("element => scrollBy(0, element.getBoundingClientRect().top - 200)")
    expect(wanted).to_be_in_viewport(ratio=0.99)
    check_page(page, name)
    page.set_viewport_size(PHONE)


def test_a_regression_and_its_downgrade_can_be_read_on_a_phone(
    fleet: TestClient, now: datetime, monkeypatch: pytest.MonkeyPatch, page: Page
) -> None:
    monkeypatch.setitem(SOURCES, LONG_NAME, [LONG_NAME])
    node = Sparing(fleet, now)
    monkeypatch.setitem(vars(fleet.app.state.control), "clock", lambda: node.now)
    node.monday("nginx")
    guest = "/console/guests/" + fleet.get("/api/proxmox/guests?vmid=100").json()["items"][0]["id"]
    page.goto("/console")
    check(page, "overview-regression", page.locator(".nights tbody th").get_by_text("regression"))

    page.goto(guest)
    page.locator("#story").get_by_role("link", name="Downgrade…").click()
    page.get_by_role("link", name="Search for the cause…").click()
    check(page, "downgrade-plan", page.get_by_role("button", name="Start the search"))
    page.goto(f"{guest}/downgrade")
    check(page, "downgrade-list", page.get_by_role("link", name="Downgrade…").first)

    page.goto(f"/console/downgrades/{node.downgrade('nginx')['id']}")
    check(page, "downgrade-result", page.get_by_text("not yet in effect"))

    page.goto(guest)
    expect(page.locator("#story p:visible")).to_contain_text(["egression", "not yet in effect", "unit=docker.service"])
    expect(page.locator("#story dt:visible")).to_have_text(["Status", "Failure", "Action"])
    expect(page.locator("#story [data-field=failure]")).to_contain_text("/cart fails")
    check(page, "guest-downgraded", page.locator("#story"))
    page.locator("#story summary").click()
    expect(page.locator("#story [data-field=cause]")).to_be_visible()
