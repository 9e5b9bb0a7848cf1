"""Clusters among the dependencies."""

from datetime import datetime, timedelta

from fastapi.testclient import TestClient

from nanny_ops.control.store import agent as agents
from nanny_ops.protocol.clock import micros


def test_a_cluster_that_nobody_reports_is_not_healthy(fleet: TestClient, now: datetime) -> None:
    def clusters() -> list[str]:
        found = fleet.get("/health/dependencies").json()["dependencies"]
        return [one["status"] for name, one in found.items() if name.startswith("proxmox/")]

    fleet.app.state.control.database.write_now(lambda tx: agents.change(tx, "a1", last_seen=micros(now)))
    assert clusters() == ["healthy"]
    fleet.app.state.control.clock = lambda: now + timedelta(minutes=50)
    assert clusters() == ["unhealthy"]
