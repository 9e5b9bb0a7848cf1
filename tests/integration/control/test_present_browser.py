"""Pages in Chromium show what is in a guest after a rollback, a downgrade or a reboot. The agents are simulated."""

import re
from collections.abc import Iterator
from datetime import datetime, timedelta

import pytest
from fastapi.testclient import TestClient
from playwright.sync_api import Page, expect

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.control.orders import order_service
from nanny_ops.protocol.order import OrderResult
from tests.fakes.packaged_fleet import PackagedFleet
from tests.support.console import OpenConsole, confirm
from tests.support.operator_client import EMAIL, PASSWORD
from tests.support.served_fleet import press, served
from tests.unit.control.cluster_site import TEAM
from tests.unit.control.downgrades.site import Node
from tests.unit.control.maintenance.site import Nodes

WEB1 = "/console/guests/guest-100"
ROLL_BACK = "Roll back and discard later changes"


@pytest.fixture
def url(fleet: TestClient) -> Iterator[str]:
    with served(fleet) as address:
        yield address


@pytest.fixture
def page(url: str, open_console: OpenConsole) -> Page:
    return open_console(url, EMAIL, PASSWORD, timezone_id="UTC")


@pytest.fixture
def sim(fleet: TestClient, now: datetime) -> PackagedFleet:
    """The guest shop has updates of three packages."""
    control = fleet.app.state.control
    control.database.write_now(lambda tx: tx.connection.execute(guests.delete()))  # their ids are needed
    made = PackagedFleet(control.database, now, {"shop": ["cart", "conf", "libssl"]})
    control.clock = lambda: made.now
    made.publish("cart", "conf", "libssl")
    return made


@pytest.fixture
def node(fleet: TestClient, now: datetime) -> Node:
    """A patch of web1 has installed the faulty version 2 of nginx."""
    made = Node(fleet, now)
    fleet.app.state.control.clock = lambda: made.now
    made.monday("nginx")
    made.now += timedelta(minutes=10)
    return made


def open_shop(page: Page) -> None:
    page.goto("/console/guests")
    press(page, "shop", "link")


def roll_shop_back(page: Page, sim: PackagedFleet) -> str:
    """Return what the rollback's page has promised."""
    open_shop(page)
    press(page, re.compile("^Roll back to "), "link")
    promise = page.locator("#effects").inner_text()
    press(page, ROLL_BACK)
    sim.guests["shop"].has = dict.fromkeys(sim.guests["shop"].has, 1)
    sim.run(120)
    return promise


def roll_web1_back(page: Page, node: Node, patched: dict[str, object]) -> None:
    """Return web1 to the snapshot before its first downgrade, with the updates that it had then."""
    page.goto(WEB1)
    with page.expect_navigation():
        page.get_by_role("link", name=re.compile("^Roll back to ")).nth(-2).click()
    expect(page.locator("main")).to_contain_text("undoes the downgrade of nginx")
    press(page, ROLL_BACK)
    (record,) = node.advance()
    assert node.begin(record).json()["proceed"]
    node.now += timedelta(seconds=30)
    node.has, node.recent, node.restorable = dict.fromkeys(node.has, 2), dict(patched), {}
    done = OrderResult(outcome="ok", claim="c")
    node.write(lambda tx: order_service.end(tx, HostAgent("a1", TEAM, "pve1"), record["id"], done, node.now))
    node.now += timedelta(seconds=30)


def dry_run(page: Page, node: Node) -> None:
    node.work()
    page.goto(WEB1)
    press(page, "Dry run")
    node.work()
    page.goto(WEB1)


def test_the_rollback_of_a_reviewed_patch_holds_its_updates(page: Page, sim: PackagedFleet) -> None:
    open_shop(page)
    press(page, "Dry run")
    sim.run(120)
    page.reload()
    page.get_by_label("Exclude conf").check()
    press(page, "Repeat dry run")
    sim.run(120)
    page.reload()
    press(page, "Patch as shown")
    confirm(page)
    sim.run(600)
    assert sim.guests["shop"].has == {"cart": 2, "conf": 1, "libssl": 2}
    assert "are undone: cart, libssl" in roll_shop_back(page, sim)
    open_shop(page)
    expect(page.locator("#updates tbody tr", has_text="held").locator("th")).to_have_text(["libssl", "cart"])
    sim.schedule()
    sim.night()
    assert sim.guests["shop"].has == {"cart": 1, "conf": 2, "libssl": 1}


def test_the_overview_shows_what_an_admins_rollback_has_discarded(page: Page, sim: PackagedFleet) -> None:
    sim.order("shop")
    roll_shop_back(page, sim)
    page.goto("/console")
    item = page.locator("li[id^=item-]", has_text="shop")
    expect(item.locator("[data-field=data_loss]")).to_contain_text("from 2026-01-31 02:00:00 to 02:10:30 UTC")
    expect(item.locator("[data-field=held]")).to_contain_text("libssl 2")
    expect(item).not_to_contain_text(re.compile("Installed|healthy"))


def test_the_rollback_of_a_search_brings_the_failure_back(page: Page, node: Node) -> None:
    patched = dict(node.recent)
    assert node.downgrade(search=True)["faulty"] == ["nginx"]
    roll_web1_back(page, node, patched)
    page.goto(WEB1)
    expect(page.locator("main")).not_to_contain_text(re.compile("No known fault|a downgrade fixed|up to date"))
    dry_run(page, node)
    expect(page.locator("#story")).to_contain_text("/cart fails")
    expect(page.locator("main")).not_to_contain_text(re.compile("No known fault|a downgrade fixed"))


def test_the_rollback_of_a_downgrade_keeps_the_faulty_version_held(page: Page, node: Node) -> None:
    patched = dict(node.recent)
    node.downgrade("nginx")
    page.goto(WEB1)
    expect(page.locator("#holds")).to_contain_text("nginx")
    roll_web1_back(page, node, patched)
    dry_run(page, node)
    expect(page.locator("#holds")).to_contain_text("No package is held")  # it lists only pending updates
    expect(page.locator("#story")).to_contain_text("/cart fails")
    expect(page.locator("#story [data-field=held]")).to_contain_text("nginx")


def test_the_overview_keeps_cause_and_hold_after_the_next_patch(page: Page, sim: PackagedFleet) -> None:
    sim.publish("cart", breaks=("shop",))
    sim.without_downgrades().order("shop")
    sim.order("shop")
    assert sim.guests["shop"].has == {"cart": 1, "conf": 2, "libssl": 2}
    page.goto("/console")
    item = page.locator("li[id^=item-]", has_text="shop")
    expect(item.locator("[data-field=cause]")).to_contain_text("cart 3")
    expect(item.locator("[data-field=held]")).to_contain_text("cart 3")


def test_the_downgrade_page_forgets_a_failure_that_a_search_has_fixed(page: Page, node: Node) -> None:
    page.goto(f"{WEB1}/downgrade")
    expect(page.locator(".notice.bad")).to_contain_text("/cart fails")
    press(page, "Search for the cause…", "link")
    press(page, "Start the search")
    node.work()
    page.goto(f"{WEB1}/downgrade")
    expect(page.locator(".notice.bad")).to_have_count(0)
    node.now += timedelta(days=1)
    press(page, "Search for the cause…", "link")
    press(page, "Show the plan")
    press(page, "Start the search")
    for address in (page.url, WEB1, "/console"):
        page.goto(address)
        expect(page.locator("main")).to_contain_text(re.compile("search", re.IGNORECASE))
        expect(page.locator("main")).not_to_contain_text("/cart fails")
    expect(page.locator("li[id^=item-] time")).to_have_attribute("datetime", node.now.isoformat())


def test_a_maintenance_ends_the_need_for_a_reboot(page: Page, fleet: TestClient, now: datetime) -> None:
    control = fleet.app.state.control
    control.database.write_now(lambda tx: tx.connection.execute(guests.delete()))  # their ids are needed
    nodes = Nodes(control.database, now)
    control.clock = lambda: nodes.now
    nodes.patch("pve3")
    nodes.reach("reboot")
    page.goto("/console/agents/pve3")
    expect(page.locator("#updates")).to_contain_text("reboot required")
    assert nodes.after(1800).outcome == "ok"
    page.reload()
    expect(page.locator("#updates")).not_to_contain_text("reboot required")
