"""Runs of a machine are told apart, also where a container has its host's boot id."""

import signal
import subprocess
from pathlib import Path

from nanny_ops.machine.run import signal_session
from nanny_ops.machine.system.boot import find_live_session, get_start_ticks, identity, mark_session
from tests.support.waiting import until


def root(tmp_path: Path, ticks: str) -> Path:
    for folder in ("proc/1", "proc/sys/kernel/random"):
        (tmp_path / folder).mkdir(parents=True)
    (tmp_path / "proc/sys/kernel/random/boot_id").write_text("b-1\n")
    (tmp_path / "proc/1/stat").write_text(f"1 (a) b) S {' '.join(['0'] * 18)} {ticks} 0 0\n")
    return tmp_path


def test_a_machine_has_the_kernels_boot_id(tmp_path: Path) -> None:
    assert identity(root(tmp_path, "12")) == "b-1"


def test_container_identity_is_the_start_time_of_its_init(tmp_path: Path) -> None:
    assert identity(root(tmp_path, "1234567")) == "container-1234567"


def test_boot_identity_and_start_ticks_are_empty_without_proc_files(tmp_path: Path) -> None:
    assert identity(tmp_path) == ""
    assert get_start_ticks(tmp_path, 7) == ""


def test_a_session_lives_as_long_as_one_of_its_processes(tmp_path):
    note = tmp_path / "note"
    with subprocess.Popen(
        ["sh", "-c", f"sleep 900 & echo x >{note}; read line"], stdin=-1, start_new_session=True
    ) as one:
        until(note.exists)
        text = mark_session(one.pid)
        assert find_live_session(text) == one.pid
        one.communicate(b"\n")
        assert find_live_session(text) == one.pid
        signal_session(one.pid, signal.SIGKILL)
        until(lambda: find_live_session(text) is None)


def test_session_does_not_match_after_pid_reuse_or_a_reboot():
    with subprocess.Popen(["cat"], stdin=-1, start_new_session=True) as one:
        boot, number, start = mark_session(one.pid).split()
        assert find_live_session(f"{boot} {number} {start}") == one.pid
        assert find_live_session(f"{boot} {number} 1{start}") is None
        assert find_live_session(f"other {number} {start}") is None
        one.communicate()
    assert find_live_session("") is None
    assert find_live_session("torn") is None
