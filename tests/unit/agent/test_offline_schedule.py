"""An agent with a signed schedule, against the control plane's app over a link that can be cut."""

import asyncio
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import httpx
import pytest
from fastapi.testclient import TestClient

from nanny_ops.agent.offline_schedule import NAME, OfflineScheduler
from nanny_ops.agent.spool import Spool
from nanny_ops.agent.worker import Worker
from nanny_ops.control.fleet.store import inventory_store
from nanny_ops.control.schedules import run as schedule_run
from nanny_ops.control.scripts import signature
from nanny_ops.machine.interface.verbs import VerifySignature
from nanny_ops.machine.trust import key_trust
from nanny_ops.machine.trust.policy import Policy
from nanny_ops.machine.trust.signature import verify
from nanny_ops.protocol.agents.offline_schedule import schedule_message
from tests.fakes.control_plane import FakeControlPlane, make_context
from tests.fakes.machine_client import FakeMachineClient, result
from tests.fakes.policies import with_own_scripts
from tests.unit.control.cluster_site import TEAM, guest

ALLOWED = with_own_scripts(offline_windows=True)


@dataclass
class Node:
    """The agent ``a1``; its window opens five minutes after the test begins, for twenty."""

    api: TestClient
    folder: Path
    now: datetime
    policy: Policy = ALLOWED
    online: bool = True

    def __post_init__(self) -> None:
        self.control, self.machine = self.api.app.state.control, FakeMachineClient(self.folder)
        self.control.clock = lambda: self.now
        self.machine.answers[VerifySignature] = verify

    def live(self, minutes: int, *, online: bool, received: tuple[dict[str, Any], ...] = ()) -> list[int]:
        """Start the agent anew after some time and let it work; return all guests on which a job was started."""
        self.now, self.online = self.now + timedelta(minutes=minutes), online
        asyncio.run(self._work(received))
        return [job.vmid for job in self.machine.started]

    def open_window(self) -> tuple[dict[str, Any], ...]:
        """Let the control plane open the window, and return the orders that it sends."""
        self.now += timedelta(minutes=5)
        self.control.database.write_now(lambda tx: schedule_run.advance_due(tx, self.now))
        return tuple(item["record"] for item in self.api.get("/api/agent/a1/operations").json()["items"])

    def last_run(self) -> tuple[str, str]:
        run = self.api.get("/api/schedules/web").json()["last_run"]
        return run["state"], run["result"]

    async def _work(self, received: tuple[dict[str, Any], ...]) -> None:
        plane = FakeControlPlane()
        plane.rules.append(self._forward)
        context = make_context(
            plane, self.machine, policy=self.policy, now=lambda: self.now, agent_id="a1", sleep=_sleep
        )
        keys = self.control.database.read_now(lambda tx: signature.offered(tx, TEAM))
        context.trust.local = [key_trust.pinned(key, "enrolment", self.now) for key in keys]
        spool = Spool(self.folder / "spool.db", cap=10)
        worker = Worker(context, spool)
        keeper = OfflineScheduler(context, spool, worker, SimpleNamespace(state_dir=self.folder, pull_interval=120))
        for record in received:
            worker.submit("patch_operations", "create", record)
        worker.resume()
        for _ in range(4):
            await keeper.tick()
            await worker.idle()
        spool.close()
        await context.client.close()

    def _forward(self, request: httpx.Request) -> httpx.Response:
        if not self.online:
            raise httpx.ConnectError("cut")
        headers = {"content-type": request.headers.get("content-type", "")}
        found = self.api.request(request.method, request.url.path, content=request.read(), headers=headers)
        return httpx.Response(found.status_code, content=found.content)


async def _sleep(seconds: float) -> None:
    await (asyncio.sleep(0) if seconds <= 1 else asyncio.Event().wait())


@pytest.fixture
def node(fleet: TestClient, tmp_path: Path, now: datetime) -> Node:
    made = Node(fleet, tmp_path, now)
    made.control.database.write_now(lambda tx: inventory_store.add_guests(tx, [guest(110, "web3", "pve1", now)]))
    fleet.post("/api/windows", json={"name": "night", "cron": "5 2 * * *", "duration_seconds": 1200}).raise_for_status()
    terms = {"select": {"vmids": [100, 110]}, "policy": {"mode": "apply"}, "offline": True}
    fleet.post("/api/schedules", json={"name": "web", "window": "night", **terms}).raise_for_status()
    assert made.live(0, online=True) == []
    return made


def test_agent_runs_the_window_offline_and_reports_later(node: Node) -> None:
    assert node.live(4, online=False) == []
    assert node.live(1, online=False) == [100, 110]
    assert node.live(1, online=False) == [100, 110]
    assert node.live(30, online=True) == [100, 110]
    assert node.last_run() == ("offline", "2 ok")


@pytest.mark.parametrize("arrived", [False, True])
def test_nothing_runs_twice_if_the_control_plane_opened_it_too(node: Node, arrived: bool) -> None:
    orders = node.open_window()
    assert node.live(0, online=False, received=orders if arrived else ()) == [100, 110]
    assert node.live(1, online=True, received=orders) == [100, 110]
    assert node.last_run() == ("open", "2 ok")


def test_target_patched_online_is_not_patched_again_offline(node: Node) -> None:
    first = min(node.open_window(), key=lambda record: record["vmid"])
    assert node.live(0, online=True, received=(first,)) == [100]
    assert node.live(1, online=False) == [100, 110]


def test_offline_order_does_not_start_too_late_in_the_window(node: Node) -> None:
    assert node.live(15, online=False) == []


def test_failed_offline_order_stops_the_remaining_ones(node: Node) -> None:
    node.machine.outcome = result("script_failed")
    assert node.live(5, online=False) == [100]


def test_pause_received_while_online_prevents_the_offline_run(node: Node) -> None:
    node.api.post("/api/schedules/web/pause").raise_for_status()
    node.live(1, online=True)
    assert node.live(4, online=False) == []


@pytest.mark.parametrize("limit", [{"offline_windows": False}, {"modes": frozenset({"dry-run"})}, {"threshold": 2}])
def test_offline_run_requires_local_policy_permission(node: Node, limit: dict[str, Any]) -> None:
    node.policy = replace(ALLOWED, **limit)
    assert node.live(5, online=False) == []


@pytest.mark.parametrize(("old", "new"), [("T02:05", "T02:04"), ("}", "")])
def test_a_changed_file_is_ignored_and_replaced(node: Node, old: str, new: str) -> None:
    file = node.folder / NAME
    file.write_text(file.read_text().replace(old, new))
    assert node.live(5, online=False) == []
    node.live(0, online=True)
    assert node.live(0, online=False) == [100, 110]


def test_a_signature_is_for_one_agent() -> None:
    assert schedule_message("a1", "{}") != schedule_message("a2", "{}")
