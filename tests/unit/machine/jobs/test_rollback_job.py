"""A guest is rolled back at most once, only to a snapshot of ours, and runs afterwards if it ran before."""

from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from nanny_ops.errors import GuestLocked, ProxmoxUnreachable, RollbackInterrupted
from nanny_ops.machine.interface.verbs import RollbackJob
from nanny_ops.machine.jobs.rollback_job import UNCHANGED, RollbackRun
from nanny_ops.machine.launch import job_store, pending_start
from nanny_ops.machine.procedure import access
from nanny_ops.machine.procedure.guest_rollback import GuestRollback, PoolShort
from nanny_ops.machine.procedure.journal import Journal
from nanny_ops.machine.procedure.snapshot_record import Record, Records
from nanny_ops.protocol.snapshot import description
from nanny_ops.protocol.text.clock import now
from tests.fakes.guest_node import GuestNode
from tests.unit.machine.jobs.test_prune_job import ACCESS
from tests.unit.machine.proxmox.recorded import Time

pytestmark = pytest.mark.safeguard


class Killed(BaseException):
    """The supervisor ends here."""


class Bench:
    """A guest that has written since the snapshot of a patch."""

    def __init__(self, folder: Path, **state: Any) -> None:
        self.node, self.jobs = GuestNode(disk={"app": "2"}, **state), folder / "jobs"
        for name, text in (("nanny-1", description("patch-1")), ("nanny-2", "mine")):
            self.node.snapshots[name] = {"snaptime": 5, "description": text, "disk": {"app": "1"}}
        (self.jobs / "r").mkdir(parents=True)
        access.write(self.jobs, ACCESS)

    def run(self, name: str = "nanny-1", busy: str = "", **terms: Any) -> tuple[str, str]:
        job = RollbackJob(job_id="r", vmid=101, snapshot=name, operation_id="patch-1", timeout_seconds=600, **terms)
        directory = job_store.directory_of(self.jobs, "r")
        result = RollbackRun(directory, job, Journal(directory, now), lambda _: self.node, Time().pace).execute(busy)
        return result.outcome, result.reason

    @property
    def changes(self) -> list[str]:
        return [path.rpartition("/")[2] for method, path in self.node.calls if method != "GET"]

    @property
    def to_start(self) -> list[int]:
        return [start.vmid for start in pending_start.list_pending(pending_start.folder_of(self.jobs))]


@pytest.mark.parametrize(
    ("state", "changes"),
    [
        ({}, ["shutdown", "snapshot", "rollback", "start"]),
        ({"running": False}, ["snapshot", "rollback"]),
        ({"ha": "started"}, ["shutdown", "snapshot", "rollback", "start"]),
    ],
)
def test_the_guest_is_left_as_it_was_found(tmp_path: Path, state: dict[str, Any], changes: list[str]) -> None:
    bench = Bench(tmp_path, **state)
    assert bench.run()[0] == "ok"
    assert (bench.node.disk, bench.changes, bench.to_start) == ({"app": "1"}, changes, [])
    assert (bench.node.running, bench.node.ha) == (state.get("running", True), state.get("ha", ""))


@pytest.mark.parametrize(
    ("name", "state", "outcome", "words"),
    [
        ("nanny-2", {}, "refused", "Nothing on the node shows"),
        ("nanny-9", {}, "refused", "no snapshot nanny-9"),
        ("nanny-1", {"lock": "backup"}, "blocked", "locked (backup)"),
        ("nanny-1", {"quorate": False}, "blocked", "no quorum"),
        ("nanny-1", {"ha": "error"}, "blocked", "--state disabled"),
        ("nanny-1", {"ha": "migrate"}, "blocked", "HA manager is busy"),
        ("nanny-1", {"where": "pve2"}, "target_lost", "pve2"),
    ],
)
def test_a_refusal_changes_nothing(tmp_path: Path, name: str, state: dict[str, Any], outcome: str, words: str) -> None:
    bench = Bench(tmp_path, **state)
    found, reason = bench.run(name)
    assert found == outcome, reason
    assert words in reason, reason
    assert bench.changes == [], reason
    assert bench.to_start == [], reason


def test_an_ha_guest_runs_again_after_a_failed_rollback(tmp_path: Path) -> None:
    bench = Bench(tmp_path, ha="started", faults={"vzrollback": "no space left"})
    outcome, reason = bench.run()
    assert outcome == "rollback_failed"
    assert "no space left" in reason
    assert bench.node.running is True
    assert bench.to_start == []


def test_a_guest_that_does_not_start_is_no_success_and_is_started_later(tmp_path: Path) -> None:
    bench = Bench(tmp_path, faults={"vzstart": "bridge vmbr9 does not exist"})
    outcome, reason = bench.run()
    assert outcome == "target_stopped"
    assert "vmbr9" in reason
    assert bench.to_start == [101]


@pytest.mark.parametrize("killed_at", ["vzrollback", "status/start"])
def test_the_next_supervisor_follows_the_task_and_starts_the_guest(tmp_path: Path, killed_at: str) -> None:
    def kill(_method: str, path: str) -> None:
        if killed_at in path:
            bench.node.before = lambda _method, _path: None
            raise Killed

    bench = Bench(tmp_path, before=kill)
    with pytest.raises(Killed):
        bench.run()
    assert bench.to_start == [101]
    assert (bench.run()[0], bench.node.running) == ("ok", True)
    assert bench.changes == ["shutdown", "snapshot", "rollback", "start"]


def test_no_rollback_begins_while_another_job_has_the_guest(tmp_path: Path) -> None:
    bench = Bench(tmp_path)
    assert bench.run(busy="op-1 is at work on guest 101.")[0] == "blocked"
    assert bench.changes == []


def test_no_rollback_begins_without_access_to_the_api(tmp_path: Path) -> None:
    bench = Bench(tmp_path)
    access.write(bench.jobs, None)
    assert bench.run()[0] == "no_proxmox"


@pytest.mark.parametrize(("maker", "outcome"), [("patch-1", "ok"), ("patch-2", "refused")])
def test_a_snapshot_without_our_description_needs_the_record_of_that_patch(
    tmp_path: Path, maker: str, outcome: str
) -> None:
    bench = Bench(tmp_path)
    Records(bench.jobs).add(Record(vmid=101, name="nanny-2", job_id=maker, made=5))
    assert bench.run("nanny-2")[0] == outcome


@pytest.mark.parametrize(("rolled_back", "outcome"), [(None, "unknown"), (True, "ok")])
def test_a_rollback_that_may_have_been_sent_is_not_sent_again(
    tmp_path: Path, rolled_back: bool | None, outcome: str
) -> None:
    bench = Bench(tmp_path, running=False)
    Journal(bench.jobs / "r", now).note(guest_ran=True, rolled_back=rolled_back)
    assert bench.run()[0] == outcome
    assert bench.changes == ["start"]


def test_a_rollback_that_somebody_else_is_making_only_blocks(tmp_path: Path) -> None:
    bench = Bench(tmp_path, lock="rollback", takes={"vzrollback": 600})
    bench.node.post("nodes/pve1/lxc/101/snapshot/nanny-2/rollback")
    assert bench.run()[0] == "blocked"


def test_a_guest_is_not_started_under_a_rollback_that_may_still_run(tmp_path: Path) -> None:
    bench = Bench(tmp_path, running=False, lock="rollback")
    Journal(bench.jobs / "r", now).note(guest_ran=True)
    assert "its result is unknown" in bench.run()[1]
    assert bench.changes == []


@pytest.mark.parametrize("by_ha", [True, False])
def test_a_guest_that_is_down_but_meant_to_run_is_started(tmp_path: Path, by_ha: bool) -> None:
    bench = Bench(tmp_path, running=False, ha="started" if by_ha else "")
    if not by_ha:
        start = pending_start.PendingStart(vmid=101, kind="lxc", order_id="reboot-1", since=0)
        pending_start.add(pending_start.folder_of(bench.jobs), start)
    assert bench.run()[0] == "ok"
    assert bench.node.running


def test_a_guest_that_moves_during_the_checks_is_reported_with_its_new_node(tmp_path: Path) -> None:
    def move(_method: str, path: str) -> None:
        if path.endswith("/snapshot"):
            bench.node.where = "pve2"

    bench = Bench(tmp_path, before=move)
    outcome, reason = bench.run()
    assert outcome == "target_lost"
    assert "pve2" in reason


def test_an_outage_during_the_checks_is_reported_as_having_changed_nothing(tmp_path: Path) -> None:
    def fail(_method: str, path: str) -> None:
        if failed or path.endswith("/snapshot"):
            failed.append(path)
            raise ProxmoxUnreachable("No answer.")

    failed: list[str] = []
    bench = Bench(tmp_path, before=fail)
    assert bench.run()[1] == f"No answer. {UNCHANGED}"
    assert bench.changes == []


@pytest.mark.parametrize(
    ("text", "recorded_job", "outcome"),
    [
        ("mine", "patch-1", "ok"),
        ("mine", "patch-2", "refused"),
        (description("patch-2"), "", "refused"),
        ("", "", "refused"),
    ],
    ids=["recorded for the patch", "recorded for another patch", "made by another patch", "no description"],
)
def test_a_rollback_needs_proof_that_the_named_patch_made_the_snapshot(
    tmp_path: Path, text: str, recorded_job: str, outcome: str
) -> None:
    bench = Bench(tmp_path)
    bench.node.snapshots["nanny-2"]["description"] = text
    if recorded_job:
        Records(bench.jobs).add(Record(vmid=101, name="nanny-2", job_id=recorded_job, made=5))
    assert bench.run("nanny-2")[0] == outcome
    assert ("rollback" in bench.changes) is (outcome == "ok")


@pytest.mark.parametrize("state", ["prepare", "delete"])
def test_no_rollback_uses_a_snapshot_whose_creation_or_removal_has_failed(tmp_path: Path, state: str) -> None:
    bench = Bench(tmp_path)
    bench.node.snapshots["nanny-1"]["snapstate"] = state
    assert (bench.run()[0], bench.changes) == ("refused", [])


@pytest.mark.parametrize("running", [True, False])
@pytest.mark.parametrize(("active", "outcome"), [(1, "refused"), (0, "blocked")])
def test_no_rollback_changes_a_detached_disk_whose_state_no_snapshot_would_keep(
    tmp_path: Path, running: bool, active: int, outcome: str
) -> None:
    bench = Bench(tmp_path, running=running)
    answers = {
        "nodes/pve1/lxc/101/snapshot/nanny-1/config": bench.node.conf | {"mp0": "slow:vm-101-disk-1,mp=/srv"},
        "nodes/pve1/storage/slow/status": {"active": active},
    }
    get = bench.node.get
    bench.node.get = lambda path, **more: answers.get(path) or get(path, **more)
    found, reason = bench.run()
    assert (found, bench.changes) == (outcome, [])
    assert ("slow:vm-101-disk-1, which is no longer attached" if active else "slow is not active") in reason


@pytest.mark.parametrize(
    ("guards_state", "vmid", "name", "outcome"),
    [
        (True, 101, "nanny-1", "ok"),
        (True, 102, "nanny-1", "refused"),
        (True, 101, "nanny-2", "refused"),
        (False, 102, "nanny-1", "ok"),
    ],
)
def test_a_guarded_rollback_needs_the_record_of_its_own_guest_and_snapshot(
    tmp_path: Path, guards_state: bool, vmid: int, name: str, outcome: str
) -> None:
    bench = Bench(tmp_path)
    Records(bench.jobs).add(Record(vmid=vmid, name=name, job_id="patch-1", made=5))
    assert bench.run(guards_state=guards_state)[0] == outcome


@pytest.mark.parametrize(("vmid", "name"), [(102, "nanny-2"), (101, "nanny-3")])
def test_the_record_of_another_guest_or_snapshot_is_no_proof(tmp_path: Path, vmid: int, name: str) -> None:
    bench = Bench(tmp_path)
    Records(bench.jobs).add(Record(vmid=vmid, name=name, job_id="patch-1", made=5))
    assert bench.run("nanny-2")[0] == "refused"


def test_a_stopped_guest_stays_stopped_while_another_waits_for_its_start(tmp_path: Path) -> None:
    bench = Bench(tmp_path, running=False)
    start = pending_start.PendingStart(vmid=102, kind="lxc", order_id="reboot-1", since=0)
    pending_start.add(pending_start.folder_of(bench.jobs), start)
    assert (bench.run()[0], bench.node.running, bench.to_start) == ("ok", False, [102])


@pytest.mark.parametrize(
    ("step", "error", "is_unattended", "outcome", "changes"),
    [
        ("check", PoolShort("It is short."), True, "blocked", []),
        ("check", PoolShort("It is short."), False, "refused", []),
        ("run", GuestLocked("It is locked."), True, "blocked", ["start"]),
        ("run", ProxmoxUnreachable("No answer."), True, "rollback_failed", ["start"]),
        ("run", RollbackInterrupted("One disk has changed.", way_out=""), True, "rollback_failed", []),
    ],
)
def test_a_rollback_may_be_repeated_and_its_guest_started_only_if_no_disk_has_changed(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    step: str,
    error: Exception,
    is_unattended: bool,
    outcome: str,
    changes: list[str],
) -> None:
    bench = Bench(tmp_path, running=False)
    monkeypatch.setattr(GuestRollback, step, Mock(side_effect=error))
    assert (bench.run(start=True, is_unattended=is_unattended)[0], bench.changes) == (outcome, changes)
