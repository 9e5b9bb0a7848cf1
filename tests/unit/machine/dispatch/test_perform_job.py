"""The verbs about jobs reach their hands; their course is proved beside the jobs themselves."""

import fcntl
from pathlib import Path
from typing import get_args

import pytest

from nanny_ops.errors import ValidationFailed
from nanny_ops.machine.dispatch.perform_job import perform_job
from nanny_ops.machine.interface.verbs import (
    CancelJob,
    DecideJob,
    DeleteJob,
    GetJob,
    JobPhase,
    JobVerb,
    RebootJob,
    StartJob,
)
from nanny_ops.machine.launch import repair_decision
from nanny_ops.machine.procedure.journal import Journal
from nanny_ops.protocol.repair_wait import RepairDecision, RepairWait
from tests.support.waiting import until


def test_no_verb_is_forgotten() -> None:
    assert set(get_args(JobVerb)) == {StartJob, GetJob, CancelJob, DecideJob, DeleteJob}


@pytest.mark.parametrize("kind", [GetJob, DeleteJob])
def test_missing_job_is_absent_and_a_path_as_id_is_rejected(tmp_path: Path, kind: type) -> None:
    assert perform_job(kind(job_id="a"), jobs_dir=tmp_path).phase is JobPhase.ABSENT
    with pytest.raises(ValidationFailed):
        perform_job(kind(job_id="../a"), jobs_dir=tmp_path)


def test_running_job_state_includes_its_steps(tmp_path: Path) -> None:
    directory = tmp_path / "a"
    directory.mkdir()
    for name in ("order.json", "lock"):
        (directory / name).write_text("{}")
    Journal(directory).begin("preflight")
    with (directory / "lock").open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        state = perform_job(GetJob(job_id="a"), jobs_dir=tmp_path)
    steps = [(one.name, one.outcome) for one in state.steps]
    assert (state.phase, steps) == (JobPhase.RUNNING, [("preflight", "running")])


def test_only_the_first_decision_on_the_open_wait_reaches_a_job(tmp_path: Path) -> None:
    directory, wait = tmp_path / "a", RepairWait(number=2, until="2026-01-01T04:00:00.000Z")
    directory.mkdir()
    for name in ("order.json", "lock"):
        (directory / name).write_text("{}")
    Journal(directory).note(repair_wait=wait)
    decisions = [
        RepairDecision(number=3, action="rollback"),
        RepairDecision(number=2, action="continue"),
        RepairDecision(number=2, action="rollback"),
        RepairDecision(number=1, action="rollback"),
    ]
    with (directory / "lock").open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        states = [perform_job(DecideJob(job_id="a", decision=one), jobs_dir=tmp_path) for one in decisions]
    assert (states[0].repair_wait, states[0].remark) == (wait, wait.headline())
    assert [repair_decision.read(directory, number) for number in (1, 2, 3)] == [None, decisions[1], None]


def test_reboot_of_an_invalid_vm_target_is_refused_before_it_starts(tmp_path: Path) -> None:
    """By a real supervisor: it ends before anything is begun."""
    job = RebootJob(job_id="r", guest="qemu", vmid=999_999_999, reason="", timeout_seconds=60)
    perform_job(StartJob(job=job), jobs_dir=tmp_path / "jobs")
    until(lambda: perform_job(GetJob(job_id="r"), jobs_dir=tmp_path / "jobs").phase is JobPhase.DONE)
    state = perform_job(GetJob(job_id="r"), jobs_dir=tmp_path / "jobs")
    assert state.result is not None
    assert "no virtual machine" in state.result.reason
    assert not (tmp_path / "jobs" / "r" / "started").exists()
