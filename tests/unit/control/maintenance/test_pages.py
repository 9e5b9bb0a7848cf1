"""Maintenances."""

from datetime import datetime
from typing import Any

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.maintenance.pages import stages
from nanny_ops.protocol.maintenance import MaintenanceNode
from tests.support.console_site import Reporter
from tests.support.operator_client import submit


def test_a_paused_maintenance_needs_attention(console: TestClient, fleet: TestClient, now: datetime) -> None:
    Reporter(fleet).report(now, 1)
    placed = fleet.post("/api/maintenances", json={"nodes": ["pve1"], "policy": {"mode": "apply"}})
    assert placed.status_code == 201, placed.text
    path = console.get(f"/console/orders/{placed.json()['id']}").url.path
    assert "Resume" in submit(console, path, f"{path}/pause").text
    assert "Maintenance of pve1 is paused" in console.get("/console").text
    submit(console, path, f"{path}/resume")
    assert "is paused" not in console.get("/console").text


def test_a_refused_form_keeps_its_input(console: TestClient, fleet: TestClient, now: datetime) -> None:
    Reporter(fleet).report(now, 1)
    form, action = "/console/new-maintenance", "/console/maintenances"
    assert "Select at least one node" in submit(console, form, action).text
    answer = submit(console, form, action, nodes="a1", parallel="99", allow_downtime="true")
    assert (answer.status_code, answer.text.count(" checked>")) == (422, 2)
    assert fleet.get("/api/maintenances").json()["total"] == 0


def test_the_form_ticks_the_nodes_that_a_link_names(console: TestClient, fleet: TestClient, now: datetime) -> None:
    Reporter(fleet).report(now, 1)
    for query, is_ticked in (("node=pve1&node=other", True), ("node=a1", True), ("node=other", False)):
        assert ('"Select pve1" checked>' in console.get(f"/console/new-maintenance?{query}").text) == is_ticked


def test_the_form_asks_for_a_kernel_trial(console: TestClient, fleet: TestClient, now: datetime) -> None:
    Reporter(fleet).report(now, 1)
    form = "/console/new-maintenance"
    assert 'name="kernel_trial"' in console.get(form).text
    assert "once on trial" in submit(console, form, "/console/maintenances", nodes="a1", kernel_trial="true").text
    assert fleet.get("/api/maintenances").json()["items"][0]["request"]["kernel_trial"] is True


def test_only_a_ready_plan_is_started(console: TestClient, fleet: TestClient, now: datetime) -> None:
    Reporter(fleet).report(now, 1)
    plan = submit(console, "/console/new-maintenance", "/console/maintenances", nodes="a1", reboot="never").url.path
    assert submit(console, plan, f"{plan}/start").status_code == 409
    (found,) = fleet.get("/api/maintenances").json()["items"]
    assert (found["request"]["policy"]["mode"], found["request"]["reboot"]) == ("dry-run", "never")


@pytest.mark.parametrize(
    ("fields", "state", "expected"),
    [
        ({"state": "pending"}, "running", ""),
        ({"step": "confirm", "patched": True}, "running", "done,done,done,running,not started"),
        ({"step": "evacuate"}, "halted", "done,halted,not started,not started,not started"),
        ({"step": "restore"}, "aborting", "done,done,skipped,skipped,running"),
        (
            {"state": "failed", "step": "verify", "orders": {"evacuate": "x"}},
            "failed",
            "done,done,skipped,skipped,done",
        ),
    ],
)
def test_stages_are_marked_done_only_if_they_ran(fields: dict[str, Any], state: str, expected: str) -> None:
    node = MaintenanceNode(name="pve1", agent_id="a1", **{"state": "running", **fields})
    assert ",".join(stage.state for stage in stages(node, state)) == expected
