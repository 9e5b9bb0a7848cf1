"""A node maintenance is planned, started and followed in Chromium, on the demo's simulated nodes."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from playwright.sync_api import expect

from nanny_ops.lab.demo import demo_maintenance
from nanny_ops.lab.demo.node.simulated_node import SimulatedNode
from tests.e2e.maintenance_site import guests_of
from tests.integration.control.conftest import make_server, sign_in
from tests.support.console import OpenConsole, check_page, confirm

Site = tuple[str, list[SimulatedNode]]


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    server = make_server(tmp_path / "data", **demo_maintenance.SETTINGS)
    server.start()
    try:
        with sign_in(server, "admin") as admin, demo_maintenance.running(admin, tmp_path, seconds=1) as nodes:
            yield server.url, nodes
    finally:
        server.stop()


def test_a_blocked_plan_is_changed_started_and_followed(site: Site, open_console: OpenConsole) -> None:
    url, nodes = site
    before, page = guests_of(nodes[0].lab), open_console(url, "operator@example.com")
    page.goto("/console/maintenances")
    page.get_by_role("link", name="Plan a maintenance").click()
    page.get_by_label("Select pve2").check()
    page.get_by_label("--kernel-trial").check()
    check_page(page, "maintenance-form")
    page.get_by_role("button", name="Create the plan").click()
    expect(page.locator("#state .badge")).to_have_text("blocked")
    expect(page.get_by_role("row", name="102 db1")).to_contain_text("--restart-containers")
    expect(page.get_by_role("button", name="Start the maintenance")).to_have_count(0)
    expect(page.get_by_text("have no boot loader")).to_be_visible()
    check_page(page, "maintenance-blocked")

    page.get_by_role("link", name="Change the plan").click()
    expect(page.get_by_label("Select pve2")).to_be_checked()
    page.get_by_label("--kernel-trial").uncheck()
    page.get_by_label("--restart-containers").check()
    page.get_by_role("button", name="Create the plan").click()
    expect(page.locator("#state .badge")).to_have_text("ready")
    check_page(page, "maintenance-plan")
    assert not any(node.is_patched for node in nodes)

    page.get_by_role("button", name="Start the maintenance").click()
    assert confirm(page) == "Patch pve2 now? Reboot if required. These guests are interrupted: db1."
    expect(page.locator("#state .badge")).to_have_text("completed", timeout=400_000)
    expect(page.get_by_label("Progress of pve2").locator("small")).to_have_text(["done"] * 5)
    assert [(node.is_patched, node.needs_reboot) for node in nodes] == [(False, False), (True, False), (False, False)]
    assert guests_of(nodes[0].lab) == before
    page.goto("/console/maintenances")
    expect(page.locator("tbody .badge")).to_have_text(["completed", "ready", "blocked"])
