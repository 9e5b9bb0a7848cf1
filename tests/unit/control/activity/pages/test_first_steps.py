"""The steps to the first patch night."""

import re
from datetime import datetime, timedelta

from fastapi.testclient import TestClient

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.notifications import store as notification_store
from tests.support.console_site import Reporter
from tests.support.operator_client import place_patch, sign_in_as
from tests.unit.control.cluster_site import TEAM


def done(console: TestClient) -> list[str]:
    """Return the finished steps, which share one line."""
    line = re.search(r">Done: (.*)\.<", console.get("/console").text)
    return [step.capitalize() for step in line[1].split(", ")] if line else []


def test_each_step_is_ticked_off_by_what_has_happened(console: TestClient, fleet: TestClient) -> None:
    stranger = sign_in_as(fleet, "operator", "other")
    assert done(stranger) == []
    assert 'href="/console/join"' in stranger.get("/console").text
    assert done(console) == ["Join a node"]
    Reporter(fleet).finish(place_patch(fleet), "curl")
    assert done(console) == ["Join a node", "See the updates"]
    Reporter(fleet).finish(place_patch(fleet, "apply"), "curl")
    fleet.post("/api/schedules", json={"name": "look", "time": "mon 02:00", "policy": {"mode": "dry-run"}})
    assert done(console)[2:] == ["Patch one guest"]
    fleet.post("/api/schedules", json={"name": "weekly", "time": "sun 02:00"})
    page = console.get("/console").text
    assert "Reports and alerts are not sent" in page
    assert "Your first patch run" not in page  # its last step would repeat that item
    mail = notification_store.Target("n1", TEAM, "mail", rules=["digest"], enabled=True)
    fleet.app.state.control.database.write_now(lambda tx: notification_store.add(tx, mail))
    assert "run report is sent by 1 notification" in str(fleet.get("/api/schedules/weekly?preview=true").json())
    fleet.post("/api/schedules/weekly/skip")  # an event, so that the page is read again
    assert "Your first patch run" not in console.get("/console").text


def test_first_steps_are_hidden_for_an_old_installation(console: TestClient, fleet: TestClient, now: datetime) -> None:
    long_ago = now - timedelta(days=31)
    fleet.app.state.control.database.write_now(lambda tx: agent_store.change(tx, "a1", created_at=long_ago))
    assert "Your first patch run" not in console.get("/console").text
