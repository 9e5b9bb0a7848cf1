"""The page of a maintenance in Chromium, on a control plane in a process of its own."""

from collections.abc import Iterator
from contextlib import closing
from datetime import timedelta
from pathlib import Path

import pytest

from nanny_ops.control.app import open_database
from nanny_ops.protocol.text.clock import now
from tests.integration.control.conftest import make_server
from tests.support.console import OpenConsole, check_page, confirm
from tests.unit.control.maintenance.site import Nodes

MARKUP = "<img src=x onerror=alert(1)>"


@pytest.fixture
def site(tmp_path: Path) -> Iterator[tuple[str, str]]:
    """Return the address of a control plane, and the ID of a maintenance whose first node is being patched."""
    server = make_server(tmp_path / "data")
    with closing(open_database(server.settings)) as database:
        nodes = Nodes(database, now() - timedelta(minutes=4))
        nodes.cluster.unusual[100] = {"name": MARKUP}
        nodes.patch("pve1", "pve2")
        nodes.reach("patch")
    try:
        server.start()
        yield server.url, nodes.key
    finally:
        server.stop()


def test_pause_resume_and_abort(site: tuple[str, str], open_console: OpenConsole) -> None:
    url, key = site
    page, viewer = open_console(url, "operator@example.com"), open_console(url, "viewer@example.com")
    page.goto(f"/console/orders/{key}")
    page.get_by_text("Step: patch").wait_for()
    page.get_by_role("rowheader", name=f"100 {MARKUP}").wait_for()
    page.locator("#orders").get_by_text("Node evacuation").wait_for()
    check_page(page, "maintenance")
    viewer.goto(page.url)
    for button, state in (("Pause", "paused"), ("Resume", "running"), ("Abort", "abort")):
        page.get_by_role("button", name=button).click()
        if button == "Abort":
            confirm(page)
        viewer.locator("#state .badge").get_by_text(state).wait_for()
        assert viewer.locator("#actions button, main img").count() == 0
