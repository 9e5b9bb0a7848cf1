"""A busy control plane refuses reports; the real agent's spool brings them later, and the agent never looks silent."""

import asyncio
import itertools
import json
import math
import time
from collections.abc import AsyncIterator
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path

import httpx
import msgspec
import pytest
from fastapi.testclient import TestClient

from nanny_ops.agent.client import ApiClient
from nanny_ops.agent.report_sender import ReportSender
from nanny_ops.agent.scheduler import JITTER
from nanny_ops.agent.spool import Reading, Spool
from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents import overload
from nanny_ops.control.agents import query as query_service
from nanny_ops.control.agents.overload import (
    BURST,
    INVENTORIES,
    KINDS,
    LOST_ORDERS,
    OLD_READINGS,
    READINGS,
    STREAMS,
    Deferrable,
    Overload,
)
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.fleet import node_watch
from nanny_ops.control.http import shedding
from nanny_ops.control.support.process_metrics import ProcessMetrics
from nanny_ops.errors import RateLimited
from nanny_ops.protocol.agents.dialect import NANNYAGENT
from nanny_ops.protocol.text.clock import stamp
from tests.support.busy_writer import busy_writer
from tests.unit.control.agents.test_metrics import reading
from tests.unit.control.cluster_site import TEAM

OWN, OTHER = HostAgent("a1", TEAM, "pve1"), HostAgent("a2", TEAM, "pve2")


class Node:
    """The agent ``a1`` with its real client and spool, and the clock of both sides."""

    def __init__(self, fleet: TestClient, spool: Spool, now: datetime) -> None:
        self.fleet, self.spool, self.now, self.control = fleet, spool, now, fleet.app.state.control
        self.control.clock = lambda: self.now
        self.client = ApiClient("http://127.0.0.1", transport=httpx.ASGITransport(fleet.app), random=lambda: 0.5)
        self.client.tokens = self
        self.sender = ReportSender(self.client, spool, now=lambda: self.now)
        self.seconds = float(math.ceil(time.monotonic()))
        self.load: Overload = self.control.overload
        self.load._clock = lambda: self.seconds

    def delay(self, lag: float, wait: float = 0) -> None:
        for _ in range(overload.SAMPLES):
            self.load.record(lag, wait)

    def overload(self, lag: float) -> None:
        """Let the event loop be late, and other agents use up what is served at any delay."""
        self.delay(lag)
        for kind in KINDS:
            while self.load._is_within_rate(kind):
                continue

    async def headers(self) -> dict[str, str]:
        return {"Authorization": f"Bearer {await self.access()}"}

    async def access(self) -> str:
        return self.control.sessions.keyring.access_token("a1", "agent", self.now)

    async def send(self, **fields: str) -> None:
        body = msgspec.json.encode(reading(self.now, agent_id="a1", **fields))
        await self.sender.send([Reading(path="/api/agent", body=body)])

    async def once_seen(self) -> agent_store.Agent:
        async with asyncio.timeout(60):
            while (
                found := await self.control.database.read(lambda tx: agent_store.find(tx, "a1"))
            ).last_seen != self.now:
                await asyncio.sleep(0.1)
        return found

    @property
    def stored(self) -> int:
        return self.fleet.get("/api/agent/a1/metrics").json()["total"]


@pytest.fixture
async def node(fleet: TestClient, tmp_path: Path, now: datetime) -> AsyncIterator[Node]:
    made = Node(fleet, Spool(tmp_path / "spool.db", cap=100), now)
    yield made
    await made.client.close()
    made.spool.close()


def refusals(load: Overload, kind: Deferrable, count: int, now: datetime, agent: HostAgent = OTHER) -> int:
    refused = 0
    for _ in range(count):
        try:
            load.check(kind, agent, now)
        except RateLimited:
            refused += 1
    return refused


async def test_samples_refused_under_load_count_as_heartbeats_and_arrive_later(node: Node) -> None:
    async with busy_writer(node.control.database, int(READINGS.backlog)):
        for _ in range(6):  # more than the limit of fresh readings, which refused ones must not use up
            node.now += timedelta(seconds=30 - JITTER)
            await node.send(kernel_version="6.14")
    assert ((await node.once_seen()).kernel_version, node.stored) == ("6.14", 0)
    await node.send(kernel_version="6.14")
    node.now += timedelta(minutes=2)
    await node.sender.drain()
    assert (node.stored, node.spool.oldest(1)) == (6, [])


async def test_backfill_is_refused_before_fresh_samples_under_load(node: Node) -> None:
    old = reading(node.now - timedelta(minutes=2), agent_id="a1")
    async with busy_writer(node.control.database, int(OLD_READINGS.backlog)):
        with pytest.raises(RateLimited, match="busy"):
            await node.client.request("POST", "/api/agent", body=old, waits=False)
        fresh = asyncio.ensure_future(node.send())
        while node.control.database.backlog == OLD_READINGS.backlog and not fresh.done():
            await asyncio.sleep(0.01)
    await fresh
    assert node.stored == 1


async def test_an_inventory_is_refused_when_many_writes_wait(node: Node) -> None:
    async with busy_writer(node.control.database, int(INVENTORIES.backlog)):
        assert "nanny_write_backlog 1024.0" in node.fleet.get("/metrics").text
        with pytest.raises(RateLimited, match="busy"):
            await node.client.request(
                "POST", "/api/proxmox/inventory", body={"at": stamp(node.now), "node": "pve1"}, waits=False
            )
    await node.once_seen()


@pytest.mark.parametrize(("waiting", "refused"), [(overload.QUEUE - 1, 0), (overload.QUEUE, 1)])
async def test_inventories_do_not_fill_a_queue_that_moves_slowly(node: Node, waiting: int, refused: int) -> None:
    node.control.database._queue._clock = lambda: node.seconds
    async with busy_writer(node.control.database, waiting):
        assert refusals(node.load, INVENTORIES, 1, node.now) == 0
        node.seconds += INVENTORIES.backlog_wait
        assert [refusals(node.load, kind, 1, node.now) for kind in (INVENTORIES, READINGS)] == [refused, 0]
        node.control.database._queue._clock = time.monotonic


@pytest.mark.parametrize(("method", "path"), [*shedding.DEFERRABLE, ("POST", "/api/agent")])
async def test_a_late_event_loop_refuses_what_can_wait_without_validating_it(
    node: Node, method: str, path: str
) -> None:
    node.overload(lag=1)
    answer = node.fleet.request(method, path, content=b"{", headers=await node.headers())
    assert (answer.status_code, answer.json()["error"]) == (429, "rate_limited")
    assert 5 <= int(answer.headers["Retry-After"]) <= 90
    await node.once_seen()


async def test_orders_and_users_are_served_at_any_delay(node: Node) -> None:
    node.overload(lag=10)
    order, agent = node.fleet.post("/api/patches", json={"agent_id": "a1", "mode": "dry-run"}), await node.headers()
    path = f"/api/operations/{order.json()['id']}"
    assert len(node.fleet.get("/api/agent/a1/operations", headers=agent).json()["items"]) == 1
    lease = node.fleet.post(f"{path}/ack", json={"state": "running", "claim": "c" * 32}, headers=agent).json()["lease"]
    assert node.fleet.post(f"{path}/renew", json={"lease": lease}, headers=agent).json()["proceed"]
    result = {"operation_id": order.json()["id"], "success": True, "outcome": "ok", "lease": lease}
    files = {"metadata": (None, json.dumps(result))}
    node.fleet.post(f"/api/patches/{order.json()['id']}/results", files=files, headers=agent).raise_for_status()
    assert node.fleet.get(f"/api/patches/{order.json()['id']}").json()["status"] == "completed"


async def test_who_is_no_agent_gets_the_answer_of_the_route(node: Node) -> None:
    def statuses() -> list[int]:
        callers = ({"Authorization": "Bearer x"}, {})
        return [node.fleet.post("/api/proxmox/inventory", headers=headers).status_code for headers in callers]

    usual = statuses()
    node.overload(lag=1)
    assert statuses() == usual


async def test_an_agent_that_was_refused_its_stream_is_not_said_to_lack_one(node: Node) -> None:
    control = node.control
    node.overload(lag=1)
    assert node.fleet.get("/api/realtime", headers=await node.headers()).status_code == 429
    await control.presence.round(control.database, control.streams, control.clock)
    assert (await node.once_seen()).stream_seen_at == node.now


async def test_an_admin_sees_the_overload_until_it_has_been_calm(node: Node) -> None:
    node.overload(lag=0.5)
    await node.send()
    report = node.fleet.get("/health/dependencies").json()
    assert (report["overall_status"], report["dependencies"]["load"]["status"]) == ("degraded", "degraded")
    assert 'nanny_requests_shed_total{what="metrics"} 1.0' in node.fleet.get("/metrics").text
    assert node.fleet.get("/health/ready").status_code == 200  # a balancer must not take it away
    node.seconds += overload.CALM
    node.delay(lag=0)
    report = node.fleet.get("/health/dependencies").json()
    assert report["overall_status"] == "healthy"
    assert "load" not in report["dependencies"]


async def test_the_kinds_are_refused_in_the_order_of_their_worth(node: Node) -> None:
    def refused_at(lag: float, wait: float = 0) -> set[Deferrable]:
        node.delay(lag, wait)
        return {kind for kind in KINDS if refusals(node.load, kind, BURST + 1, node.now)}

    assert refused_at(0.01) == refused_at(0, wait=0.05) == set()
    assert refused_at(0.03) == {OLD_READINGS, LOST_ORDERS}
    assert refused_at(0.06) == set(KINDS) - {STREAMS}
    assert refused_at(0.5) == refused_at(0, wait=2) == set(KINDS)
    assert refused_at(0) == set()


async def test_a_pause_of_the_event_loop_is_no_overload(node: Node) -> None:
    for _ in range(2):
        node.load.record(20, 20)
    assert not any(map(node.load.is_short, KINDS))


@pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.name)
async def test_a_burst_is_served_at_any_delay_and_then_a_rate_that_falls_with_it(node: Node, kind: Deferrable) -> None:
    node.delay(lag=10)
    assert refusals(node.load, kind, BURST + 1, node.now) == 1
    for lag, seconds in ((overload.SEVERE, 2), (4 * overload.SEVERE, 8)):
        node.delay(lag)
        node.seconds += seconds
        assert refusals(node.load, kind, int(2 * kind.rate) + 1, node.now) == 1


@pytest.mark.parametrize(("kind", "served"), [(READINGS, 1), (STREAMS, 1), (INVENTORIES, 3)])
async def test_an_agent_gets_its_turn_while_others_use_up_the_rate(node: Node, kind: Deferrable, served: int) -> None:
    for seconds, expected in ((0, 0), (overload.PATIENCE - 1, 0), (31, served), (kind.turn, 0)):
        node.seconds += seconds
        node.overload(lag=1)
        assert 3 - refusals(node.load, kind, 3, node.now, OWN) == expected


async def test_thousands_of_refused_streams_are_asked_back_one_after_the_other(node: Node) -> None:
    def wait() -> int:
        with pytest.raises(RateLimited) as refused:
            node.load.check(STREAMS, OWN, node.now)
        return refused.value.details["retry_after"]

    node.overload(lag=1)
    waits = [wait() for _ in range(10_000)]
    assert max(waits[:500]) <= STREAMS.retry_after[1]
    assert waits.count(50) == pytest.approx(overload.RETURNS, abs=1)
    assert max(waits) == overload.LONGEST_ABSENCE
    node.seconds += overload.LONGEST_ABSENCE
    node.overload(lag=1)
    assert wait() <= STREAMS.retry_after[1]


async def test_an_inventory_that_was_asked_for_is_not_refused(node: Node) -> None:
    control = node.control
    await control.database.write(lambda tx: query_service.ask(tx, ["a1"], "proxmox", node.now))
    await control.streams._catch_up()
    node.overload(lag=1)
    assert (refusals(node.load, INVENTORIES, 3, node.now, OWN), refusals(node.load, INVENTORIES, 3, node.now)) == (0, 3)


async def test_an_agent_without_a_spool_is_not_refused(node: Node) -> None:
    node.overload(lag=1)
    assert refusals(node.load, READINGS, 1, node.now, replace(OWN, dialect=NANNYAGENT)) == 0
    assert refusals(node.load, READINGS, 1, node.now, OWN) == 1


async def test_the_lateness_of_the_event_loop_is_measured(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(overload, "INTERVAL", 0)
    load = Overload(node.control.database, ProcessMetrics(), partial(next, itertools.count()))
    watching = asyncio.create_task(load.watch())
    for _ in range(2 * overload.SAMPLES):
        await asyncio.sleep(0)
    watching.cancel()
    assert load.is_short(STREAMS)


def test_overload_backoff_stays_below_the_node_offline_threshold() -> None:
    for interval in (5, 15, 30):
        skipped = READINGS.retry_after[1] // interval
        assert timedelta(seconds=(skipped + 1) * (interval + min(JITTER, interval / 10))) < node_watch.SILENCE
