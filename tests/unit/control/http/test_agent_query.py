"""Proxmox VE is read afresh before a guest is left out for its status."""

from collections.abc import Collection
from datetime import datetime
from typing import Any

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.agents import query as query_service
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import inventory_store

POLICY = {"mode": "dry-run"}
#: It was stopped at the last reading.
DB1 = {"vmids": [102]}


@pytest.fixture
def asked(fleet: TestClient, now: datetime, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Return the agents that are asked for a reading; their answer is that db1 runs."""
    control: Any = fleet.app.state.control  # type: ignore[attr-defined]
    control.database.write_now(lambda tx: agent_store.change(tx, "a1", last_seen=now))
    monkeypatch.setattr(control.streams, "is_connected", lambda _agent_id: True)
    found: list[str] = []

    def answer(tx: Tx, agent_ids: Collection[str], _about: str, _now: datetime) -> None:
        found.extend(agent_ids)
        inventory_store.mark_guests(tx, ["guest-102"], status="running")

    monkeypatch.setattr(query_service, "ask", answer)
    return found


def test_a_guest_that_runs_again_is_planned(fleet: TestClient, asked: list[str]) -> None:
    plan = fleet.post("/api/rollouts/plan", json={"select": DB1, "policy": POLICY}).json()
    assert asked == ["a1"]
    assert [target["name"] for target in plan["rings"][0]["targets"]] == ["db1"]


def test_nobody_is_asked_while_all_selected_guests_run(fleet: TestClient, asked: list[str]) -> None:
    assert fleet.post("/api/rollouts/plan", json={"select": {"vmids": [100]}, "policy": POLICY}).is_success
    assert asked == []
