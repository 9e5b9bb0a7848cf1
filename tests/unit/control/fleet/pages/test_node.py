"""Nodes."""

from datetime import datetime, timedelta

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.console.view import template
from nanny_ops.control.db.database import Tx
from tests.support.console_site import Reporter
from tests.support.operator_client import sign_in_as


def test_a_name_leads_to_the_node_with_its_storage(console: TestClient, fleet: TestClient, now: datetime) -> None:
    Reporter(fleet).report(now + timedelta(seconds=1), 1)
    assert "quorate" in console.get("/console/nodes").text
    page = console.get("/console/nodes?name=pve1&cluster=lab")
    assert "95 %" in page.text
    assert 'href="/console/agents/a1"' in page.text
    assert sign_in_as(fleet, "operator", "other").get(page.url.path).status_code == 404


def test_the_page_explains_an_agent_that_has_not_reported_yet(
    console: TestClient, fleet: TestClient, now: datetime
) -> None:
    def replace_agent(tx: Tx) -> None:
        (old,) = agent_store.get_many(tx, {"a1"}).values()
        agent_store.change(tx, "a1", status="revoked")
        agent_store.add(
            tx, Agent("new", old.team_id, "pve1", "proxmox", "debian", "1", "", "6.8", "linux", [], "active", now)
        )

    Reporter(fleet).report(now + timedelta(seconds=1), 1)
    fleet.app.state.control.database.write_now(replace_agent)
    assert "its first report has not been stored yet" in console.get("/console/nodes?name=pve1&cluster=lab").text


def test_the_list_shows_the_updates_of_each_node(console: TestClient, fleet: TestClient, now: datetime) -> None:
    Reporter(fleet).report(now + timedelta(seconds=1), 1)
    order = fleet.post("/api/patches", json={"agent_id": "a1", "mode": "dry-run"}).json()["id"]
    Reporter(fleet).finish(order, "zlib")
    assert "1 security" in console.get("/console/nodes").text


@pytest.mark.parametrize(("word", "tone"), [("PASSED", "ok"), ("FAILED!", "bad"), ("DEGRADED", "bad"), ("", "unknown")])
def test_only_a_healthy_disk_looks_healthy(word: str, tone: str) -> None:
    assert f'class="badge dot {tone}"' in template("target_parts.html").module.health("/dev/sda", word)
