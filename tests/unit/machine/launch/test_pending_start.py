"""What an order has left stopped is started as soon as that is possible, and not against anybody's will."""

import os
import subprocess
import time
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.errors import ProgramMissing, VerbRefused
from nanny_ops.machine import guest_starter
from nanny_ops.machine.guest_starter import Starter
from nanny_ops.machine.launch import pending_start
from nanny_ops.machine.launch.pending_start import PendingStart
from nanny_ops.machine.proxmox.pvesh import Pvesh
from nanny_ops.machine.run import ProcessResult
from nanny_ops.machine.targets import target_lock
from tests.fakes.guest_node import GuestNode
from tests.fakes.pvesh import Programs
from tests.support.waiting import until
from tests.unit.machine.proxmox.recorded import Time

pytestmark = pytest.mark.process


class Stage:
    """A guest that an order has left stopped at the second 1000, and time that passes only while somebody waits."""

    def __init__(self, folder: Path, node: GuestNode) -> None:
        self.folder, self.node, self.time, self.programs = folder / "starts", node, Time(), Programs(node)
        pending_start.add(self.folder, PendingStart(vmid=101, kind="lxc", order_id="r-1", since=1000.0))
        api = Pvesh(self.programs)
        self.starter = Starter(self.folder, api, now=lambda: self.time.now, pace=self.time.pace)

    def run(self) -> float:
        """Return how many seconds went by."""
        self.starter.run()
        assert pending_start.list_pending(self.folder) == []
        return self.time.now - 1000


@pytest.mark.parametrize("why", ["lock", "quorum"])
def test_guest_is_started_once_the_lock_is_gone_or_quorum_returns(tmp_path: Path, why: str) -> None:
    node = GuestNode(running=False, lock="backup" if why == "lock" else "", quorate=why != "quorum")
    stage = Stage(tmp_path, node)

    def heal(_method: str, _path: str) -> None:
        if stage.time.now >= 1100:
            node.lock, node.quorate = "", True

    node.before = heal
    assert 100 <= stage.run() <= 120
    assert (node.running, stage.programs.orders) == (True, ["start"])


def test_guest_is_started_after_a_late_shutdown_but_not_if_it_never_stops(tmp_path: Path) -> None:
    late = GuestNode()
    stage = Stage(tmp_path / "a", late)

    def end(_method: str, _path: str) -> None:
        if stage.time.now >= 1500 and not stage.programs.orders:
            late.running = False

    late.before = end
    assert stage.run() < 600
    assert stage.programs.orders == ["start"]
    stage = Stage(tmp_path / "b", GuestNode())
    assert guest_starter.SHUTDOWN_GRACE <= stage.run() < guest_starter.SHUTDOWN_GRACE + 120
    assert stage.programs.orders == []


@pytest.mark.parametrize("kind", ["vzstop", "vzshutdown", "hastop"])
def test_guest_stopped_by_someone_else_stays_stopped(tmp_path: Path, kind: str) -> None:
    node = GuestNode(running=False)
    asked: list[dict[str, Any]] = []
    get = node.get

    def tasks(path: str, /, **told: Any) -> Any:
        if not path.endswith("/tasks"):
            return get(path, **told)
        asked.append(told)
        return [{"type": kind, "id": "101"}]

    node.get = tasks  # type: ignore[method-assign]
    Stage(tmp_path, node).run()
    assert not node.running
    assert (asked[0]["vmid"], asked[0]["since"]) == ("101", "1001")


def test_pending_start_gives_up_on_a_moved_or_permanently_locked_guest(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pending_start, "RETRY_SECONDS", 3000)
    assert Stage(tmp_path / "a", GuestNode(running=False, where="pve2")).run() == 0
    stage = Stage(tmp_path / "b", GuestNode(running=False, lock="disk"))
    assert stage.run() > pending_start.RETRY_SECONDS
    assert stage.programs.orders == []


def test_pending_start_waits_for_a_running_order_on_the_guest(tmp_path: Path) -> None:
    stage = Stage(tmp_path, GuestNode(running=False))
    with target_lock.for_job(tmp_path / "jobs", "op-2", 101):
        stage.starter._handle(pending_start.list_pending(stage.folder)[0])
    assert stage.programs.orders == []


def test_pending_start_does_not_hold_the_target_lock_while_waiting(tmp_path: Path) -> None:
    refused: list[str] = []

    def order(_method: str, _path: str) -> None:
        try:
            with target_lock.for_reboot(tmp_path / "jobs", "op-2", None):
                pass
        except VerbRefused as error:
            refused.append(error.message)

    for node in (GuestNode(), GuestNode(running=False, lock="backup"), GuestNode(running=False, quorate=False)):
        stage = Stage(tmp_path, node)
        node.before = order
        stage.starter._handle(pending_start.list_pending(stage.folder)[0])
        assert (refused, [one.vmid for one in pending_start.list_pending(stage.folder)]) == ([], [101])


def test_resume_launches_only_when_starts_are_pending(tmp_path: Path) -> None:
    begun: list[Path] = []

    def launch(folder: Path) -> ProcessResult:
        begun.append(folder)
        return ProcessResult(argv=(), exit_code=1, stdout=b"", stderr=b"No.\n")

    assert (pending_start.resume(tmp_path / "starts", launch), begun) == ("", [])
    Stage(tmp_path, GuestNode())
    (tmp_path / "starts" / "102.json").write_text("{")
    assert (pending_start.resume(tmp_path / "starts", launch), begun) == ("No.", [tmp_path / "starts"])
    assert [one.vmid for one in pending_start.list_pending(tmp_path / "starts")] == [101]

    def missing(_folder: Path) -> ProcessResult:
        raise ProgramMissing("no systemd-run")

    assert pending_start.resume(tmp_path / "starts", missing) == "no systemd-run"


def test_only_one_starter_instance_holds_the_lock(tmp_path: Path) -> None:
    with guest_starter.lock_instance(tmp_path) as first:
        held = subprocess.run(["flock", "-n", str(tmp_path / "lock"), "true"], check=False)
        with guest_starter.lock_instance(tmp_path, lambda _seconds: None) as second:
            assert (first, second, held.returncode) == (True, False, 1)


def test_starter_process_runs_detached_and_exits_by_itself(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """By the real launcher and a program pvesh that says that the guest runs."""
    pvesh = tmp_path / "bin" / "pvesh"
    pvesh.parent.mkdir()
    pvesh.write_text('#!/bin/sh\necho \'{"status":"running"}\'\n')
    pvesh.chmod(0o755)
    monkeypatch.setenv("PATH", f"{pvesh.parent}:{os.environ['PATH']}")
    folder = tmp_path / "starts"
    long_ago = time.time() - guest_starter.SHUTDOWN_GRACE - 1
    pending_start.add(folder, PendingStart(vmid=101, kind="lxc", order_id="r-1", since=long_ago))
    assert pending_start.resume(folder) == ""
    until(lambda: not pending_start.list_pending(folder))
