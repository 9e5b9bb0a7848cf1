"""An agent gives a real control plane whose database went back in time its orders and results, and runs none again."""

import asyncio
import sqlite3
from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import replace
from datetime import datetime
from pathlib import Path
from typing import Any

import httpx
import pytest
from fastapi.testclient import TestClient

from nanny_ops.agent import recovery
from nanny_ops.agent.order import State
from nanny_ops.agent.spool import Spool
from nanny_ops.agent.worker import Worker
from tests.fakes.control_plane import FakeControlPlane, make_context
from tests.fakes.machine_client import FakeMachineClient


class Site:
    """The agent ``a1`` and its control plane."""

    def __init__(self, api: TestClient, home: Path, now: datetime) -> None:
        self.api, self.home, self.now = api, home, now
        self.machine, self.plane = FakeMachineClient(home), FakeControlPlane()
        self.spool = Spool(home / "spool.db", cap=10, clock=now.timestamp)
        self.plane.rules.append(self._forward)
        self.before_result: Callable[[], None] = lambda: None

    def copy(self, source: str, target: str) -> None:
        with closing(sqlite3.connect(self.home / source)) as old, closing(sqlite3.connect(self.home / target)) as new:
            old.backup(new)

    def back_up(self) -> None:
        self.copy("nanny-ops.db", "backup.db")

    def restore(self) -> None:
        self.copy("backup.db", "nanny-ops.db")

    def order(self) -> str:
        body = {"agent_id": "a1", "mode": "apply", "vmid": "100", "exclude": ["vim"]}
        return str(self.api.post("/api/patches", json=body).raise_for_status().json()["id"])

    def look(self, order_id: str) -> Any:
        return self.api.get(f"/api/patches/{order_id}").json()

    def live(self, *, reconnected: bool = False, event: dict[str, Any] | None = None) -> None:
        """Run the agent until it has nothing to do."""

        async def go() -> None:
            context = replace(make_context(self.plane, self.machine), agent_id="a1", now=lambda: self.now)
            worker = Worker(context, self.spool)
            if reconnected:
                worker.recovery.doubt()
            for item in self.api.get("/api/agent/a1/operations").json()["items"]:
                worker.submit(item["topic"], "create", item["record"])
                if event:
                    worker.submit(item["topic"], "update", item["record"] | event)
            worker.resume()
            await worker.idle()
            await context.client.close()

        asyncio.run(go())

    def _forward(self, request: httpx.Request) -> httpx.Response | None:
        if request.method == "GET":  # the script
            return None
        if request.url.path.endswith("/results"):
            self.before_result()
        headers = {"Content-Type": request.headers["Content-Type"]}
        answer = self.api.post(request.url.path, content=request.content, headers=headers)
        return httpx.Response(answer.status_code, content=answer.content)


@pytest.fixture
def site(fleet: TestClient, tmp_path: Path, now: datetime) -> Iterator[Site]:
    made = Site(fleet, tmp_path, now)
    yield made
    made.spool.close()


def test_an_order_that_is_offered_again_gets_its_result_again(site: Site) -> None:
    order_id = site.order()
    site.back_up()
    site.live()
    first = site.look(order_id)
    site.restore()
    assert site.look(order_id)["status"] == "pending"
    site.live()
    again = site.look(order_id)
    assert (again["status"], again["package_list"]) == ("completed", first["package_list"])
    assert (again["stdout_truncated"], len(site.machine.started)) == (True, 1)


def test_orders_that_are_unknown_are_recorded_page_by_page(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(recovery, "PAGE", 2)
    site.back_up()
    ids = [site.order() for _ in range(3)]
    site.live()
    site.restore()
    site.live(reconnected=True)
    found = [site.look(order_id) for order_id in ids]
    assert [(item["status"], item["target"], item["exclude"]) for item in found] == [
        ("completed", "lxc:100", ["vim"])
    ] * 3
    site.plane.requests.clear()
    site.live(reconnected=True)
    assert (site.plane.requests, len(site.machine.started)) == ([("POST", "/api/operations/lost")], 3)


def test_a_result_for_an_order_that_was_lost_while_it_ran_is_recorded_whole(site: Site) -> None:
    site.back_up()
    order_id = site.order()

    def restore_once() -> None:
        site.restore()
        site.before_result = lambda: None

    site.before_result = restore_once
    site.live()
    found, kept = site.look(order_id), site.spool.find(order_id)
    assert (found["status"], found["stdout_truncated"]) == ("completed", False)
    assert kept is not None
    assert kept.state is State.DELIVERED


def test_an_order_that_was_cancelled_after_the_backup_does_not_run(site: Site) -> None:
    order_id = site.order()
    site.live(event={"status": "cancelled"})
    site.live()
    assert (site.look(order_id)["status"], len(site.machine.started)) == ("cancelled", 0)
