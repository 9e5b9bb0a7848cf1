"""Forms in Chromium neither lose nor repeat an entry, and their pages fit a phone."""

import base64
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest
from cryptography.hazmat.primitives.hashes import SHA1
from cryptography.hazmat.primitives.twofactor.totp import TOTP
from fastapi.testclient import TestClient
from playwright.sync_api import Page, expect

from tests.support.console import PHONE, OpenConsole, confirm
from tests.support.operator_client import EMAIL, PASSWORD, sign_in_as
from tests.support.served_fleet import press, served
from tests.unit.control.downgrades.site import Node

EDIT = "/console/schedules/weekly/edit"


@pytest.fixture
def url(fleet: TestClient) -> Iterator[str]:
    with served(fleet) as address:
        yield address


@pytest.fixture
def page(url: str, open_console: OpenConsole) -> Page:
    return open_console(url, EMAIL, PASSWORD, timezone_id="UTC")


@pytest.fixture
def admin(fleet: TestClient, url: str, open_console: OpenConsole) -> Page:
    return open_console(url, sign_in_as(fleet, "admin").get("/api/auth/me").json()["email"], PASSWORD)


@pytest.fixture
def weekly(fleet: TestClient) -> None:
    body = {"name": "weekly", "time": "sat 05:00", "all": True, "reboot": "always", "policy": {"protect": "none"}}
    fleet.post("/api/schedules", json=body).raise_for_status()


def stored(fleet: TestClient) -> Any:
    return fleet.get("/api/schedules/weekly").json()


def unfold(page: Page) -> None:
    page.locator("main details").evaluate_all("all => all.forEach(one => one.open = true)")


def save(page: Page) -> None:
    press(page, "Save schedule")
    if page.locator("#confirmation").count():
        confirm(page)


@pytest.mark.usefixtures("weekly")
def test_an_outdated_form_of_a_schedule_reverts_nothing(page: Page, fleet: TestClient) -> None:
    page.goto(EDIT)
    newer = {"name": "weekly", "policy": {"protect": "require-snapshot"}}
    fleet.put("/api/schedules/weekly", json=newer).raise_for_status()
    page.get_by_label("Start", exact=True).fill("06:00")
    save(page)
    expect(page.get_by_role("alert")).to_contain_text("changed after you opened this form")
    expect(page.get_by_label("Start", exact=True)).to_have_value("06:00")
    assert (stored(fleet)["policy"]["protect"], stored(fleet)["time"]) == ("require-snapshot", "sat 05:00")


def test_an_own_time_replaces_a_shared_window_and_is_not_offered_to_others(page: Page, fleet: TestClient) -> None:
    fleet.post("/api/windows", json={"name": "shared", "cron": "sun 05:00", "duration_seconds": 3600})
    fleet.post("/api/schedules", json={"name": "weekly", "window": "shared", "all": True}).raise_for_status()
    page.goto(EDIT)
    page.get_by_text("Set a time for this schedule only").click()
    page.get_by_label("Start", exact=True).fill("06:30")
    save(page)
    expect(page.get_by_role("alert")).to_contain_text("Select at least one day")
    page.get_by_label("Fri", exact=True).check()
    save(page)
    assert stored(fleet)["time"] == "fri 06:30"
    page.goto("/console/new-schedule")
    expect(page.locator("select[name=window] option")).to_have_text(["Not shared", "shared"])


@pytest.mark.usefixtures("weekly")
def test_a_skip_outlasts_a_pause(page: Page, fleet: TestClient) -> None:
    page.goto("/console/schedules")
    press(page, "Skip next")
    skipped = stored(fleet)["skip_at"]
    press(page, "Pause")
    press(page, "Resume")
    expect(page.locator("#schedules")).to_contain_text("skips")
    assert stored(fleet)["skip_at"] == skipped


@pytest.mark.usefixtures("weekly")
def test_a_dry_run_in_between_does_not_silently_end_the_reboots(page: Page, fleet: TestClient) -> None:
    for mode in ("dry-run", "apply"):
        page.goto(EDIT)
        unfold(page)
        page.get_by_label("Action").select_option(mode)
        save(page)
    expect(page.get_by_role("alert")).to_contain_text("choose whether the schedule reboots")
    page.get_by_label("Reboot", exact=True).select_option("always")
    save(page)
    assert (stored(fleet)["policy"]["mode"], stored(fleet)["reboot"]) == ("apply", "always")


def test_a_card_of_the_settings_saves_the_others_too(admin: Page) -> None:
    admin.goto("/console/settings")
    other = admin.locator("main .card:not(#patching) input[type=number]:enabled").first
    name, value = other.get_attribute("name"), int(other.get_attribute("min") or 0) + 7
    other.fill(str(value))
    admin.get_by_label("Patches at a time per node").fill("2")
    press(admin, "Save patching")
    values = {row["name"]: row["value"] for row in admin.request.get("/api/settings").json()}
    assert (values["patch_node_limit"], values[name]) == (2, value)


def test_a_reload_creates_no_second_token(page: Page, fleet: TestClient) -> None:
    page.goto("/console/tokens")
    page.get_by_label("Name").fill("a-token-for-the-nightly-report")
    press(page, "Create token")
    page.reload()
    expect(page.get_by_role("alert")).to_contain_text("already sent")
    assert fleet.get("/api/tokens").json()["total"] == 1
    page.set_viewport_size(PHONE)
    page.goto("/console/tokens")
    expect(page.get_by_role("button", name="Revoke")).to_be_in_viewport(ratio=0.99)


def test_a_reload_says_what_became_of_a_webhooks_secret(admin: Page, url: str) -> None:
    admin.goto("/console/notifications/new?by=url")
    admin.get_by_label("URL", exact=True).fill(f"{url}/health")
    admin.get_by_label("Name").fill("hook")
    press(admin, "Add and send a test")
    expect(admin.get_by_role("heading", name="Signing secret")).to_be_visible()
    admin.reload()
    expect(admin.get_by_role("alert")).to_contain_text("Its secret is shown only once")


def test_a_reload_says_what_became_of_the_recovery_codes(page: Page, now: datetime) -> None:
    page.goto("/console/account")
    page.get_by_label("Your password").fill(PASSWORD)
    press(page, "Set up")
    page.get_by_label("Code", exact=True).fill(code_of(page.locator("#key").inner_text(), now))
    press(page, "Turn on")
    codes = page.locator("#recovery-codes").inner_text().split()
    page.reload()
    expect(page.locator("#notice")).to_contain_text("Recovery codes are shown only once")
    page.get_by_label("Code or recovery code").first.fill(codes[0])
    press(page, "Create new recovery codes")
    confirm(page)
    page.reload()
    expect(page.get_by_role("alert")).to_contain_text("Its secret is shown only once")


def code_of(key: str, now: datetime) -> str:
    secret = base64.b32decode(key.replace(" ", ""))
    return TOTP(secret, 6, SHA1(), 30).generate(now.timestamp()).decode()


def test_a_download_has_the_filter_that_is_still_loading(page: Page) -> None:
    page.goto("/console/guests")
    everyone = page.locator("tbody th a").all_inner_texts()
    assert len(everyone) > 1
    page.evaluate("() => { window.fetch = () => new Promise(() => {}) }")  # the filtered list never arrives
    page.get_by_label("Find").fill("web1")
    with page.expect_download() as download:
        page.get_by_role("link", name="Download CSV").click()
    assert [line.split(",")[1] for line in Path(download.value.path()).read_text().splitlines()] == ["name", "web1"]
    expect(page.locator("tbody th a")).to_have_text(everyone)


def test_security_updates_only_changes_the_preview(page: Page, fleet: TestClient, now: datetime) -> None:
    Node(fleet, now).check()
    page.goto("/console/guests/guest-100/patch")
    expect(page.locator("#packages tbody th")).to_have_count(4)
    page.get_by_label("Security updates only").check()
    press(page, "Preview again")
    expect(page.locator("#packages tbody th")).to_have_text(["libssl3", "openssl"])
