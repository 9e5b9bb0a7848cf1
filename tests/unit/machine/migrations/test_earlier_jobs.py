"""Reboots and removals that version 0.1 has begun go on as jobs, whatever they had come to."""

import fcntl
import json
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.machine.interface.verbs import JobPhase, PruneJob, RebootJob
from nanny_ops.machine.jobs import job
from nanny_ops.machine.launch import job_store
from nanny_ops.machine.migrations.earlier_jobs import adopt
from nanny_ops.machine.procedure.journal import Journal
from nanny_ops.machine.system import boot
from nanny_ops.machine.targets.target_lock import for_job
from nanny_ops.protocol.prune import Doomed, Removal

BEGUN = "2026-11-22T18:00:00.000Z"
REBOOT = {"reboot_id": "r-1", "kind": "host", "vmid": None, "reason": "x", "timeout_seconds": 300, "claim": "c"}
PRUNE = {
    "prune_id": "p-1", "kind": "qemu", "vmid": 101, "snapshots": [{"name": "nanny-1", "operation_id": "patch-1"}],
    "timeout_seconds": 60, "claim": "c",
}  # fmt: skip
REMOVED = {"name": "nanny-1", "outcome": "removed", "reason": "", "upid": "UPID"}


def put(folder: Path, order: dict[str, Any], result: dict[str, Any] | None = None, **more: Any) -> Path:
    """Write a folder as version 0.1 did."""
    folder.mkdir(parents=True)
    (folder / "order.json").write_text(json.dumps({"order": order, "begun_at": BEGUN, **more}))
    if result is not None:
        (folder / "result.json").write_text(json.dumps(result))
    return folder


def test_a_reboot_that_was_begun_only_has_to_be_judged(tmp_path: Path) -> None:
    jobs = tmp_path / "jobs"
    old = put(tmp_path / "reboots" / "r-1", REBOOT, {"problem": "No."}, before="boot-1")
    (old / "started").touch()
    assert adopt(jobs, "r-1") is None
    state, journal = job.get_state(jobs, "r-1"), Journal(jobs / "r-1")
    assert (state.phase, state.claim, old.exists()) == (JobPhase.LOST, "c", False)  # another supervisor takes it up
    order = job_store.read_order(jobs / "r-1")
    assert order == RebootJob(job_id="r-1", vmid=None, reason="x", timeout_seconds=300, claim="c")
    assert journal.facts.seal == job_store.seal(order)
    assert journal.facts.boot_marker == "boot-1"
    assert journal.facts.began == BEGUN
    assert journal.facts.reboot_problem == "No."
    assert (jobs / "r-1" / "started").read_text() != boot.identity()


def test_a_reboot_that_was_only_prepared_may_begin_anew(tmp_path: Path) -> None:
    old = put(tmp_path / "reboots" / "r-1", REBOOT, before="boot-1")
    assert adopt(tmp_path / "jobs", "r-1") is None
    assert job.get_state(tmp_path / "jobs", "r-1").phase == JobPhase.ABSENT
    assert not old.exists()


@pytest.mark.parametrize(("outcome", "phase"), [("ok", JobPhase.DONE), ("", JobPhase.LOST)])
def test_a_removal_keeps_what_it_has_done(tmp_path: Path, outcome: str, phase: JobPhase) -> None:
    jobs = tmp_path / "jobs"
    put(tmp_path / "prunes" / "p-1", PRUNE, {"outcome": outcome, "reason": "Gone.", "removals": [REMOVED]})
    assert adopt(jobs, "p-1") is None
    state = job.get_state(jobs, "p-1")
    assert (state.phase, state.result and state.result.removals) == (
        phase,
        [Removal(name="nanny-1", outcome="removed", upid="UPID")],
    )
    doomed = [Doomed(name="nanny-1", operation_id="patch-1")]
    expected = PruneJob(job_id="p-1", guest="qemu", vmid=101, snapshots=doomed, timeout_seconds=60, claim="c")
    assert job_store.read_order(jobs / "p-1") == expected


def test_adopt_does_not_move_jobs_that_are_still_running(tmp_path: Path) -> None:
    jobs = tmp_path / "jobs"
    removal = put(tmp_path / "prunes" / "p-1", PRUNE)
    with (removal / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        state = adopt(jobs, "p-1")
        assert state is not None
        assert state.phase == JobPhase.RUNNING
        assert state.claim == "c"
        assert removal.exists()
    reboot = put(tmp_path / "reboots" / "r-1", REBOOT, before="boot-1")
    with for_job(jobs, "r-1", None):
        state = adopt(jobs, "r-1")
    assert state is not None
    assert state.phase == JobPhase.RUNNING
    assert reboot.exists()
    assert adopt(jobs, "unknown") is None
