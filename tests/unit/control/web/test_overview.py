"""What needs attention."""

from datetime import datetime, timedelta

from fastapi.testclient import TestClient

from nanny_ops.control.store import agent as agents
from nanny_ops.protocol.clock import micros
from tests.console_site import Reporter
from tests.unit.control.web.conftest import place_patch, sign_in_as


def test_unchecked_guests_are_unknown_and_not_fine(console: TestClient) -> None:
    page = console.get("/console").text
    assert "Updates unknown for 7 guests" in page
    assert "<span>Security updates</span> <strong>?</strong>" in page
    assert "Nothing needs attention" not in page


def test_lost_quorum_a_full_storage_and_a_silent_agent(console: TestClient, fleet: TestClient, now: datetime) -> None:
    Reporter(fleet).report(now + timedelta(seconds=1), 1, quorate=0)
    fleet.app.state.control.database.write_now(lambda tx: agents.change(tx, "a2", last_seen=micros(now) - 10**10))
    page = console.get("/console").text
    for problem in ("Cluster lab has no quorum", "Storage local on pve1 is 95 % full", "The agent on pve2 is silent"):
        assert problem in page


def test_a_failed_order_is_named_with_its_reason(console: TestClient, fleet: TestClient) -> None:
    Reporter(fleet).finish(place_patch(fleet, "apply"), success=False, outcome="disk_full", reason="/var has 3 MB left")
    assert "Patch of web1: disk full</a><small>/var has 3 MB left" in console.get("/console").text


def test_an_empty_team_is_told_how_to_begin(console: TestClient, fleet: TestClient) -> None:
    assert "Connect your first node" not in console.get("/console").text
    assert "Connect your first node" in sign_in_as(fleet, "operator", "other").get("/console").text
