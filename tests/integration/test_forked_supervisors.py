"""Supervisors that are forked: real processes, which live on without the one that forked them."""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from nanny_ops.machine.interface.verbs import JobPhase, JobResult
from nanny_ops.machine.jobs import job as jobs
from nanny_ops.machine.jobs.job import BUSY
from nanny_ops.machine.launch import fork_client
from nanny_ops.machine.launch.launcher import detached
from tests.support.job_contract import signed
from tests.support.processes import TIME_LIMIT
from tests.support.waiting import until


@pytest.fixture
def folder(tmp_path: Path) -> Iterator[Path]:
    """A folder of jobs; the server beside it ends when its own folder is emptied."""
    yield tmp_path / "jobs"
    for path in (tmp_path / fork_client.FOLDER).glob("*"):
        path.unlink()


def begin(folder: Path, job_id: str, body: str) -> None:
    jobs.start(folder, signed(body, job_id), launch=lambda where, seal: jobs.launch(where, seal, launcher=launch))


def launch(directory: Path, seal: str) -> object:
    return fork_client.launch(directory, seal, detached)


def result_of(folder: Path, job_id: str) -> JobResult:
    until(lambda: jobs.get_state(folder, job_id).phase is JobPhase.DONE)
    result = jobs.get_state(folder, job_id).result
    assert result is not None
    return result


def parent(pid: int) -> int:
    return int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])


def gated(folder: Path, job_id: str) -> tuple[int, Path]:
    """Begin a job that waits; return its supervisor's number, and what lets it go on when it is made."""
    gate, told = folder.parent / f"{job_id}.gate", folder.parent / f"{job_id}.pid"
    body = f"echo run >>{folder.parent}/runs\necho $PPID >{told}.new; mv {told}.new {told}\n"
    begin(folder, job_id, f"{body}while [ ! -e {gate} ]; do sleep 0.1; done\necho '[]'")
    until(told.exists)
    return int(told.read_text()), gate


def test_jobs_of_one_folder_share_a_fork_server(folder: Path) -> None:
    first, gate = gated(folder, "op-1")
    server = parent(first)
    assert b"nanny_ops.machine.fork_server" in Path(f"/proc/{server}/cmdline").read_bytes()
    assert fork_client.request_fork(folder.parent / fork_client.FOLDER, folder / "op-1", "", os.environ) == BUSY
    gate.touch()
    assert result_of(folder, "op-1").outcome == "nothing_to_do"
    second, gate = gated(folder, "op-2")
    assert parent(second) == server
    gate.touch()
    assert result_of(folder, "op-2").outcome == "nothing_to_do"


@pytest.mark.rows("F8")
def test_supervisor_survives_a_killed_fork_server_and_a_new_one_starts(folder: Path) -> None:
    first, gate = gated(folder, "op-1")
    server = parent(first)
    os.kill(server, signal.SIGKILL)
    until(lambda: parent(first) != server)
    assert jobs.get_state(folder, "op-1").phase is JobPhase.RUNNING
    gate.touch()
    assert result_of(folder, "op-1").outcome == "nothing_to_do"
    second, gate = gated(folder, "op-2")
    assert b"fork_server" in Path(f"/proc/{parent(second)}/cmdline").read_bytes()
    gate.touch()
    assert result_of(folder, "op-2").outcome == "nothing_to_do"
    assert (folder.parent / "runs").read_text() == "run\nrun\n"


def test_fork_server_is_not_used_if_others_can_access_its_folder(folder: Path) -> None:
    place = folder.parent / fork_client.FOLDER
    place.mkdir(mode=0o755)
    begin(folder, "op-1", "echo '[]'")
    assert result_of(folder, "op-1").outcome == "nothing_to_do"
    assert list(place.iterdir()) == []


def test_supervisor_failure_is_logged_to_the_fork_server_stderr(tmp_path: Path) -> None:
    place, said = tmp_path / "place", tmp_path / "said"
    place.mkdir(mode=0o700)
    argv = [sys.executable, "-m", "nanny_ops.machine.fork_server", str(place), "--in-unit"]
    with said.open("wb") as heard, subprocess.Popen(argv, stderr=heard) as server:
        until((place / fork_client.socket_name()).exists)
        until(
            lambda: (
                fork_client.request_fork(place, tmp_path / "job", "", {}) is None
                and "supervisor_failed" in said.read_text()
            )
        )
        (place / fork_client.socket_name()).unlink()
        server.wait(60)
    assert "Error" in said.read_text()


def test_fork_server_exits_when_idle(tmp_path: Path) -> None:
    place = tmp_path / "place"
    place.mkdir(mode=0o700)
    # A process of its own: a server takes every child of its process for one of its supervisors.
    code = """
import pathlib, sys
from nanny_ops.machine import fork_server
fork_server.serve(pathlib.Path(sys.argv[1]), lambda: print("ready"), idle=0.1)
"""
    done = subprocess.run([sys.executable, "-c", code, place], capture_output=True, timeout=TIME_LIMIT, check=True)
    assert done.stdout == b"ready\n"
    assert not (place / fork_client.socket_name()).exists()
