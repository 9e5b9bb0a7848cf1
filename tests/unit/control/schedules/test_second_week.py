"""An admin's second week, once through the CLI and once through the console.

After each step, all that the admin can read must agree with what the next scheduled run really does.
"""

import html
import re
import sqlite3
from collections.abc import Iterator
from contextlib import closing, contextmanager
from copy import deepcopy
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from fastapi.testclient import TestClient
from sqlalchemy import delete

from nanny_ops.cli.operator.fleet import guest_exclusion, proxmox, status, updates
from nanny_ops.cli.operator.notifications import report
from nanny_ops.cli.operator.patching import hold, order, patch_now
from nanny_ops.cli.operator.rollouts import rollout
from nanny_ops.cli.operator.schedules import schedule
from nanny_ops.cli.operator.support import short_id
from nanny_ops.client import Client
from nanny_ops.control.db.tables import proxmox as proxmox_tables
from nanny_ops.control.rollouts import canary
from tests.fakes.packaged_fleet import PackagedFleet
from tests.support.form_fields import fields_of, press
from tests.support.typed_command import said
from tests.unit.control.sqlite_store import FILE

#: Their VMIDs count from 100. All have the package libssl, and shop also has cart, whose version 2 breaks it.
GUESTS = ("blog", "dns", "git", "mail", "shop", "wiki")
SUSPECT = "cart 2"
#: The time in which a run of these guests ends, with its last check.
NIGHT = timedelta(hours=1)


@dataclass(frozen=True)
class NextRun:
    """What a run does with each guest, and when; the guests that it does not name are patched."""

    start: datetime
    holds_suspect: bool = True
    left_alone: frozenset[str] = frozenset()
    #: By the schedule itself.
    excluded: frozenset[str] = frozenset()

    @property
    def patched(self) -> set[str]:
        return set(GUESTS) - self.left_alone - self.excluded


FIRST_NIGHT = datetime(2026, 1, 31, 3, tzinfo=UTC)
AFTER_ROLLBACK = NextRun(datetime(2026, 2, 7, 3, tzinfo=UTC))
WITHOUT_MAIL = replace(AFTER_ROLLBACK, left_alone=frozenset({"mail"}))
WITHOUT_DNS = replace(WITHOUT_MAIL, excluded=frozenset({"dns"}))
WITHOUT_GIT_TOO = replace(WITHOUT_MAIL, excluded=frozenset({"dns", "git"}))
MOVED = replace(WITHOUT_GIT_TOO, start=datetime(2026, 2, 1, 4, tzinfo=UTC))
SKIPPED = replace(MOVED, start=datetime(2026, 2, 8, 4, tzinfo=UTC))
RELEASED = replace(SKIPPED, holds_suspect=False)
A_WEEK_LATER = replace(RELEASED, start=datetime(2026, 2, 15, 4, tzinfo=UTC))


class Homelab(PackagedFleet):
    """Six guests, whose nights can be played and undone."""

    store: Path

    def publish_fix(self) -> None:
        """Give each guest something to install, so that a guest which a run passes over shows."""
        self.publish("libssl")
        self.check()
        self.run(0)  # the agents report

    def sleep_through(self, start: datetime) -> None:
        self.run((start + NIGHT - self.now).total_seconds())
        self.run(0)

    @contextmanager
    def undone_afterwards(self) -> Iterator[None]:
        state = deepcopy(vars(self), {id(self): self, id(self.database): self.database})
        with closing(sqlite3.connect(self.store)) as live, closing(sqlite3.connect(":memory:")) as saved:
            live.backup(saved)
            yield
            saved.backup(live)
        vars(self).update(state)


def guests_in(pattern: str, text: str) -> frozenset[str]:
    """Return the guests that the matches of a pattern name."""
    return frozenset(re.findall(r"\w+", " ".join(re.findall(pattern, text)))) & frozenset(GUESTS)


def words_of(page: str) -> str:
    return " ".join(html.unescape(re.sub("<[^>]+>", " ", page[page.index("<main") :])).split())


def start_in(text: str) -> datetime:
    day, time = re.search(r"The next run is on \w+, ([\d-]+), from ([\d:]+)", text).groups()
    return datetime.fromisoformat(f"{day}T{time}Z")


class Terminal:
    """What an admin reads in the CLI."""

    def assert_preview(self, expected: NextRun) -> None:
        text = said("schedule preview week")
        assert start_in(text) == expected.start
        assert guests_in(r"To patch[^:]*:([^.]*)", text) == expected.patched
        assert guests_in(r"Not patched by nanny-ops:([^.]*)", text) == expected.left_alone
        assert guests_in(r"Skipped:([^.]*)", text) == expected.excluded
        assert (f"{SUSPECT} on shop" in text) == expected.holds_suspect

    def assert_status(self, expected: NextRun) -> None:
        text = said("status")
        assert f"next run {expected.start:%a %Y-%m-%d %H:%M} UTC" in text
        assert guests_in(r"left alone ([a-z, ]+) \(excluded\)", text) == expected.left_alone
        assert guests_in(r"All guests except(.*)", said("schedule list")) == expected.excluded
        assert (SUSPECT in said("hold list")) == expected.holds_suspect

    def report(self) -> str:
        return said("report --last-run")


@dataclass
class Browser:
    """What an admin reads and presses in the console."""

    console: TestClient
    schedule: str = ""

    def read(self, path: str) -> str:
        return words_of(self.console.get(path).raise_for_status().text)

    def press(self, path: str, label: str, **entered: Any) -> str:
        """Press a button of a page, and return the page that follows."""
        return press(self.console, self.console.get(path).text, label, **entered).text

    def untick(self, guest: str) -> str:
        """Take a guest out of the schedule, and return the words of the preview."""
        path = f"{self.schedule}/edit"
        ticked = fields_of(self.console.get(path).text, path)["guests"]
        ticked.remove(f"guest-{100 + GUESTS.index(guest)}")
        preview = self.press(path, "Preview", guests=ticked)
        press(self.console, preview, "Save schedule")
        return words_of(preview)

    def assert_preview(self, expected: NextRun) -> None:
        text = self.read(self.schedule)
        assert start_in(text) == expected.start
        assert guests_in(r"(\w+) pve\d patch", text) == expected.patched
        assert guests_in(r"(\w+) pve\d excluded or unsupported", text) == expected.left_alone
        assert guests_in(r"(\w+) pve\d skipped", text) == expected.excluded
        assert (f"Held: {SUSPECT}" in text) == expected.holds_suspect

    def assert_status(self, expected: NextRun) -> None:
        text = self.read("/console")
        assert f"Next run {expected.start:%b %-d %a %H:%M} UTC · week" in text
        assert sum(map(int, re.findall(r"\b(\d+) excluded or unsupported", text))) == len(expected.left_alone)
        assert guests_in(r"All guests except([^·]*)", self.read("/console/schedules")) == expected.excluded
        assert (SUSPECT in self.read("/console/holds")) == expected.holds_suspect

    def report(self) -> str:
        return self.read("/console/reports")


def assert_all_agree(lab: Homelab, admin: Terminal | Browser, expected: NextRun) -> None:
    """Compare preview, status and the last report with what is expected; then play the next run, and undo it."""
    admin.assert_preview(expected)
    admin.assert_status(expected)
    last = admin.report()
    assert f"Next run: {expected.start:%a} {expected.start.day} {expected.start:%b, %H:%M} UTC" in last
    assert bool(re.search(f"Held:? {SUSPECT}", last)) == expected.holds_suspect
    assert guests_in(r"([a-z, ]+):? security updates pending Action", last) <= expected.patched
    with lab.undone_afterwards():
        assert_night(lab, admin, expected)


def assert_night(lab: Homelab, admin: Terminal | Browser, expected: NextRun) -> None:
    """Play the time until the next run has ended, and compare what it has installed and reported."""
    earlier = len(lab.jobs)
    lab.sleep_through(expected.start)
    patches = [job for job in lab.jobs[earlier:] if job.kind == "apply"]
    assert {job.machine.name for job in patches} == expected.patched
    assert min(job.start for job in patches) >= expected.start
    behind = {name: ["libssl"] for name in expected.left_alone | expected.excluded}
    assert lab.pending() == behind | ({"shop": ["cart"]} if expected.holds_suspect else {})
    night = admin.report()
    assert f'"week": {len(expected.patched)} guests updated' in night
    assert guests_in(r"Not patched by nanny-ops:([a-z, ]+)", night) == expected.left_alone
    assert guests_in(r"Not selected:([a-z, ]+)", night) == expected.excluded
    assert (bool(re.search(rf"Cause:? {SUSPECT} \(suspected\)", night))) == expected.holds_suspect


@pytest.fixture
def lab(fleet: TestClient, now: datetime, tmp_path: Path) -> Homelab:
    control = fleet.app.state.control
    control.database.write_now(lambda tx: tx.connection.execute(delete(proxmox_tables.guests)))
    made = Homelab(control.database, now, {name: ["libssl"] for name in GUESTS} | {"shop": ["libssl", "cart"]})
    made.store = tmp_path / FILE
    control.clock = lambda: made.now
    token = fleet.post("/api/tokens", json={"name": "weeks", "scopes": ["read", "patch"]}).raise_for_status()
    fleet.headers["Authorization"] = f"Bearer {token.json()['token']}"
    made.without_downgrades().publish("cart", breaks=("shop",))
    made.publish_fix()
    return made


@pytest.fixture
def terminal(lab: Homelab, order_command: object, monkeypatch: pytest.MonkeyPatch) -> Terminal:
    def watch(*_: Any) -> Iterator[tuple[str, dict[str, Any]]]:
        for _step in range(20):
            lab.run(60)
            yield "", {}

    monkeypatch.setattr(Client, "watch", watch)
    for module in (guest_exclusion, proxmox, status, updates, report, patch_now, schedule, hold, rollout, short_id):
        monkeypatch.setattr(module, "connect", order.connect)
    return Terminal()


def test_the_second_week_in_the_cli(lab: Homelab, terminal: Terminal) -> None:
    said("schedule add week sat 03:00")
    lab.sleep_through(FIRST_NIGHT)
    assert '"week": 1 guest rolled back; 5 guests updated' in said("report")
    lab.publish_fix()
    assert_all_agree(lab, terminal, AFTER_ROLLBACK)

    said("guest exclude mail --reason 'the vendor updates it'")
    assert "the vendor updates it" in said("updates")
    assert "the vendor updates it" in said("guest show mail")
    assert "Not patched by nanny-ops at present: mail" in terminal.report()
    assert "Held by an admin" not in terminal.report()
    assert "to see why" not in terminal.report()
    assert_all_agree(lab, terminal, WITHOUT_MAIL)

    assert "No longer patched: dns." in said("schedule change week --exclude-guest 101")
    assert_all_agree(lab, terminal, WITHOUT_DNS)

    assert "No longer patched: git." in said("schedule change week --exclude-guest 102")
    assert_all_agree(lab, terminal, WITHOUT_GIT_TOO)

    assert "(was: every Saturday at 03:00" in said("schedule change week sun 04:00")
    assert_all_agree(lab, terminal, MOVED)

    assert "Sunday, 2026-02-08" in said("schedule skip week")
    assert_all_agree(lab, terminal, SKIPPED)

    assert SUSPECT in said("patch shop --yes")
    assert lab.guests["shop"].has == {"libssl": 3, "cart": 1}
    assert "undone by the rollback" not in terminal.report()
    assert "A later patch succeeded on shop." in terminal.report()
    assert f"(held: {SUSPECT})" in said("report")
    assert "shop" not in said("rollout list --wide")
    assert '"shop"' in said("rollout list --json")
    lab.publish_fix()
    assert_all_agree(lab, terminal, SKIPPED)

    lab.guests["shop"].broken_by.clear()  # the admin has mended its configuration
    said("hold remove cart")
    assert "In doubt: shop." in said("schedule preview week")
    assert_all_agree(lab, terminal, RELEASED)

    assert_night(lab, terminal, RELEASED)
    terminal.assert_preview(A_WEEK_LATER)
    terminal.assert_status(A_WEEK_LATER)


def test_an_idle_canary_does_not_deny_the_updates_of_a_guest_in_doubt(lab: Homelab, terminal: Terminal) -> None:
    said("schedule add week sat 03:00")
    lab.sleep_through(FIRST_NIGHT)
    preview = said("schedule preview week")
    assert canary.NO_FIT in preview
    assert "Updates that no canary tested are installed" in preview


def test_the_end_of_an_exclusion_is_shown(lab: Homelab, terminal: Terminal) -> None:
    said("schedule add week sat 03:00")
    said("guest exclude mail --until 2026-02-02")
    assert "mail until 2026-02-02" in said("status")
    assert "until 2026-02-02" in said("schedule preview week")
    said("schedule skip week")
    assert "Caution: mail. The exclusion ends" in said("schedule preview week")


def test_the_second_week_in_the_console(lab: Homelab, console: TestClient) -> None:
    browser = Browser(console)
    preview = browser.press("/console/new-schedule", "Preview", name="week", days=["sat"], start="03:00")
    browser.schedule = press(console, preview, "Add schedule").url.path
    lab.sleep_through(FIRST_NIGHT)
    assert '"week": 1 guest rolled back; 5 guests updated' in browser.report()
    assert "Its last patch was rolled back: app.service has failed." in browser.read("/console/guests/guest-104")
    lab.publish_fix()
    assert_all_agree(lab, browser, AFTER_ROLLBACK)

    page = browser.press("/console/guests/guest-103", "Exclude", reason="the vendor updates it")
    assert "the vendor updates it" in words_of(page)
    assert_all_agree(lab, browser, WITHOUT_MAIL)

    assert "No longer patched: dns." in browser.untick("dns")
    assert_all_agree(lab, browser, WITHOUT_DNS)

    assert "No longer patched: git." in browser.untick("git")
    assert_all_agree(lab, browser, WITHOUT_GIT_TOO)

    page = browser.press(f"{browser.schedule}/edit", "Save schedule", days=["sun"], start="04:00")
    assert "(was: every Saturday at 03:00" in words_of(page)
    assert_all_agree(lab, browser, MOVED)

    browser.press(browser.schedule, "Skip next")
    assert_all_agree(lab, browser, SKIPPED)

    assert f"{SUSPECT} on shop" in browser.read("/console/guests/guest-104/patch")
    browser.press("/console/guests/guest-104/patch", "Patch shop now")
    lab.run(600)
    assert lab.guests["shop"].has == {"libssl": 3, "cart": 1}
    assert "shop" not in browser.read("/console/rollouts")
    lab.publish_fix()
    assert_all_agree(lab, browser, SKIPPED)

    lab.guests["shop"].broken_by.clear()  # the admin has mended its configuration
    browser.press("/console/holds", "Release")
    assert_all_agree(lab, browser, RELEASED)

    assert_night(lab, browser, RELEASED)
    browser.assert_preview(A_WEEK_LATER)
    browser.assert_status(A_WEEK_LATER)
