"""Clusters among the dependencies, a storage that takes nothing, and schedules that are not swept."""

from datetime import datetime, timedelta

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db import storage_fault
from nanny_ops.control.support.pulse import STALLED, Pulse


def test_a_cluster_that_nobody_reports_is_not_healthy(fleet: TestClient, now: datetime) -> None:
    def clusters() -> list[str]:
        found = fleet.get("/health/dependencies").json()["dependencies"]
        return [one["status"] for name, one in found.items() if name.startswith("proxmox/")]

    fleet.app.state.control.database.write_now(lambda tx: agent_store.change(tx, "a1", last_seen=now))
    assert clusters() == ["healthy"]
    fleet.app.state.control.clock = lambda: now + timedelta(minutes=50)
    assert clusters() == ["unhealthy"]


def says_unhealthy(fleet: TestClient, cause: str) -> bool:
    answers = [fleet.get(path) for path in ("/health", "/health/ready", "/api/health")]
    told = [answer.status_code == 503 and cause in answer.text for answer in answers]
    told.append(fleet.get("/health/dependencies").json()["overall_status"] == "unhealthy")
    told.append("nanny_storage_writable 0.0" in fleet.get("/metrics").text)
    assert len(set(told)) == 1, told
    return told[0]


def test_a_full_disk_is_not_healthy(fleet: TestClient, monkeypatch: pytest.MonkeyPatch) -> None:
    cause = "The data directory cannot be written: its disk is full."
    assert not says_unhealthy(fleet, cause)
    monkeypatch.setattr(storage_fault, "MIN_FREE", 2**70)
    assert says_unhealthy(fleet, cause)


def test_a_database_that_cannot_grow_is_not_healthy_until_it_has_stored_something(fleet: TestClient) -> None:
    database, cause = fleet.app.state.control.database, "The database cannot be written: its disk is full."
    database.write_now(lambda tx: tx.connection.exec_driver_sql("PRAGMA max_page_count=1").all())
    refused = fleet.post("/api/scripts", json={"name": "long", "content": "#!/bin/sh\n#" + "x" * 1_000_000})
    assert (refused.status_code, refused.json()["error"]["message"]) == (503, cause)
    assert says_unhealthy(fleet, cause)
    database.write_now(lambda tx: tx.connection.exec_driver_sql("PRAGMA max_page_count=1000000").all())
    assert fleet.post("/api/patches", json={"agent_id": "a1", "mode": "dry-run"}).status_code == 201
    assert not says_unhealthy(fleet, cause)


def test_a_control_plane_is_unhealthy_while_its_schedules_are_not_swept(fleet: TestClient) -> None:
    pulse = fleet.app.state.control.schedule_pulse = Pulse(monotonic=lambda: 1000.0, last_beat=1001.0 - STALLED)
    assert fleet.get("/health").status_code == 200
    pulse.last_beat = 1000.0 - STALLED
    answer = fleet.get("/health")
    assert answer.status_code == 503
    assert answer.json()["status"] == "unhealthy"
    pulse.beat()
    assert fleet.get("/health").status_code == 200
