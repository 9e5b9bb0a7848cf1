"""Proxmox VE is read afresh before a guest is left out for its status, or gets a single patch task."""

from collections.abc import Collection
from datetime import datetime, timedelta
from typing import Any

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.agents import query as query_service
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.installed import RECENT_PATCHES
from nanny_ops.control.fleet.store import inventory_store, patch_status_store, proxmox_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.http import agent_query
from nanny_ops.protocol.text.clock import stamp
from tests.unit.control.cluster_site import TEAM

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


@pytest.mark.parametrize(
    ("mode", "was_patched", "agents"),
    [("apply", True, ["a1"]), ("apply", False, []), ("dry-run", True, [])],
)
def test_a_single_patch_asks_for_a_rollback_that_the_last_reading_may_lack(
    fleet: TestClient,
    asked: list[str],
    now: datetime,
    monkeypatch: pytest.MonkeyPatch,
    mode: str,
    was_patched: bool,
    agents: list[str],
) -> None:
    control: Any = fleet.app.state.control  # type: ignore[attr-defined]
    scope = control.database.read_now(lambda tx: proxmox_store.cluster_of(tx, "a1"))
    body = {RECENT_PATCHES: [{"order_id": "patch-1", "ended_at": stamp(now)}] if was_patched else []}
    control.database.write_now(lambda tx: patch_status_store.put(tx, PatchStatus(scope, "lxc:100", TEAM, body=body)))
    monkeypatch.setattr(agent_query, "TIMEOUT", 0.0)
    control.clock = lambda: now + timedelta(seconds=30)
    fleet.post("/api/patches", json={"agent_id": "a1", "vmid": "100", "mode": mode}).raise_for_status()
    assert asked == agents
