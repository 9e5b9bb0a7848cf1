"""The overview in Chromium during a patch run, on a control plane in a process of its own. Agents are simulated."""

from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path

import pytest
from playwright.sync_api import expect

from nanny_ops.control.app import open_database
from nanny_ops.protocol.text.clock import now
from tests.fakes.packaged_fleet import PackagedFleet
from tests.integration.control.conftest import make_server
from tests.support import careful
from tests.support.console import SCREENSHOTS, OpenConsole, check_page, fits

GUESTS = {"db1": ["shop", "libssl"], **{name: ["libssl", "curl"] for name in ("mail1", "web1", "web2", "wiki1")}}


def run_until(sim: PackagedFleet, name: str) -> None:
    """Advance the simulation until the patch of a guest has begun."""
    for _ in range(200):
        if name in sim.begun():
            return
        sim.run(5)
    pytest.fail(f"The patch of {name} did not begin.")


@pytest.fixture
def site(tmp_path: Path) -> Iterator[tuple[str, PackagedFleet]]:
    """A run has rolled back db1, and is patching web2. Its clock is close to the real one, so no agent seems silent."""
    server = make_server(tmp_path / "data")
    database = open_database(server.settings)
    sim = PackagedFleet(database, now() - timedelta(seconds=160), GUESTS)
    sim.guests["db1"].discards = 8
    sim.publish("shop", breaks=("db1",))
    sim.publish("libssl", "curl")
    for machine in sim.machines.values():
        machine.seconds = 10
    sim.start(policy={"mode": "dry-run"})
    sim.run(30)
    rings = [{"concurrency": 1, "max_failure_percent": 100}]
    sim.start(name="January", **careful.terms({"rings": rings, "recheck_minutes": 0}))
    run_until(sim, "web2")
    try:
        server.start()
        yield server.url, sim
    finally:
        server.stop()
        database.close()


def test_the_overview_shows_a_run_first_and_follows_its_progress(
    site: tuple[str, PackagedFleet], open_console: OpenConsole
) -> None:
    url, sim = site
    page = open_console(url, "operator@example.com")
    page.goto("/console")
    task = page.locator("#running li").first
    expect(task).to_contain_text("3 of 5 guests done (1 failed); patching web2")
    expect(page.locator("#connection")).to_have_text("Live")
    for width, height in ((390, 844), (1366, 768)):
        page.set_viewport_size({"width": width, "height": height})
        expect(task).to_be_in_viewport(ratio=1)
        assert fits(page)
        page.screenshot(path=SCREENSHOTS / f"overview-during-run-{width}.png", full_page=True)
    sections = page.locator("#overview > *").evaluate_all("all => all.map(one => one.id)")
    assert sections[:3] == ["running", "attention", "figures"]
    expect(page.locator("#attention [data-field=data_loss]")).to_contain_text("discarded")
    expect(page.locator("#attention")).to_contain_text("Security updates for 2 guests")
    expect(page.locator("#attention")).to_contain_text("Not counted here: db1 (patch failed).")
    expect(page.locator("#security h2")).to_have_text("3 guests with security updates")
    expect(page.get_by_text("Nothing needs attention")).to_have_count(0)
    check_page(page, "overview-during-run")

    run_until(sim, "wiki1")
    expect(task).to_contain_text("4 of 5 guests done (1 failed); patching wiki1")
    expect(task.locator("progress")).to_have_attribute("value", "4")
    sim.run(120)
    expect(page.locator("#running")).to_have_count(0)
