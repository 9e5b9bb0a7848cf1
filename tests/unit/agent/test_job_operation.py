"""The life cycle of every order that is a job: started once, reported by the agent that comes back, never repeated."""

import asyncio
import hashlib
import json
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from datetime import timedelta
from pathlib import Path
from typing import Any

import httpx
import pytest

from nanny_ops.agent.job_operation import JobOperation, vmid_of
from nanny_ops.agent.machine_client import InProcessClient
from nanny_ops.agent.operations import OPERATIONS, Operation
from nanny_ops.agent.order import Finding, Order
from nanny_ops.agent.spool import Spool
from nanny_ops.agent.worker import Worker
from nanny_ops.errors import DiskFull, HelperAway, MachineError, VerbRefused
from nanny_ops.machine.dispatch.perform import perform
from nanny_ops.machine.interface.verbs import DecideJob, GetJob, JobPhase, JobState, ProxmoxAccess, ScriptJob, StartJob
from nanny_ops.machine.trust.policy import Policy, load
from nanny_ops.protocol.reboot import RebootRecord
from nanny_ops.protocol.repair_wait import RepairDecision, RepairWait
from tests.fakes.control_plane import AGENT, NOON, FakeControlPlane, make_context
from tests.fakes.machine_client import FakeMachineClient, result

ALLOWED = Policy(operations=frozenset({"reboot", "prune"}))
REBOOT = {
    "id": "op-1", "agent_id": AGENT, "lxc_id": "", "vmid": "", "reason": "new kernel", "requested_at": "x",
    "status": "pending", "timeout_seconds": 60, "acknowledged_at": "", "completed_at": "", "error_message": "",
    "target": "host", "kind": "reboot",
}  # fmt: skip

#: The record of a task that runs a script in a container; a test sets its kind.
SCRIPT_RECORD = {
    "id": "op-1", "kind": "x", "agent_id": "agent-1", "target": "lxc:101", "vmid": "101", "script_id": "x-1",
    "script_url": "/api/patches/x-1/script", "args": ["hello"], "timeout_seconds": 60, "spec": {},
    "status": "pending", "created_at": "", "expires_at": "",
}  # fmt: skip


@dataclass
class Bench:
    """An agent whose jobs end after some looks, and a control plane that takes results."""

    folder: Path
    policy: Policy = ALLOWED
    seconds: float = 0.0
    #: After how many requests for a job's state the agent dies; -1 never.
    dies_at: int = -1
    results: list[dict[str, Any]] = field(default_factory=list)
    operations: tuple[type[Operation], ...] = OPERATIONS
    #: Real seconds that pass between two requests for a job's state.
    pause: float = 0.0
    proxmox: ProxmoxAccess | None = None

    def __post_init__(self) -> None:
        self.plane, self.machine = FakeControlPlane(), FakeMachineClient(self.folder, looks=3)
        self.plane.rules.append(self._take)

    def _take(self, request: httpx.Request) -> httpx.Response | None:
        if not request.url.path.endswith("/result"):
            return None
        self.results.append(json.loads(request.content))
        return httpx.Response(200, json={"success": True, "new": True})

    async def _sleep(self, seconds: float) -> None:
        task = asyncio.current_task()
        if task is None or task.get_name().startswith("lease-"):  # the lease's renewal, beside it
            await asyncio.Event().wait()
        self.seconds += seconds
        if 0 <= self.dies_at <= self.seconds:
            raise asyncio.CancelledError
        await asyncio.sleep(self.pause)

    def run(self, *records: dict[str, Any]) -> dict[str, Any]:
        """Give orders to an agent that begins now, and return the last result that it has reported, if any."""

        async def go() -> None:
            now: Callable[[], Any] = lambda: NOON + timedelta(seconds=self.seconds)  # noqa: E731
            context = make_context(self.plane, self.machine, policy=self.policy, now=now, sleep=self._sleep)
            kept = Spool(self.folder / "spool.db", cap=10)
            worker = Worker(replace(context, proxmox=self.proxmox), kept, self.operations)
            for one in records:
                worker.submit("orders", "create", self.plane.add(dict(one)))
            worker.resume()
            await worker.idle()
            await worker.close()
            kept.close()
            await context.client.close()

        asyncio.run(go())
        return self.results[-1] if self.results else {}


@pytest.fixture
def bench(tmp_path: Path) -> Bench:
    return Bench(tmp_path)


def test_job_starts_once_and_its_files_are_deleted(bench: Bench) -> None:
    reported = bench.run(REBOOT)
    assert reported["outcome"] == "ok"
    assert reported["claim"] == bench.machine.started[0].claim != ""
    assert (bench.machine.starts["op-1"], bench.machine.jobs) == (1, {})


def test_a_job_that_waits_for_a_repair_is_reported_and_gets_the_decision(bench: Bench) -> None:
    wait, decided = RepairWait(number=2, until="2026-01-01T04:00:00.000Z"), list[RepairDecision]()
    numbers = iter([1, 1, 1, 2])  # the first answers have the decision on an earlier wait

    def renew(request: httpx.Request) -> httpx.Response | None:
        if not request.url.path.endswith("/renew") or not json.loads(request.content)["repair_wait"]:
            return None
        decision = {"number": next(numbers), "action": "continue"}
        return httpx.Response(
            200, json={"id": "op-1", "status": "running", "proceed": True, "repair_decision": decision}
        )

    def get(verb: GetJob) -> JobState:
        state = bench.machine.state(verb.job_id)
        if decided:
            return replace(state, phase=JobPhase.DONE, result=result())
        return replace(state, repair_wait=wait)

    bench.plane.rules.insert(0, renew)
    bench.machine.answers |= {GetJob: get, DecideJob: lambda verb: decided.append(verb.decision)}
    assert (bench.run(REBOOT)["outcome"], decided) == ("ok", [RepairDecision(number=2, action="continue")])


def test_the_agent_that_comes_back_reports_and_starts_nothing_again(bench: Bench) -> None:
    bench.dies_at = 1
    assert bench.run(REBOOT) == {}
    bench.dies_at = -1
    assert bench.run()["outcome"] == "ok"
    assert bench.machine.starts["op-1"] == 1


def test_an_agent_without_its_spool_finds_the_job_by_the_machine(bench: Bench) -> None:
    bench.dies_at = 1
    bench.run(REBOOT)
    (bench.folder / "spool.db").unlink()
    bench.dies_at = -1
    reported = bench.run(bench.plane.operations["op-1"])
    assert (reported["outcome"], reported["claim"]) == ("ok", bench.machine.started[0].claim)
    assert bench.machine.starts["op-1"] == 1


def test_order_started_by_another_machine_is_not_started_again(bench: Bench) -> None:
    assert bench.run({**REBOOT, "status": "running"})["outcome"] == "unknown"
    assert bench.machine.started == []


def test_a_lost_job_is_unknown_and_keeps_what_is_known_of_it(bench: Bench) -> None:
    bench.dies_at = 1
    bench.run(REBOOT)
    bench.machine.jobs["op-1"][0] = JobPhase.LOST
    bench.dies_at = -1
    reported = bench.run()
    assert reported["outcome"] == "unknown"
    assert "not run again" in reported["reason"]


@pytest.mark.parametrize(
    "policy", [Policy(), replace(ALLOWED, targets=frozenset({"101"}))], ids=["no operation", "another target"]
)
def test_job_is_refused_unless_the_policy_allows_it(tmp_path: Path, policy: Policy) -> None:
    bench = Bench(tmp_path, policy)
    assert bench.run(REBOOT)["outcome"] == "refused"
    assert bench.machine.started == []


@pytest.mark.parametrize(
    ("error", "outcome"),
    [
        (VerbRefused("A job runs.", outcome="blocked"), "blocked"),
        (VerbRefused("No.", outcome="nonsense"), "refused"),
        (VerbRefused("No."), "refused"),
        (DiskFull("Full."), "disk_full"),
        (HelperAway("Away."), "agent_error"),
        (MachineError("No room."), "agent_error"),
    ],
)
def test_start_failure_is_reported_with_its_reason(bench: Bench, error: MachineError, outcome: str) -> None:
    def refuse(_verb: Any) -> None:
        raise error

    bench.machine.answers[StartJob] = refuse
    reported = bench.run(REBOOT)
    assert (reported["outcome"], reported["reason"]) == (outcome, error.message)


@pytest.mark.parametrize(
    "values", [{"target": "host", "vmid": "101"}, {"lxc_id": "lxc-101", "vmid": "102"}, {"vmid": "x"}]
)
def test_an_order_that_names_two_targets_or_none_is_refused(bench: Bench, values: dict[str, Any]) -> None:
    assert bench.run({**REBOOT, "target": "", **values})["outcome"] == "refused"
    assert bench.machine.started == []


def test_an_unknown_outcome_is_the_agents_own_failure(bench: Bench) -> None:
    bench.machine.outcome = result("made up")
    assert bench.run(REBOOT)["outcome"] == "agent_error"


class Echo(JobOperation[RebootRecord]):
    """A kind of order that runs a script, as a new one would be written."""

    kind = "reboot"
    record = RebootRecord
    result_path = "/api/echoes/{id}/result"

    async def prepare(self, order: Order) -> ScriptJob:
        script = b"#!/bin/sh\necho $1\n"
        return ScriptJob(
            job_id=order.id, vmid=vmid_of(order), script=script, sha256=hashlib.sha256(script).hexdigest(),
            argv=["hello"], timeout_seconds=60, dry_run=False, output_cap=1000, output="text",
        )  # fmt: skip

    def result(self, order: Order, finding: Finding) -> dict[str, str]:
        return {"outcome": finding.outcome, "said": Path(finding.stdout_path).read_text(), "id": order.id}


def test_a_new_kind_that_runs_a_script_needs_no_code_on_the_machine(bench: Bench) -> None:
    """By real processes: what is prepared here is all that there is."""
    bench.machine = InProcessClient(perform, jobs_dir=bench.folder / "jobs")  # type: ignore[assignment]
    bench.operations, bench.pause = (Echo,), 0.1
    assert bench.run(REBOOT) == {"outcome": "ok", "said": "hello\n", "id": "op-1"}
    assert list((bench.folder / "jobs").iterdir()) == []


ON_GUEST = {"lxc_id": "lxc-101", "vmid": "101", "target": "lxc:101"}
CHANGES = {
    "reboot": ON_GUEST,
    "prune": ON_GUEST | {"kind": "prune", "snapshots": [{"name": "nanny-1", "operation_id": "patch-1"}]},
}


@pytest.mark.safeguard
@pytest.mark.parametrize("kind", CHANGES)
@pytest.mark.parametrize(
    ("limit", "starts"),
    [("targets = [101]", 1), ("read_only = [101]", 0), ('times = ["22:00-05:00"]\ntime_zone = "UTC"', 0)],
)
def test_the_agent_applies_the_limits_of_the_policy_to_each_kind_of_job(
    tmp_path: Path, kind: str, limit: str, starts: int
) -> None:
    (tmp_path / "policy.toml").write_text(f'operations = ["{kind}"]\n{limit}')
    bench = Bench(tmp_path, load(str(tmp_path / "policy.toml")))
    bench.run(REBOOT | CHANGES[kind])
    assert len(bench.machine.started) == starts
