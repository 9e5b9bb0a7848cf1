"""The worker: every order once, every result delivered, whatever dies when."""

import asyncio
import sqlite3
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any, get_args

import httpx
import pytest

from nanny_ops.agent.operations import OPERATIONS
from nanny_ops.agent.order import State
from nanny_ops.agent.spool import Spool
from nanny_ops.agent.worker import Worker, kind_of
from nanny_ops.errors import DiskFull
from nanny_ops.machine.interface.verbs import GetJob, JobPhase, JobState
from nanny_ops.protocol.logic.progress import RUNNING, WATCH
from nanny_ops.protocol.operation import Kind, Outcome
from nanny_ops.protocol.patch_report import Step
from tests.fakes.control_plane import FakeControlPlane, make_context, patch_record, refuse
from tests.fakes.machine_client import FakeMachineClient
from tests.fakes.policies import with_own_scripts


class Killed(BaseException):
    """The process dies here."""


class Clockwork:
    """Counts the steps of a run and dies at one of them."""

    def __init__(self, at: int) -> None:
        self.at, self.names = at, []

    def __call__(self, name: str) -> None:
        self.names.append(name)
        if len(self.names) == self.at:
            raise Killed(name)


class StepSpool(Spool):
    """A spool whose every write may be the last thing the process does."""

    step: Callable[[str], None] = staticmethod(lambda _name: None)

    def accept(self, order: Any) -> bool:
        self.step("before accept")
        new = super().accept(order)
        self.step("after accept")
        return new

    def move(self, order_id: str, state: State, reason: str = "") -> None:
        self.step(f"before {state}")
        super().move(order_id, state, reason)
        self.step(f"after {state}")

    def finish(self, order_id: str, finding: Any) -> None:
        self.step("before finish")
        super().finish(order_id, finding)
        self.step("after finish")


async def live(plane: FakeControlPlane, machine: FakeMachineClient, path: Path, step: Callable[[str], None]) -> Spool:
    """Run one life of the agent: what is in the spool, then what the control plane still has open."""
    plane.step = machine.step = step
    spool = StepSpool(path, cap=10)
    spool.step = step
    context = make_context(plane, machine)
    worker = Worker(context, spool)
    try:
        worker.resume()
        for record in plane.open_records():
            worker.submit("patch_operations", "create", record)
        tasks = list(worker._tasks.values())
        await worker.idle()
        for task in tasks:
            task.exception()
    except Killed:
        await worker.close()
    await context.client.close()
    return spool


def lives(tmp_path: Path, at: int) -> tuple[FakeControlPlane, FakeMachineClient, Clockwork, Spool]:
    plane, machine, clockwork = FakeControlPlane(), FakeMachineClient(tmp_path, looks=2), Clockwork(at)
    plane.add(patch_record())

    async def two() -> Spool:
        (await live(plane, machine, tmp_path / "spool.db", clockwork)).close()
        return await live(plane, machine, tmp_path / "spool.db", lambda _name: None)

    return plane, machine, clockwork, asyncio.run(two())


def steps_of_a_whole_life(tmp_path: Path) -> int:
    _, _, clockwork, spool = lives(tmp_path, at=0)
    spool.close()
    return len(clockwork.names)


def test_a_run_dies_at_each_step_and_the_script_still_runs_once(tmp_path: Path) -> None:
    home = tmp_path / "whole"
    home.mkdir()
    total = steps_of_a_whole_life(home)
    assert total > 20
    for at in range(1, total + 1):
        home = tmp_path / str(at)
        home.mkdir()
        plane, machine, clockwork, spool = lives(home, at)
        found = spool.find("op-1")
        where = f"killed at step {at}: {clockwork.names[-1]}"
        assert machine.starts["op-1"] == 1, where
        assert plane.results["op-1"], where
        assert {one["metadata"]["outcome"] for one in plane.results["op-1"]} == {"ok"}, where
        assert plane.results["op-1"][0]["stdout"] == b"stdout of op-1\n", where
        assert found is not None, where
        assert found.state is State.DELIVERED, where
        spool.close()


class Bench:
    """A worker with everything it needs, for one test."""

    def __init__(self, tmp_path: Path, **values: Any) -> None:
        self.plane, self.machine = FakeControlPlane(), FakeMachineClient(tmp_path)
        self.spool = Spool(tmp_path / "spool.db", cap=10)
        self.context = make_context(self.plane, self.machine, **values)

    def run(self, *records: dict[str, Any], lives: int = 1) -> None:
        async def go() -> None:
            for _ in range(lives):
                worker = Worker(self.context, self.spool)
                worker.resume()
                for record in records:
                    worker.submit("record", "create", record)
                await worker.idle()

        asyncio.run(go())

    def state(self, order_id: str = "op-1") -> State | None:
        found = self.spool.find(order_id)
        return found.state if found else None


@pytest.fixture
def bench(tmp_path: Path) -> Any:
    made = Bench(tmp_path)
    yield made
    made.spool.close()


def test_the_same_order_twice_is_one_order(bench: Bench) -> None:
    record = bench.plane.add(patch_record())
    bench.run(dict(record), dict(record))
    bench.run(dict(record))
    assert bench.machine.starts["op-1"] == 1
    assert len(bench.plane.results["op-1"]) == 1
    assert bench.machine.forgotten == ["op-1"]


def test_an_order_for_another_agent_is_left_alone(bench: Bench) -> None:
    bench.run(patch_record(agent_id="agent-2"))
    assert bench.plane.requests == []
    assert bench.state() is None


@pytest.mark.parametrize("order_id", ["", "../x", "a/b", ".", "x" * 129, 7, None])
def test_an_order_with_a_bad_id_is_left_alone(bench: Bench, order_id: Any) -> None:
    bench.run(patch_record(order_id))
    assert bench.plane.requests == []


def test_cancelled_order_is_dropped(bench: Bench) -> None:
    bench.plane.add(patch_record(status="cancelled"))
    bench.run(patch_record())
    assert bench.state() is State.DROPPED
    assert not bench.machine.starts


def test_an_expired_order_is_not_run(bench: Bench) -> None:
    record = bench.plane.add(patch_record(expires_at="2026-01-01T11:59:59Z"))
    bench.run(dict(record))
    assert bench.state() is State.DROPPED
    assert not bench.machine.starts


def test_a_cancel_while_the_script_runs_ends_it(bench: Bench) -> None:
    record = bench.plane.add(patch_record())
    bench.machine.looks = 10_000

    async def go() -> None:
        worker = Worker(bench.context, bench.spool)
        worker.submit("record", "create", dict(record))
        while not bench.machine.starts:
            await asyncio.sleep(0)
        worker.submit("record", "update", {**record, "status": "cancelled"})
        await worker.idle()

    asyncio.run(go())
    assert bench.machine.cancelled == ["op-1"]
    assert bench.plane.results["op-1"][0]["metadata"]["outcome"] == "cancelled"


def test_a_cancel_whose_event_was_lost_is_noticed(bench: Bench) -> None:
    record = bench.plane.add(patch_record(timeout_seconds=600))
    bench.machine.looks = 10_000

    async def go() -> None:
        worker = Worker(bench.context, bench.spool)
        worker.submit("record", "create", dict(record))
        while not bench.machine.starts:
            await asyncio.sleep(0)
        bench.plane.operations["op-1"]["status"] = "cancelled"
        await worker.idle()

    asyncio.run(go())
    assert bench.machine.cancelled == ["op-1"]


def test_a_cancel_before_the_begin_drops_the_order(bench: Bench) -> None:
    record = bench.plane.add(patch_record())
    bench.plane.rules.append(lambda request: refuse(503) if request.url.path.endswith("/ack") else None)
    bench.run(dict(record))
    assert bench.state() is State.RECEIVED
    bench.plane.rules.clear()

    async def go() -> None:
        worker = Worker(bench.context, bench.spool)
        worker.submit("record", "update", {**record, "status": "cancelled"})
        await worker.idle()

    asyncio.run(go())
    assert bench.state() is State.DROPPED
    assert not bench.machine.starts


def test_two_orders_never_overlap_on_one_target(bench: Bench) -> None:
    bench.machine.looks = 5
    records = [bench.plane.add(patch_record(f"op-{n}", vmid="100" if n % 2 else "")) for n in range(6)]
    bench.run(*[dict(one) for one in records])
    assert sum(bench.machine.starts.values()) == 6
    assert bench.machine.most_at_once == {"100": 1, "None": 1}


def test_a_lost_job_is_reported_and_never_rerun(bench: Bench) -> None:
    record = bench.plane.add(patch_record())
    bench.machine.jobs["op-1"] = [JobPhase.LOST, 0, None, "None"]
    bench.run(dict(record))
    assert bench.plane.results["op-1"][0]["metadata"]["outcome"] == "unknown"
    assert not bench.machine.starts


def test_a_job_that_was_prepared_and_did_not_begin_is_begun(bench: Bench) -> None:
    record = bench.plane.add(patch_record())
    bench.machine.jobs["op-1"] = [JobPhase.READY, 0, None, "None"]
    bench.run(dict(record))
    assert bench.machine.starts["op-1"] == 1
    assert bench.plane.results["op-1"][0]["metadata"]["outcome"] == "ok"


def test_an_order_that_another_machine_has_begun_is_asked_for_and_never_run(bench: Bench) -> None:
    record = bench.plane.add(patch_record(status="running"))
    bench.plane.claims["op-1"] = "another machine's"

    async def go() -> None:
        worker = Worker(bench.context, bench.spool)
        worker.submit("record", "create", dict(record))
        while len(bench.plane.requests) < 3:
            await asyncio.sleep(0)
        bench.plane.operations["op-1"]["status"] = "completed"
        await worker.idle()

    asyncio.run(go())
    assert bench.state() is State.DROPPED
    assert not bench.machine.starts
    assert bench.plane.results == {}


def test_running_job_is_recovered_and_reported_after_losing_the_spool(bench: Bench, tmp_path: Path) -> None:
    record = bench.plane.add(patch_record())
    bench.machine.looks = 10_000

    async def one_life(worker: Worker, *, over: bool) -> None:
        worker.submit("record", "create", dict(record))
        while not bench.machine.starts:
            await asyncio.sleep(0)
        bench.machine.looks = 2
        await (worker.idle() if over else worker.close())

    asyncio.run(one_life(Worker(bench.context, bench.spool), over=False))
    bench.machine.jobs["op-1"][1] = 3
    other = Spool(tmp_path / "other.db", cap=1)
    asyncio.run(one_life(Worker(bench.context, other), over=True))
    other.close()
    metadata = bench.plane.results["op-1"][0]["metadata"]
    assert (metadata["outcome"], metadata["claim"]) == ("ok", bench.plane.claims["op-1"])
    assert bench.machine.starts["op-1"] == 1


def test_order_waiting_for_its_target_frees_its_slot_and_resumes(bench: Bench) -> None:
    waits = [True]

    def busy(request: httpx.Request) -> httpx.Response | None:
        begins = request.url.path == "/api/operations/op-1/ack" and b"running" in request.content
        return refuse(423, "target_busy", **{"retry-after": "3600"}) if begins and waits[0] else None

    async def long(seconds: float) -> None:
        await (asyncio.sleep(0) if seconds < 3600 else asyncio.Event().wait())

    bench.plane.rules.append(busy)
    bench.context = make_context(bench.plane, bench.machine, sleep=long)
    first, other = bench.plane.add(patch_record()), bench.plane.add(patch_record("op-2"))

    async def go() -> None:
        worker = Worker(bench.context, bench.spool, room=1)
        worker.submit("record", "create", dict(first))
        worker.submit("record", "create", dict(other))
        async with asyncio.timeout(60):
            while bench.state("op-2") is not State.DELIVERED:
                await asyncio.sleep(0)
        assert bench.state("op-1") is State.BEGINNING
        waits[0] = False
        worker.submit("record", "create", dict(first))
        async with asyncio.timeout(60):
            await worker.idle()

    asyncio.run(go())
    assert bench.state("op-1") is State.DELIVERED


def test_a_job_that_only_watches_leaves_its_slot_to_the_next_order(bench: Bench) -> None:
    plain, both_ran = bench.machine.state, []

    def state(job_id: str) -> JobState:
        both_ran.append(sum(bench.machine.running.values()) == 2)
        return replace(plain(job_id), steps=[Step(name=WATCH, outcome=RUNNING)])

    bench.machine.state, bench.machine.looks = state, 200
    records = [bench.plane.add(patch_record(f"op-{vmid}", lxc_id=str(vmid))) for vmid in (101, 102)]

    async def go() -> None:
        worker = Worker(bench.context, bench.spool, room=1)
        for record in records:
            worker.submit("record", "create", dict(record))
        await worker.idle()

    asyncio.run(go())
    assert any(both_ran)


def test_an_order_begun_before_the_spool_was_lost_is_unknown(bench: Bench) -> None:
    record = bench.plane.add(patch_record(status="running"))
    bench.run(dict(record))
    assert bench.plane.results["op-1"][0]["metadata"]["outcome"] == "unknown"
    assert not bench.machine.starts


def test_a_result_waits_until_the_control_plane_is_back(bench: Bench) -> None:
    record = bench.plane.add(patch_record())
    bench.plane.rules.append(lambda request: refuse(503) if request.url.path.endswith("/results") else None)
    bench.run(dict(record))
    assert bench.state() is State.FINISHED
    bench.plane.rules.clear()
    bench.run()
    assert bench.state() is State.DELIVERED
    assert bench.machine.starts["op-1"] == 1


def test_a_result_refused_for_good_is_kept_with_the_reason(bench: Bench) -> None:
    record = bench.plane.add(patch_record())
    bench.plane.rules.append(lambda request: refuse(409) if request.url.path.endswith("/results") else None)
    bench.run(dict(record), lives=3)
    found = bench.spool.find("op-1")
    assert found is not None
    assert found.state is State.UNDELIVERABLE
    assert "409" in found.reason
    assert [one for one in bench.plane.requests if one[1].endswith("/results")] == [
        ("POST", "/api/patches/op-1/results")
    ]


def test_a_full_disk_is_a_named_outcome_and_nothing_runs(bench: Bench) -> None:
    class Full(Spool):
        def accept(self, order: Any) -> bool:
            raise DiskFull

    bench.spool.close()
    bench.spool = Full(bench.spool.path, cap=1)
    bench.run(bench.plane.add(patch_record()))
    assert bench.plane.results["op-1"][0]["metadata"]["outcome"] == "disk_full"
    assert not bench.machine.starts


def test_a_result_is_delivered_though_the_disk_is_full(bench: Bench) -> None:
    class Full(Spool):
        def finish(self, order_id: str, finding: Any) -> None:
            raise DiskFull

    bench.spool.close()
    bench.spool = Full(bench.spool.path, cap=1)
    bench.run(bench.plane.add(patch_record()))
    assert bench.plane.results["op-1"][0]["metadata"]["outcome"] == "ok"


def test_unexpected_exception_before_begin_is_reported_as_agent_error(bench: Bench) -> None:
    def surprise(_verb: Any) -> Any:
        raise ZeroDivisionError("nobody foresaw this")

    bench.machine.answers[GetJob] = surprise
    bench.run(bench.plane.add(patch_record()), lives=2)
    metadata = bench.plane.results["op-1"][0]["metadata"]
    assert metadata["outcome"] == Outcome.AGENT_ERROR
    assert "nobody foresaw this" in metadata["reason"]


@pytest.mark.rows("G0-IV-06")
def test_a_malformed_investigation_is_declined_with_a_reason(bench: Bench) -> None:
    record = {"id": "inv-1", "agent_id": "agent-1", "user_prompt": "why is it slow", "status": "pending"}
    bench.run(bench.plane.add(record))
    assert bench.plane.reports["inv-1"]["status"] == "failed"
    assert bench.plane.reports["inv-1"]["outcome"] == "refused"
    assert bench.plane.reports["inv-1"]["reason"]
    assert bench.plane.open_records() == []


def test_old_orders_are_forgotten_with_what_they_left(bench: Bench, tmp_path: Path) -> None:
    bench.run(bench.plane.add(patch_record()))
    bench.machine.forgotten.clear()
    with sqlite3.connect(bench.spool.path) as db:
        db.execute("UPDATE orders SET changed_at = 0")
    db.close()
    asyncio.run(Worker(bench.context, bench.spool).prune())
    assert bench.machine.forgotten == ["op-1"]
    assert bench.state() is None


def test_startup_removes_files_left_by_an_interrupted_cleanup(bench: Bench) -> None:
    """Killed between the word that a result has arrived and the removal of its job's files."""
    bench.run(bench.plane.add(patch_record()))
    bench.machine.forgotten.clear()
    asyncio.run(Worker(bench.context, bench.spool).prune())
    assert bench.machine.forgotten == ["op-1"]
    assert bench.state() is State.DELIVERED


def test_closing_lets_the_job_run_on(bench: Bench) -> None:
    record = bench.plane.add(patch_record())
    bench.machine.looks = 10_000

    async def go() -> None:
        worker = Worker(bench.context, bench.spool)
        worker.submit("record", "create", dict(record))
        while not bench.machine.starts:
            await asyncio.sleep(0)
        await worker.close()

    asyncio.run(go())
    assert bench.machine.cancelled == []
    assert bench.state() in {State.BEGINNING, State.STARTED}


def test_every_kind_of_order_has_its_operation() -> None:
    assert sorted(one.kind for one in OPERATIONS) == sorted(get_args(Kind))


@pytest.mark.parametrize(
    ("record", "kind"),
    [
        ({"kind": "reboot", "mode": "apply", "script_id": "x"}, "reboot"),
        ({"kind": "os"}, None),
        ({"mode": "apply", "script_id": "x"}, "patch"),
        ({"user_prompt": ""}, "investigation"),
        ({"mode": "x"}, None),
    ],
)
def test_the_kind_is_named_or_follows_from_the_fields(record: dict[str, Any], kind: str | None) -> None:
    assert kind_of(record) == kind


def test_a_revoked_agent_asks_nothing_more(bench: Bench) -> None:
    bench.plane.rules.append(lambda _request: refuse(403, "agent_revoked"))
    bench.run(patch_record(), lives=3)
    assert len(bench.plane.requests) == 1
    assert bench.context.client.refused.is_set()
    assert isinstance(bench.plane.seen[0], httpx.Request)


@pytest.mark.parametrize("status", [403, 404, 502])
def test_proxy_error_page_does_not_drop_an_order(bench: Bench, status: int) -> None:
    """A proxy that knows no such page, or forbids one, does not speak for the control plane."""
    bench.plane.add(patch_record())
    bench.plane.rules.append(lambda _request: httpx.Response(status, content=b"<html>nginx</html>"))
    bench.run(patch_record())
    assert bench.state() is State.RECEIVED
    bench.plane.rules.clear()
    bench.run()
    assert bench.state() is State.DELIVERED
    assert bench.machine.starts["op-1"] == 1


@pytest.mark.parametrize("status", [[], {}, None, 7])
def test_event_with_an_invalid_status_is_ignored(bench: Bench, status: Any) -> None:
    async def go() -> None:
        worker = Worker(bench.context, bench.spool)
        worker.submit("record", "update", patch_record(status=status))
        await worker.idle()

    asyncio.run(go())
    assert bench.state() is None


def test_an_investigation_waits_for_no_patch(bench: Bench) -> None:
    async def go() -> None:
        worker = Worker(bench.context, bench.spool, room=1)
        bench.machine.looks = 10**9
        patch = bench.plane.add(patch_record(timeout_seconds=86_400))
        worker.submit("record", "create", dict(patch))
        while not bench.machine.starts:
            await asyncio.sleep(0)
        record = {"id": "inv-1", "agent_id": "agent-1", "user_prompt": "why?", "status": "pending"}
        record |= {"priority": "low", "created_at": ""}
        bench.plane.add(dict(record))
        worker.submit("record", "create", record)
        async with asyncio.timeout(60):
            while not any(request.url.path == "/api/investigations" for request in bench.plane.seen):
                await asyncio.sleep(0)
        await worker.close()

    asyncio.run(go())


def test_orders_for_one_target_are_carried_out_as_they_came(bench: Bench) -> None:
    """Also if the answer to the first one's acknowledgement takes longer than the other's."""
    held = asyncio.Event()
    ask = bench.context.client.request

    async def slow_for_the_first(method: str, path: str, **values: Any) -> Any:
        if path == "/api/operations/op-1/ack" and not held.is_set():
            await asyncio.sleep(0.1)
            held.set()
        return await ask(method, path, **values)

    bench.context.client.request = slow_for_the_first  # type: ignore[method-assign]
    bench.run(bench.plane.add(patch_record("op-1")), bench.plane.add(patch_record("op-2")))
    assert [job.job_id for job in bench.machine.started] == ["op-1", "op-2"]


def test_an_order_that_cannot_be_acknowledged_does_not_keep_its_target(bench: Bench) -> None:
    bench.plane.rules.append(lambda request: refuse(500) if request.url.path.endswith("op-1/ack") else None)
    bench.run(bench.plane.add(patch_record("op-1")), bench.plane.add(patch_record("op-2")))
    assert bench.state("op-1") is State.RECEIVED
    assert bench.state("op-2") is State.DELIVERED


def test_an_order_is_judged_by_the_policy_as_it_is_when_the_order_comes(bench: Bench) -> None:
    async def go() -> None:
        worker = Worker(bench.context, bench.spool)
        for order, modes in (("op-1", {"dry-run"}), ("op-2", {"apply"})):
            worker.renew(replace(bench.context, policy=with_own_scripts(modes=frozenset(modes))))
            worker.submit("record", "create", bench.plane.add(patch_record(order, mode="apply")))
            await worker.idle()

    asyncio.run(go())
    outcomes = [bench.plane.results[order][0]["metadata"]["outcome"] for order in ("op-1", "op-2")]
    assert outcomes == [Outcome.REFUSED, Outcome.OK]
