"""From the form for a mail address to the report of a night, in Chromium and with an SMTP server on loopback."""

from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path

import pytest
from playwright.sync_api import Page, expect
from typer.testing import CliRunner

from nanny_ops.cli.operator.notifications import report as report_command
from nanny_ops.client import Client
from nanny_ops.control.app import open_database
from nanny_ops.control.windows import window_service
from nanny_ops.protocol.patch_report import Protection
from nanny_ops.protocol.text.clock import now
from tests.fakes.receiver import Mailbox, serve_hook, serve_mail
from tests.integration.control.conftest import Server, make_server, sign_in
from tests.support.console import PHONE, SCREENSHOTS, OpenConsole, check_page, confirm, fits
from tests.support.tiers import is_full
from tests.support.waiting import until
from tests.unit.control.schedules.site import ScheduledFleet, window_request

MARKUP = "<img src=x onerror=alert(1)>"
USER, PASSWORD = "nanny@example.com", "p@ss: /?#&%41+"
GUESTS = {"proxy": "", "wiki": "", "shop": "", "files": "", "dns": "", "old": "", MARKUP: ""}


@pytest.fixture
def server(tmp_path: Path) -> Iterator[Server]:
    made = make_server(tmp_path / "data")
    made.start()
    yield made
    made.stop()


def play_night(server: Server) -> None:
    """Simulate a night that began some minutes ago, while the control plane is stopped."""
    server.stop()
    database = open_database(server.settings)
    night = ScheduledFleet(database, now() - timedelta(minutes=8))
    night.add_cluster("lab", ["pve1", "pve2"], GUESTS)
    night.report("old", status="stopped")
    night.machines["wiki"].packages |= {"nginx": "1.22.1-9", "php8.2-fpm": "8.2.29-1", "tzdata": "2026b"}
    night.machines["wiki"].reboot_required = True
    night.machines["shop"].outcome = "rolled_back"
    night.machines["files"].protection = Protection(why_not="The bind mount mp0 prevents a snapshot.")
    night.machines["dns"].outcome, night.machines["dns"].packages = "nothing_to_do", {}
    start = night.now + timedelta(minutes=1)
    night.call(window_service.create, window_request(cron=f"{start.minute} {start.hour} * * *"))
    terms = {"policy": {"mode": "apply", "protect": "prefer-snapshot"}, "reboot": "if-required", "all": True}
    night.add(name="weekly", select={}, rings=[{"max_failures": 1}], **terms)
    night.run(450)
    database.close()
    server.start()


def add_mail(page: Page, mailbox: Mailbox) -> None:
    page.goto("/console/notifications")
    page.get_by_role("link", name="Add a notification").click()
    page.get_by_label("Send to").fill("ops@example.com")
    page.get_by_label("Mail server").fill(f"127.0.0.1:{mailbox.port}")
    page.get_by_label("Team", exact=True).select_option(label="default")
    page.get_by_label("User", exact=True).fill(USER)
    page.get_by_role("button", name="Add and send a test").click()
    expect(page.locator("small.error")).to_contain_text("give both user and password")
    check_page(page, "notification-new")
    page.get_by_label("Password").fill("wrong")
    page.get_by_role("button", name="Add and send a test").click(timeout=60_000)
    expect(page.locator("main")).to_contain_text("refused the user or the password", timeout=60_000)
    page.get_by_label("Password").fill(PASSWORD)
    page.get_by_role("button", name="Save").click(timeout=60_000)
    page.get_by_text("Saved mail. Sent a test message to ops@example.com.").wait_for()
    assert "p@ss" not in page.content()
    page.get_by_label("Mail server").fill(f"localhost:{mailbox.port}")
    page.get_by_role("button", name="Save").click()
    expect(page.locator("small.error")).to_contain_text("type it again for another server")


def test_mail_target_added_in_the_console_receives_the_report(
    server: Server, open_console: OpenConsole, monkeypatch: pytest.MonkeyPatch
) -> None:
    page = open_console(server.url, "admin@example.com")
    with serve_mail(login=(USER, PASSWORD)) as mailbox:
        add_mail(page, mailbox)
        play_night(server)
        until(lambda: any(mail.is_multipart() for mail in mailbox.mails))
    mail = mailbox.mails[-1]
    title = 'Patch run "weekly": 1 guest rolled back; 4 guests updated; 1 guest patched without a snapshot'
    assert (mail["Subject"], mail.get_content_type()) == (f"[nanny-ops] {title}", "multipart/alternative")
    assert "Installed:  openssl (security)" in mail.get_body(("plain",)).get_content()

    reader = page.context.new_page()
    reader.set_viewport_size(PHONE)
    reader.set_content(mail.get_body(("html",)).get_content())
    if is_full():
        reader.screenshot(path=SCREENSHOTS / "report-mail.png", full_page=True)
    assert (reader.locator("img").count(), reader.get_by_text(MARKUP).first.is_visible(), fits(reader)) == (
        0,
        True,
        True,
    )
    links = [link.get_attribute("href") for link in reader.get_by_role("link").all()]
    assert [link for link in links if not page.request.get(link).ok] == []

    page.goto(reader.get_by_role("link", name="Open in the console").get_attribute("href"))
    expect(page.locator("h1")).to_have_text(title)
    check_page(page, "report")
    with sign_in(server, "viewer") as api:
        token = api.headers["Authorization"][7:]
        monkeypatch.setattr(report_command, "connect", lambda: Client(server.url, token=token))
        printed = [CliRunner().invoke(report_command.app, words).output for words in ([], ["weekly"], ["--list"])]
    assert printed[0].partition("\n")[0] == title
    assert printed[1] == printed[0]
    assert "weekly" in printed[2]

    page.goto("/console/notifications")
    check_page(page, "notifications")
    page.get_by_role("link", name="mail", exact=True).click()
    page.get_by_text(title).wait_for()
    check_page(page, "notification")
    page.get_by_role("button", name="Remove").click()
    question = confirm(page)
    page.get_by_text("Removed mail.").wait_for()
    assert "The notification mail to ops@example.com is deleted" in question


def test_the_forms_send_a_test_and_show_its_result(server: Server, open_console: OpenConsole) -> None:
    page = open_console(server.url, "admin@example.com")
    with serve_hook() as hook, serve_mail() as mailbox:
        page.goto("/console/notifications/new?by=url")
        page.get_by_label("URL", exact=True).fill(hook.url)
        page.get_by_label("Name", exact=True).fill("hook")
        page.get_by_label("Team", exact=True).select_option(label="default")
        page.get_by_role("button", name="Add and send a test").click()
        page.get_by_text("Sent a test message to hook.").wait_for()
        expect(page.locator("pre")).to_contain_text("whsec_")
        assert [message["type"] for message in hook.accepted] == ["test"]

        mailbox.refusals["gone@example.com"] = "550 5.1.1 User unknown"
        page.goto("/console/notifications/new")
        page.get_by_label("Send to").fill("gone@example.com, ops@example.com")
        page.get_by_label("Mail server").fill(f"127.0.0.1:{mailbox.port}")
        page.get_by_label("Team", exact=True).select_option(label="default")
        page.get_by_role("button", name="Add and send a test").click(timeout=60_000)
        expect(page.locator("main")).to_contain_text("refused gone@example.com (status 550)", timeout=60_000)
        expect(page.locator("main")).not_to_contain_text("not delivered")
        page.get_by_label("Send to").fill("ops@example.com")
        page.get_by_role("button", name="Save").click(timeout=60_000)
        confirm(page)
        page.get_by_text("Saved mail. Sent a test message to ops@example.com.").wait_for()
    assert [mail["From"].addresses[0].addr_spec for mail in mailbox.mails] == ["gone@example.com", "ops@example.com"]
