"""In Chromium: from the empty console to the first night, and changing schedules, windows and holds."""

from collections.abc import Iterator
from datetime import timedelta

import pytest
from playwright.sync_api import Page, expect

from nanny_ops.protocol.text.clock import now
from tests.integration.control.conftest import Server, enrol_by, make_server, sign_in
from tests.support import run_tasks
from tests.support.console import OpenConsole, check_page, confirm
from tests.support.console_site import Reporter
from tests.support.tiers import is_full

#: The start of a night that is never open during the test, and a day on which it is blacked out.
START, FREEZE = f"{(now().hour + 12) % 24:02}:00", f"{now() + timedelta(days=3):%F}"


@pytest.fixture
def plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    server = make_server(tmp_path_factory.mktemp("night") / "data", NANNY_SURVEY_HOURS="0")
    server.start()
    try:
        yield server
    finally:
        server.stop()


def press(page: Page, name: str, role: str = "button") -> None:
    with page.expect_navigation():
        page.get_by_role(role, name=name, exact=True).first.click()


def look_at(page: Page, name: str) -> None:
    """Check and save a page in the full tier; the other one checks each page once, in tests/e2e."""
    if is_full():
        check_page(page, name)


def test_first_schedule_can_be_set_up_and_changed_in_the_browser(plane: Server, open_console: OpenConsole) -> None:
    page = open_console(plane.url, "operator@example.com", timezone_id="UTC")
    page.goto("/console")
    step = page.locator("#first-steps [aria-current]")
    expect(step).to_contain_text("Join a node")
    look_at(page, "first-steps-empty")
    with sign_in(plane, "admin") as api, (agent := enrol_by(plane, api, "pve1")).client:
        node = Reporter(agent.client)
        node.report(now(), 3)
        expect(step).to_contain_text("See the updates")
        for task in run_tasks.start(api, run_tasks.DRY_RUN, 3)[1]:
            node.finish(task["id"], "curl", "openssl")
        expect(step).to_contain_text("Patch one guest")
        look_at(page, "first-steps")
        press(page, "Try it on app-1000", "link")
        expect(page.locator("#preview")).to_contain_text("app-1000 (2 updates, 1 for security)")
        look_at(page, "guest-patch")
        press(page, "Patch app-1000 now")
        expect(page.locator("#progress")).to_be_visible()
        (patch,) = [row for row in api.get("/api/patches").json()["items"] if row["mode"] == "apply"]
        assert [probe["kind"] for probe in patch["probes"]] == ["services"]
        node.finish(patch["id"], "curl", "openssl")
        page.goto("/console")
        choose_the_night(page)
        edit_the_schedule(page)
        change_the_window(page)
        change_holds(page)
    page.goto("/console")
    expect(page.locator("#attention")).to_contain_text("Reports and alerts are not sent")


def choose_the_night(page: Page) -> None:
    press(page, "Add a schedule", "link")
    page.get_by_label("Start").fill(START)
    press(page, "Preview")
    expect(page.locator("#preview")).to_contain_text("as the canary: app-1001")
    look_at(page, "schedule-new")
    press(page, "Add schedule")
    expect(page.locator("#schedule")).to_contain_text(f"Every Saturday at {START}")


def edit_the_schedule(page: Page) -> None:
    press(page, "Edit", "link")
    for fold in ("#probes", "#rings", "#blackouts"):
        page.locator(f"{fold} > summary").click()
    probe, ring = page.get_by_role("group", name="Probe 2"), page.get_by_role("group", name="Ring 1")
    probe.get_by_label("Kind").select_option("tcp")
    probe.get_by_label("Unit, port").fill("postgres")
    ring.get_by_label("Bake time").fill("15m")
    page.get_by_label("First day").fill(FREEZE)
    page.get_by_label("Reason").fill("Stocktaking")
    press(page, "Preview")
    expect(probe.get_by_label("Unit, port")).to_be_focused()
    probe.get_by_label("Unit, port").fill("5432")
    press(page, "Preview")
    expect(page.locator("#preview")).to_contain_text("A wait of 15m follows.")
    look_at(page, "schedule-edit")
    press(page, "Save schedule")
    expect(page.locator("#schedule")).to_contain_text("Stocktaking")
    expect(page.locator("#schedule")).to_contain_text("5432")
    look_at(page, "schedule-careful")


def change_the_window(page: Page) -> None:
    page.locator("#more summary").click()
    press(page, "Windows", "link")
    look_at(page, "windows")
    press(page, "weekly", "link")
    page.get_by_label("Public holidays").fill("DE-BY")
    press(page, "Preview")
    look_at(page, "window")
    press(page, "Save window")
    expect(page.locator("#preview")).to_contain_text("Public holidays in DE-BY")


def change_holds(page: Page) -> None:
    press(page, "Holds", "link")
    for label, value in (("Package", "nginx"), ("Only with the tag", "t6"), ("Reason", "vendor")):
        page.locator("#add").get_by_label(label, exact=True).fill(value)
    press(page, "Hold")
    page.locator("#holds summary").click()
    page.locator("#holds").get_by_label("Until").fill("2045-01-07")
    look_at(page, "holds")
    press(page, "Save")
    expect(page.locator("#holds")).to_contain_text("until 2045-01-07")
    press(page, "Release")
    assert "The hold of nginx for the tag t6 is removed" in confirm(page)
    expect(page.locator("#holds")).to_contain_text("No package is held.")
