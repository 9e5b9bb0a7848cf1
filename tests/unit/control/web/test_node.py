"""Nodes."""

from datetime import datetime, timedelta

from fastapi.testclient import TestClient

from tests.console_site import Reporter
from tests.unit.control.web.conftest import sign_in_as


def test_a_name_leads_to_the_node_with_its_storage(console: TestClient, fleet: TestClient, now: datetime) -> None:
    Reporter(fleet).report(now + timedelta(seconds=1), 1)
    assert "quorate" in console.get("/console/nodes").text
    page = console.get("/console/nodes?name=pve1&cluster=lab")
    assert "95 %" in page.text
    assert 'href="/console/agents/a1"' in page.text
    assert sign_in_as(fleet, "operator", "other").get(page.url.path).status_code == 404
