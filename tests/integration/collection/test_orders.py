"""Orders by playbooks, carried out by an agent; the events that tell of it reach the source of a rulebook once."""

import asyncio
import threading
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import httpx
import pytest

from tests.integration.collection.conftest import Ansible, task
from tests.integration.control.conftest import Agent, Server
from tests.integration.control.guide import CLUSTER, LXC, NODE
from tests.integration.control.listener import deliver
from tests.support.event_source import load_source
from tests.support.processes import TIME_LIMIT
from tests.support.waiting import until

OPENSSL = {"name": "openssl", "version": "3.0.15-1", "old_version": "3.0.14-1", "action": "upgrade", "security": True}


class Worker(threading.Thread):
    """An agent that does at once what it is told; ``bad`` makes it say that it could not."""

    def __init__(self, agent: Agent) -> None:
        super().__init__(daemon=True)
        self.agent, self.bad, self.seen = agent, False, list[dict[str, Any]]()
        self._over = threading.Event()

    def run(self) -> None:
        while not self._over.wait(0.2):
            answer = self.agent.client.get(f"/api/agent/{self.agent.id}/operations", params={"state": "open"})
            for item in answer.json()["items"]:
                self._do(item["topic"], item["record"])

    def stop(self) -> None:
        self._over.set()
        self.join(TIME_LIMIT)

    def _do(self, topic: str, record: dict[str, Any]) -> None:
        self.seen.append(record)
        ack = {"state": "running", "claim": f"claim-{record['id']}"[:64]}
        self.agent.client.post(f"/api/operations/{record['id']}/ack", json=ack).raise_for_status()
        if topic == "reboot_operations":
            body = {"outcome": "ok", "before": "a", "after": "b", "claim": ack["claim"]}
            self.agent.client.post(f"/api/reboots/{record['id']}/result", json=body).raise_for_status()
            return
        told: dict[str, Any] = {"success": True, "package_list": [OPENSSL], "claim": ack["claim"]}
        if self.bad:
            told = {"success": False, "outcome": "disk_full", "reason": "No room on /var.", "claim": ack["claim"]}
        deliver(self.agent, record["id"], b"done\n", **told).raise_for_status()


@pytest.fixture
def worker(enrol: Callable[..., Agent]) -> Iterator[Worker]:
    """An agent at work."""
    agent = enrol("pve1", platform="debian", platform_family="debian")
    running = Worker(agent)
    running.start()
    yield running
    running.stop()


def test_order_module_reports_changed_with_a_package_diff(ansible: Ansible, worker: Worker) -> None:
    mine = {"agent_id": worker.agent.id}
    run = ansible.play(
        [
            task("checked", "order", check=True, **mine, security_only=True, hooks=[]),
            task("tried", "order", **mine, mode="dry-run"),
            {
                **task("done", "order", check=False, **mine, output=True, idempotency_key="tonight"),
                "register": "it",
            },
            task("the same order", "order", **mine, idempotency_key="tonight"),
            task("shown", "order_info", order_id="{{ it.order.id }}"),
            task("listed", "order_info", **mine, mode="apply"),
            task("too late", "order", state="cancelled", order_id="{{ it.order.id }}"),
            {
                "name": "looked up",
                "ansible.builtin.set_fact": {
                    "outcome": "{{ lookup('nanny.ops.report', it.order.id).outcome }}",
                    "newest": "{{ (lookup('nanny.ops.report', agent_id=it.order.agent_id, mode='apply')).id }}",
                    "names": "{{ it | nanny.ops.package_changes(security=true) | map(attribute='name') }}",
                },
            },
        ]
    )
    assert run.code == 0, run.said
    assert [one["mode"] for one in worker.seen] == ["dry-run", "dry-run", "apply"]
    assert worker.seen[0]["security_only"] is True
    assert run.changes() == ["checked", "done"]
    assert run["done"].result["stdout"] == "done\n"
    assert run["done"].result["diff"]["before"] == "openssl 3.0.14-1\n"
    assert run["done"].result["diff"]["after"] == "openssl 3.0.15-1\n"
    order = run["done"].result["order"]["id"]
    assert run["the same order"].result["order"]["id"] == order
    assert run["shown"].result["orders"][0]["package_list"][0]["name"] == "openssl"
    assert [one["id"] for one in run["listed"].result["orders"]] == [order]
    assert run["looked up"].result["ansible_facts"] == {"outcome": "ok", "newest": order, "names": ["openssl"]}


def test_failed_order_fails_the_task_with_its_reason(ansible: Ansible, worker: Worker) -> None:
    worker.bad = True
    run = ansible.play([task("patched", "order", hostname="pve1-of-nobody"), task("never", "agent_info")])
    assert run["patched"].how == "failed"
    run = ansible.play([task("patched", "order", agent_id=worker.agent.id)])
    assert (run.code, run["patched"].how, run["patched"].changed) == (2, "failed", False)
    result = run["patched"].result
    assert result["record"] == result["order"]["record"]
    assert "\n  Failure: " in result["msg"]
    assert "no room on /var" in result["msg"].lower()


def test_result_names_a_guest_that_was_given_by_its_vmid(ansible: Ansible, worker: Worker) -> None:
    report = {"at": datetime.now(UTC).isoformat(), "node": "pve1", "nodes": [{**NODE, "name": "pve1"}], "guests": [104]}
    report["cluster"] = {**CLUSTER, "nodes": 1, "guests": [104]}
    report["lxc"] = [{**LXC, "name": "shop", "vmid": 104, "lxc_id": "lxc/104", "node": "pve1"}]
    worker.agent.client.post("/api/proxmox/inventory", json=report).raise_for_status()
    run = ansible.play([task("tried", "order", check=True, agent_id=worker.agent.id, vmid=104)])
    assert run.code == 0, run.said
    assert run["tried"].result["msg"].startswith("shop: ")


def test_the_source_of_events_misses_and_repeats_nothing(
    server: Server, admin: httpx.Client, worker: Worker, tmp_path: Path
) -> None:
    token = admin.headers["Authorization"].removeprefix("Bearer ")
    args = {
        "url": server.url,
        "token": token,
        "kinds": ["patch.ended"],
        "state_file": str(tmp_path / "seq"),
    }

    def order() -> str:
        asked = {"agent_id": worker.agent.id, "mode": "apply"}
        name: str = admin.post("/api/patches", json=asked).raise_for_status().json()["id"]
        return name

    order()  # before anybody listened
    wait_for_end(admin, worker)
    assert heard(args, 0) == []
    orders = [order()]
    first = heard(args, 1)
    orders += [order(), order()]
    rest = heard(args, 2)
    assert [one["nanny"]["detail"]["operation_id"] for one in first + rest] == orders
    assert first[0]["nanny"]["kind"] == "patch.ended"
    assert first[0]["nanny"]["detail"]["outcome"] == "ok"
    assert first[0]["meta"]["hosts"] == ["pve1"]
    assert len({one["meta"]["uuid"] for one in first + rest}) == 3


def wait_for_end(admin: httpx.Client, worker: Worker) -> None:
    query = {"agent_id": worker.agent.id, "status": "completed"}
    until(lambda: admin.get("/api/patches", params=query).json()["total"])


def heard(args: dict[str, Any], count: int) -> list[dict[str, Any]]:
    """Run the source as ansible-rulebook does until so many events came, then kill it; nothing more may come."""
    source = load_source()

    async def go() -> list[dict[str, Any]]:
        queue: asyncio.Queue[dict[str, Any]] = asyncio.Queue()
        running = asyncio.create_task(source.main(queue, args))
        try:
            while not Path(args["state_file"]).exists():
                await asyncio.sleep(0.1)
            found = [await asyncio.wait_for(queue.get(), 60) for _ in range(count)]
            await asyncio.sleep(0.5)
        finally:
            running.cancel()
            await asyncio.gather(running, return_exceptions=True)
        assert queue.empty()
        return found

    return asyncio.run(go())
