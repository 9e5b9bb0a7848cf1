"""Reboots of guests by the programs of a node, against a lab that behaves as Proxmox VE does."""

import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from nanny_ops.errors import MachineError
from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.lab import Lab
from nanny_ops.lab.pve.state.availability import HaResource
from nanny_ops.machine.guest_starter import Starter
from nanny_ops.machine.interface.verbs import JobResult, RebootJob
from nanny_ops.machine.jobs.reboot_job import RebootRun
from nanny_ops.machine.launch import job_store, pending_start
from nanny_ops.machine.procedure.journal import Journal
from nanny_ops.machine.proxmox.pvesh import Pvesh
from nanny_ops.protocol.text import clock
from tests.support.waiting import until

WEB = 101
#: Seconds that an order gives a container to shut down; the lab's tasks take a fiftieth of the real time.
SHUTDOWN, PACE = 40, 0.02


@pytest.fixture(scope="module", params=["8.4", "9.2"])
def lab(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    plan = LabPlan(nodes=2, guests=4, real=0, version=request.param)
    folder = tmp_path_factory.mktemp("lab")
    with Lab(plan, folder, cache=folder, refusal_delay=0.05, pace=PACE) as made:
        yield made


@pytest.fixture
def web(lab: Lab) -> Iterator[Lab]:
    """A container that runs, and nothing wrong with it or with the cluster."""
    lab.cluster.quorate, lab.cluster.ha = True, {}
    lab.cluster.update(WEB, lock=None)
    lab.cluster.guests[WEB].behaviour.shutdown_seconds = 0.0
    if not runs(lab):
        lab.start(WEB)
    yield lab
    lab.cluster.ha = {}


def runs(lab: Lab) -> bool:
    return lab.power.read(lab.cluster.guests[WEB]).running


def ask(lab: Lab, folder: Path, *, force: bool = False) -> JobResult:
    job = RebootJob(job_id="r-1", vmid=WEB, reason="", timeout_seconds=SHUTDOWN + 60, force=force)
    job_store.write_order(folder / "jobs", job)
    journal = Journal(folder / "jobs" / "r-1")
    journal.note(began=clock.stamp(clock.now()))

    def mark(_kind: str, _vmid: int | None, **_how: object) -> str:
        if not runs(lab):
            raise MachineError("It is down.")
        return str(sum(kind in ("vzstart", "vzreboot") for kind in kinds(lab, 0)))

    environ = {"PATH": f"{lab.nodes[0].bin_dir}:/bin"}
    run = RebootRun(folder / "jobs" / "r-1", job, journal, environ, mark=mark, start_later=lambda _folder: None)
    return run.execute()


def kinds(lab: Lab, since: int) -> list[str]:
    """Return the tasks about the container after the first so many, oldest first."""
    return [task.kind for task in reversed(lab.tasks.of("pve1")) if task.vmid == str(WEB)][since:]


@pytest.mark.rows("PVE-29", "PVE-35")
@pytest.mark.parametrize("why", ["lock", "quorum"])
def test_a_container_that_could_not_start_again_is_left_running(web: Lab, tmp_path: Path, why: str) -> None:
    before = len(kinds(web, 0))
    if why == "lock":
        web.cause(f"lock={WEB}:backup")
    else:
        web.cluster.quorate = False
    result = ask(web, tmp_path)
    assert ("locked (backup)" if why == "lock" else "no quorum") in result.reason
    assert (result.outcome, runs(web), kinds(web, before)) == ("blocked", True, [])


def test_slow_shutdown_is_forced_only_when_the_order_says_so(web: Lab, tmp_path: Path) -> None:
    behaviour, before = web.cluster.guests[WEB].behaviour, len(kinds(web, 0))
    behaviour.shutdown_seconds = SHUTDOWN - 5
    assert ask(web, tmp_path / "in time").outcome == "ok"
    assert kinds(web, before) == ["vzshutdown", "vzstart"]
    behaviour.shutdown_seconds = SHUTDOWN + 600
    assert "not forced off" in ask(web, tmp_path / "too long").reason
    assert runs(web)
    until(lambda: not runs(web))  # it was asked to, and does it in the end
    Starter(tmp_path / "too long" / "starts", api(web)).run()
    assert runs(web)
    assert ask(web, tmp_path / "by force", force=True).outcome == "ok"
    assert kinds(web, before)[-1] == "vzreboot"


def api(lab: Lab) -> Pvesh:
    return Pvesh(environ={"PATH": f"{lab.nodes[0].bin_dir}:/bin"})


def test_guest_left_stopped_by_an_earlier_agent_is_started(web: Lab, tmp_path: Path) -> None:
    folder = tmp_path / "starts"
    since = time.time()
    pending_start.add(folder, pending_start.PendingStart(vmid=WEB, kind="lxc", order_id="r-0", since=since))
    web.stop(WEB)
    Starter(folder, api(web)).run()
    assert (runs(web), pending_start.list_pending(folder)) == (True, [])


def test_ha_container_is_rebooted_and_keeps_its_requested_state(web: Lab, tmp_path: Path) -> None:
    before = len(kinds(web, 0))
    web.cluster.ha[f"ct:{WEB}"] = HaResource(f"ct:{WEB}")
    assert ask(web, tmp_path).outcome == "ok"
    assert kinds(web, before) == ["hastop", "vzshutdown", "hastart", "vzstart"]
    assert web.cluster.ha[f"ct:{WEB}"].wanted == "started"
