"""The calendar of schedules in Chromium: one user pauses, skips and runs, and another sees it."""

from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path

import pytest
from playwright.sync_api import expect

from nanny_ops.control.app import open_database
from nanny_ops.protocol.text.clock import now
from tests.integration.control.conftest import make_server, sign_in
from tests.support.console import OpenConsole, check_page, confirm
from tests.unit.control import cluster_site

NEXT_MONTH = f"{now().replace(day=1) + timedelta(days=31):%Y-%m}"


@pytest.fixture
def url(tmp_path: Path) -> Iterator[str]:
    server = make_server(tmp_path / "data")
    database = open_database(server.settings)
    cluster_site.build(database, now())
    database.close()
    server.start()
    try:
        with sign_in(server, "operator") as api:
            freeze = {"dates": [{"start": f"{NEXT_MONTH}-15", "end": f"{NEXT_MONTH}-21", "reason": "Stocktaking"}]}
            for tag, days in (("web", "tue,thu"), ("db", "sat")):
                cron = f"0 {(now().hour + 12) % 24} * * {days}"  # never open during the test
                window = {"name": days, "cron": cron, "duration_seconds": 3600, "blackouts": freeze}
                api.post("/api/windows", json=window).raise_for_status()
                body = {"name": tag, "window": days, "select": {"tags": [tag]}, "policy": {"mode": "apply"}}
                api.post("/api/schedules", json=body).raise_for_status()
        yield server.url
    finally:
        server.stop()


def test_pause_skip_and_run_now(url: str, open_console: OpenConsole) -> None:
    page, viewer = (open_console(url, f"{role}@example.com", timezone_id="UTC") for role in ("operator", "viewer"))
    viewer.goto(f"/console/schedules?month={NEXT_MONTH}")
    page.goto("/console/schedules")
    page.get_by_role("link", name="Next month").click()
    expect(page.locator("#calendar").get_by_text("Stocktaking")).to_have_count(3)
    db, web = (page.locator("#schedules tbody tr").nth(number) for number in (0, 1))
    db.get_by_role("button", name="Pause").click()
    expect(db).to_contain_text("paused")
    expect(viewer.locator("#calendar")).to_contain_text("paused")
    expect(viewer.locator("#schedules button")).to_have_count(0)
    viewer.close()
    web.get_by_role("button", name="Skip next").click()
    expect(web).to_contain_text("skips")
    check_page(page, "schedules")
    web.get_by_role("button", name="Run now").click()
    confirm(page)
    expect(page.locator("#runs")).to_contain_text("manual")
    check_page(page, "schedule")
    page.get_by_label("Pause until").fill("2045-01-07T08:00")
    page.get_by_role("button", name="Pause").click()
    expect(page.locator("#schedule")).to_contain_text("until 2045-01-07 08:00")
    page.get_by_role("button", name="Resume").click()
    expect(page.locator("#schedule")).to_contain_text("active")
    page.locator("#runs").get_by_role("link", name="Rollout").click()
    page.wait_for_url("**/rollouts/rollout-*")
    expect(page.get_by_role("heading", level=1)).to_contain_text("web")


@pytest.mark.parametrize("has_script", [True, False], ids=["with JavaScript", "without JavaScript"])
def test_a_schedule_is_deleted_only_after_a_confirmation(url: str, open_console: OpenConsole, has_script: bool) -> None:
    page = open_console(url, "operator@example.com", java_script_enabled=has_script)
    page.goto("/console/schedules/web")
    page.get_by_role("button", name="Delete").click()
    expect(page.locator("#confirmation")).to_contain_text("The schedule web")
    if has_script:  # axe is a script
        check_page(page, "confirmation")
    page.get_by_role("button", name="Go back").click()
    expect(page.get_by_role("heading", level=1)).to_contain_text("web")
    page.reload()
    page.get_by_role("button", name="Delete").click()
    confirm(page)
    expect(page.locator("#schedules tbody th a")).to_have_text(["db"])
