"""Whole jobs over real containers: real snapshots on a btrfs, a service that answers or does not, real kills.

The API is the lab's; what it does to a container is done by LXC and btrfs.
"""

import hashlib
import os
import signal
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.guests.lxc import Container
from nanny_ops.lab.images import btrfs
from nanny_ops.lab.lab import ADMIN_TOKEN, Lab
from nanny_ops.lab.pve.state.availability import HaResource
from nanny_ops.lab.pve.state.storage import Storage
from nanny_ops.machine.interface.plan import HookScript, Plan
from nanny_ops.machine.interface.verbs import JobPhase, JobResult, ProxmoxAccess, ScriptJob
from nanny_ops.machine.jobs import job as jobs
from nanny_ops.machine.launch import job_store
from nanny_ops.machine.procedure import access
from nanny_ops.machine.proxmox.task import Pace
from nanny_ops.machine.run import run, signal_session
from nanny_ops.machine.supervisor import Supervisor
from nanny_ops.machine.targets.target import Call, Lxc, folder
from nanny_ops.protocol.probe import Probe
from tests.fakes.quick_pace import quick_pace
from tests.support import processes, served_page
from tests.support.containers import need_real_containers
from tests.support.job_contract import supervisors
from tests.support.processes import TIME_LIMIT
from tests.support.served_page import ONE
from tests.support.waiting import until

pytestmark = pytest.mark.lxc

#: A container on the btrfs, and one on directory storage.
SNAP, PLAIN = 101, 102
LIST = """echo '[{"name":"app","version":"2"}]'"""
#: Time passes sixty times as fast where somebody waits for a lock or for health.
QUICK = quick_pace(60)
#: For waits on the HA manager, which really starts and stops the container.
FOR_HA = quick_pace(4)


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """One node with two real containers; what lies on the btrfs serves a page, also after a start."""
    need_real_containers()
    with (
        btrfs.mounted(tmp_path_factory.mktemp("disk")) as disk,
        Lab(LabPlan(nodes=1, guests=3, real=2), disk, refusal_delay=0.05, pace=0.02) as made,
    ):
        made.cluster.storages["fast"] = Storage("fast", "btrfs", "/srv/fast")
        made.cluster.update(SNAP, rootfs=f"fast:{SNAP}/vm-{SNAP}-disk-0.raw,size=4G")
        served_page.install(inside(made, SNAP))
        restart(made, SNAP)
        yield made


@pytest.fixture
def job_dir(lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A state directory whose jobs may use the lab; afterwards its containers run and nothing is locked."""
    token = f"{ADMIN_TOKEN}={lab.tokens[ADMIN_TOKEN].secret}"
    found = ProxmoxAccess(url=lab.nodes[0].url, token=token, ca_file=str(lab.ca_file))
    monkeypatch.setenv("PATH", f"{lab.nodes[0].bin_dir}:{os.environ['PATH']}")
    access.write(tmp_path / "jobs", access.JobAccess(access=found, node=lab.nodes[0].name))
    for vmid in (SNAP, PLAIN):
        if inside(lab, vmid).pid() is None:
            lab.start(vmid)
    (inside(lab, SNAP).rootfs / "srv/page").write_text("one\n")
    return tmp_path / "jobs"


def inside(lab: Lab, vmid: int) -> Container:
    container = lab.guest(vmid)
    assert isinstance(container, Container)
    return container


def restart(lab: Lab, vmid: int) -> None:
    inside(lab, vmid).stop()
    lab.start(vmid)


def order(body: str, plan: Plan, *, vmid: int = SNAP, seconds: int = 60) -> ScriptJob:
    script = f"#!/bin/sh\n{body}\n".encode()
    return ScriptJob(
        job_id=f"op-{os.urandom(4).hex()}",
        vmid=vmid,
        script=script,
        sha256=hashlib.sha256(script).hexdigest(),
        argv=[],
        timeout_seconds=seconds,
        dry_run=False,
        output_cap=1 << 20,
        plan=plan,
    )


def go(job_dir: Path, one: ScriptJob, pace: Pace = QUICK, **more: Any) -> JobResult:
    """Run a job to its end in this process."""
    jobs.start(job_dir, one, launch=lambda *_: None)
    directory = job_dir / one.job_id
    with job_store.supervised(directory) as alone:
        assert alone
        Supervisor(directory, dict(os.environ), job_store.seal(one), pace=pace, **more).supervise()
    return ended(job_dir, one)


def ended(job_dir: Path, one: ScriptJob) -> JobResult:
    state = jobs.get_state(job_dir, one.job_id)
    assert state.phase is JobPhase.DONE
    assert state.result is not None
    assert state.result.report is not None
    return state.result


def snapshots(lab: Lab, vmid: int) -> list[str]:
    return sorted(lab.cluster.guests[vmid].snapshots)


@pytest.mark.rows("F16", "F6")
def test_rollback_undoes_a_breaking_change_and_the_service_recovers(lab: Lab, job_dir: Path) -> None:
    plan = Plan(protect="require-snapshot", probes=[ONE, Probe(kind="services"), Probe(kind="tcp", port=8080)])
    result = go(job_dir, order(f"echo two >/srv/page; echo new >/srv/after; {LIST}", plan))
    assert result.outcome == "rolled_back", result
    assert "does not contain the expected text" in result.reason
    root = inside(lab, SNAP).rootfs
    assert (root / "srv/page").read_text() == "one\n"
    assert not (root / "srv/after").exists()
    report = result.report
    assert report is not None
    assert (report.rolled_back, report.found, report.left_in) == (True, "running", "running")
    last = [one for one in report.probes if one.stage == "after_rollback"]
    assert [one.healthy for one in last] == [True, True, True]
    assert [one.name for one in result.packages] == ["app"]


@pytest.mark.rows("F15", "F6")
def test_a_stopped_container_is_patched_and_stopped_again_and_stale_snapshots_go(lab: Lab, job_dir: Path) -> None:
    inside(lab, SNAP).stop()
    plan = Plan(protect="require-snapshot", start_stopped=True, probes=[ONE], keep_snapshots=1)
    before = snapshots(lab, SNAP)
    for number in (1, 2):
        result = go(job_dir, order(f"echo {number} >/srv/count; {LIST}", plan))
        assert result.outcome == "ok", result.reason
        assert inside(lab, SNAP).pid() is None
    assert (inside(lab, SNAP).rootfs / "srv/count").read_text() == "2\n"
    assert len([name for name in snapshots(lab, SNAP) if name not in before]) == 1
    assert result.report is not None
    assert (result.report.found, result.report.left_in) == ("stopped", "stopped")


@pytest.fixture
def managed(lab: Lab, job_dir: Path) -> Iterator[Callable[[str], None]]:
    """Let the HA manager care for the container, and want it in a state."""
    del job_dir
    yield lambda wanted: lab.cluster.ha.update({f"ct:{SNAP}": HaResource(f"ct:{SNAP}", state=wanted, wanted=wanted)})
    lab.cluster.ha.clear()


def tasks(lab: Lab, since: int = 0) -> list[str]:
    return [task.kind for task in reversed(lab.tasks.of("pve1")) if task.vmid == str(SNAP)][since:]


def test_a_dry_run_leaves_high_availability_and_a_stopped_container_as_they_were(
    lab: Lab, job_dir: Path, managed: Callable[[str], None]
) -> None:
    inside(lab, SNAP).stop()
    managed("stopped")
    lab.cluster.ha[f"ct:{SNAP}"] = replace(lab.cluster.ha[f"ct:{SNAP}"], wanted="disabled")
    result = go(job_dir, replace(order(LIST, Plan(start_stopped=True)), dry_run=True), FOR_HA)
    assert result.outcome == "ok", result.reason
    assert result.report is not None
    assert (result.report.left_in, inside(lab, SNAP).pid()) == ("stopped", None)
    time.sleep(1.0)  # five rounds of the manager, which acts on what it is left to want
    assert (lab.cluster.ha[f"ct:{SNAP}"].wanted, inside(lab, SNAP).pid()) == ("disabled", None)


def test_a_rollback_under_high_availability_is_carried_out_once(
    lab: Lab, job_dir: Path, managed: Callable[[str], None]
) -> None:
    managed("started")
    before = len(tasks(lab))
    plan = Plan(protect="require-snapshot", probes=[ONE])
    result = go(job_dir, order(f"echo two >/srv/page; {LIST}", plan), FOR_HA)
    assert result.outcome == "rolled_back", result.reason
    assert tasks(lab, before).count("vzrollback") == 1
    assert lab.cluster.ha[f"ct:{SNAP}"].wanted == "started"
    assert inside(lab, SNAP).pid() is not None


@pytest.mark.rows("F5")
def test_directory_storage_refuses_and_the_container_is_not_touched(lab: Lab, job_dir: Path) -> None:
    one = order(f"touch /srv/touched; {LIST}", Plan(protect="require-snapshot"), vmid=PLAIN)
    result = go(job_dir, one)
    assert result.outcome == "unprotected"
    assert not (inside(lab, PLAIN).rootfs / "srv/touched").exists()
    liked = go(job_dir, order(LIST, Plan(protect="prefer-snapshot"), vmid=PLAIN))
    assert liked.outcome == "ok"
    assert liked.report is not None
    assert liked.report.protection is not None
    assert "does not support snapshots" in liked.report.protection.why_not


@pytest.mark.rows("F6")
@pytest.mark.parametrize(("fault", "outcome"), [("lock", "blocked"), ("quorum", "unprotected")])
def test_script_does_not_run_when_the_guest_is_locked_or_quorum_is_lost(
    lab: Lab, job_dir: Path, fault: str, outcome: str
) -> None:
    if fault == "lock":
        lab.cause(f"lock={SNAP}:snapshot-delete")
    else:
        lab.cluster.quorate = False
    try:
        result = go(job_dir, order(f"touch /srv/touched; {LIST}", Plan(protect="require-snapshot")))
    finally:
        lab.cluster.update(SNAP, lock=None)
        lab.cluster.quorate = True
    assert result.outcome == outcome, result.reason
    assert not (inside(lab, SNAP).rootfs / "srv/touched").exists()


@pytest.mark.rows("F2")
def test_grandchild_holding_stdout_neither_blocks_the_job_nor_survives_timeout(lab: Lab, job_dir: Path) -> None:
    result = go(job_dir, order(f"setsid sleep 4242 & {LIST}", Plan(), seconds=4000))  # longer than a test may take
    assert result.outcome == "ok"
    late = go(job_dir, order("sleep 4343 & sleep 4343", Plan(), seconds=1))
    assert late.outcome == "timed_out"
    assert living("sleep\0004343") == []
    for pid in living("sleep\0004242"):
        os.kill(pid, signal.SIGKILL)


@pytest.mark.rows("F2")
def test_frozen_container_ends_the_job_as_target_stopped(lab: Lab, job_dir: Path) -> None:
    container = inside(lab, SNAP)
    freeze(container)
    try:
        result = go(job_dir, order(LIST, Plan()), choose=impatient)
    finally:
        container.thaw()
    assert result.outcome == "target_stopped"
    assert "frozen" in result.reason


@pytest.mark.rows("F2")
def test_container_frozen_mid_script_gives_unknown(lab: Lab, job_dir: Path) -> None:
    """It goes on when the container does, and its own limit ends it there: nothing of it runs for good."""
    container = inside(lab, SNAP)
    begun = container.rootfs / "srv/begun"
    begun.unlink(missing_ok=True)
    one = order("echo x >/srv/begun; sleep 4545 & sleep 4545; echo x >/srv/after", Plan(), seconds=5)
    freezer = threading.Thread(target=lambda: (until(begun.exists, "the script runs"), freeze(container)))
    freezer.start()
    try:
        result = go(job_dir, one, choose=impatient)
        frozen = living("sleep\0004545")
    finally:
        freezer.join()
        container.thaw()
    assert result.outcome == "unknown", result.reason
    assert "could not be ended" in result.reason
    assert result.report is not None
    assert result.report.left_in == "running"
    assert len(frozen) == 2, "the script and its child stand still"
    until(lambda: living("sleep\0004545") == [], "the script's own limit ends it")
    assert not (container.rootfs / "srv/after").exists()
    assert go(job_dir, order(LIST, Plan())).outcome == "ok"


def freeze(container: Container) -> None:
    if not container.freeze():
        pytest.fail("This machine cannot freeze a container.")


class Hasty(Lxc):
    """A container that is given up within seconds."""

    def deadline(self, call: Call) -> float:
        return call.timeout + 2.0


def impatient(vmid: int | None, environ: Mapping[str, str]) -> Lxc:
    def soon(argv: list[str], *, timeout: float, **more: Any) -> Any:
        return run(argv, timeout=min(timeout, 2.0), grace=1.0, **more)

    return Hasty(vmid or 0, environ, soon)


@pytest.mark.rows("F8", "F15")
@pytest.mark.parametrize("step", ["start", "hook-1", "script", "restore"])
def test_successor_of_a_killed_supervisor_restores_the_container_state(lab: Lab, job_dir: Path, step: str) -> None:
    """At each step: script and hook run once at most, the outcome is honest, and the container is stopped again."""
    inside(lab, SNAP).stop()
    counts = inside(lab, SNAP).rootfs / "srv"
    for name in ("hooked", "scripted"):
        (counts / name).unlink(missing_ok=True)
    body = f"echo x >>/srv/scripted; echo before; sleep 2; {LIST}"
    plan = Plan(
        protect="require-snapshot",
        start_stopped=True,
        bake_seconds=1,
        probes=[ONE],
        hooks=[hook("echo x >>/srv/hooked; sleep 1")],
    )
    one = order(body, plan)
    jobs.start(job_dir, one)
    directory = job_dir / one.job_id
    kill(directory, step)
    until(
        lambda: jobs.recover(job_dir, one.job_id).phase is JobPhase.DONE,
        log=lambda: (directory / jobs.JOURNAL).read_text()[-2000:],
    )
    result = ended(job_dir, one)
    assert inside(lab, SNAP).pid() is None
    assert result.report is not None
    assert result.report.left_in == "stopped"
    for name in ("hooked", "scripted"):
        assert not (counts / name).exists() or (counts / name).read_text() == "x\n", name
    if step in ("script", "restore"):
        assert (result.outcome, [p.name for p in result.packages]) == ("ok", ["app"]), result.reason
        assert (directory / "stdout").read_text().startswith("before\n")
    else:
        assert result.outcome == "agent_error"
        assert not (counts / "scripted").exists()
        assert result.report.protection is None or not result.report.protection.kept
    until(lambda: not living(str(directory)) and not supervisors(directory), "no supervisor or client of pct is left")


@pytest.mark.rows("F8")
def test_script_survives_killed_supervisor_and_pct_and_is_reattached(lab: Lab, job_dir: Path) -> None:
    """Supervisor, what forked it, and the client of ``pct`` are killed at once; the script runs on, and ran once."""
    scripted = inside(lab, SNAP).rootfs / "srv/scripted"
    scripted.unlink(missing_ok=True)
    gate = "until rm /srv/gate 2>/dev/null; do sleep 0.1; done"
    one = order(f"echo x >>/srv/scripted; echo before; {gate}; echo x >>/srv/scripted; {LIST}", Plan())
    jobs.start(job_dir, one)
    directory = job_dir / one.job_id
    kill(directory, "script")
    for pid in living(str(job_dir.parent / "supervisors")):
        os.kill(pid, signal.SIGKILL)
    signal_session(int((directory / "session").read_text().split()[1]), signal.SIGKILL)
    scripted.with_name("gate").touch()
    until(lambda: jobs.recover(job_dir, one.job_id).phase is JobPhase.DONE)
    result = ended(job_dir, one)
    assert (result.outcome, [p.name for p in result.packages]) == ("ok", ["app"]), result.reason
    assert (directory / "stdout").read_text().startswith("before\n")
    assert scripted.read_text() == "x\nx\n"
    assert living(folder(one.job_id)) == [], "something of it is left"


def hook(body: str) -> HookScript:
    script = f"#!/bin/sh\n{body}\n".encode()
    return HookScript(stage="pre", script_id="h", script=script, sha256=hashlib.sha256(script).hexdigest())


def kill(directory: Path, step: str) -> None:
    """Kill the supervisor as soon as its journal says that a step has begun; of the script as soon as it speaks."""
    # A step may last only a moment, which the growing pauses of until() could miss.
    end, journal, begun = time.monotonic() + TIME_LIMIT, directory / jobs.JOURNAL, f'"begin", "step": "{step}"'
    while not (journal.exists() and begun in journal.read_text()):
        assert time.monotonic() < end, f"{step} was never begun"
        time.sleep(0.01)
    while step == "script" and not (directory / "stdout").read_text():
        assert time.monotonic() < end, "the script says nothing"
        time.sleep(0.01)
    for pid in supervisors(directory):
        os.kill(pid, signal.SIGKILL)


def living(words: str) -> list[int]:
    """Return the processes of this machine and its containers whose command line holds these words."""
    return [pid for pid, line in processes.contents("cmdline").items() if words.encode() in line]
