"""Maintenances."""

from datetime import datetime

from fastapi.testclient import TestClient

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
