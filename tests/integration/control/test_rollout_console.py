"""The pages of rollouts in Chromium, on a control plane in a process of its own."""

from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path

import pytest

from nanny_ops.control.app import open_database
from nanny_ops.protocol.text.clock import now
from tests.fakes.simulated_fleet import SimulatedFleet
from tests.integration.control.conftest import make_server
from tests.support.console import OpenConsole, check_page, confirm
from tests.unit.control.rollouts import site as rollout_site

MARKUP = "<img src=x onerror=alert(1)>\u202e"


@pytest.fixture
def site(tmp_path: Path) -> Iterator[tuple[str, SimulatedFleet]]:
    server = make_server(tmp_path / "data")
    database = open_database(server.settings)
    sim = rollout_site.build(database, now() - timedelta(minutes=5))
    sim.machines["mail"].outcome = "rolled_back"
    sim.start(name="January", rings=[*rollout_site.CANARY, {"percent": 80}])
    sim.run(200)
    for machine in sim.machines.values():  # the version that was rolled back is held, and would be in no plan
        machine.packages = {"openssl": "3.0.3"}
    sim.start(policy={"mode": "dry-run"})
    sim.run(100)
    sim.start(name="February", rings=rollout_site.CANARY, reboot="if-required", approvers=1)
    try:
        server.start()
        yield server.url, sim
    finally:
        server.stop()
        database.close()


def test_approve_pause_and_halt(site: tuple[str, SimulatedFleet], open_console: OpenConsole) -> None:
    url, sim = site
    page, viewer = open_console(url, "operator@example.com"), open_console(url, "viewer@example.com")
    page.goto("/console/rollouts")
    check_page(page, "rollouts")
    page.get_by_role("link", name="January").click()
    page.locator("#rings [aria-current]").get_by_text("halted").wait_for()
    check_page(page, "rollout")
    page.goto("/console/rollouts?state=awaiting_approval")
    page.get_by_role("link", name="February").click()
    sim.add_cluster("near", ["near1"], {"newcomer": ""})
    page.get_by_role("link", name="Review plan").click()
    page.get_by_role("cell", name="newcomer").first.wait_for()
    page.get_by_role("cell", name="3.0.3").wait_for()
    check_page(page, "rollout-plan")
    viewer.goto(page.url.removesuffix("/plan"))

    sim.add_cluster("far", ["far1"], {MARKUP: ""})
    page.get_by_role("button", name="Approve this plan").click()
    page.get_by_text("The plan has changed").wait_for()
    page.get_by_text(MARKUP[:-1]).first.wait_for()
    for button, state in (
        ("Approve this plan", "running"),
        ("Pause", "paused"),
        ("Halt", "halted"),
        ("Abort", "aborted"),
    ):
        page.get_by_role("button", name=button).click()
        if button == "Abort":
            confirm(page)
        viewer.locator("#rollout-state .badge").get_by_text(state).wait_for()
        assert viewer.locator("#rollout-actions button, main img").count() == 0
