"""The one module that starts programs: deadlines, bounds, and nothing left behind."""

import os
import signal
import sys
from pathlib import Path

import pytest

from nanny_ops.errors import ProgramMissing
from nanny_ops.machine.run import _Child, run, run_to_files, session_members
from nanny_ops.protocol.logic.progress import TRUNCATION_MARK
from tests.support.processes import TIME_LIMIT
from tests.support.waiting import until

pytestmark = pytest.mark.process


def alive(pid: int) -> bool:
    try:
        return b") Z" not in Path(f"/proc/{pid}/stat").read_bytes()
    except FileNotFoundError:
        return False


def test_streams_and_exit_code_stay_apart():
    done = run(["sh", "-c", "printf out; printf err >&2; exit 42"], timeout=TIME_LIMIT)
    assert (done.exit_code, done.stdout, done.stderr) == (42, b"out", b"err")
    assert not done.timed_out
    assert not done.stdout_truncated


def test_a_signal_is_a_negative_code():
    assert run(["sh", "-c", "kill -9 $$"], timeout=TIME_LIMIT).exit_code == -signal.SIGKILL


def test_stdin_is_dev_null_unless_given():
    assert run(["cat"], timeout=TIME_LIMIT).stdout == b""
    big = b"x" * 3_000_000
    assert run(["wc", "-c"], timeout=TIME_LIMIT, stdin=big).stdout.strip() == b"3000000"


def test_a_program_that_does_not_read_its_input_is_no_error():
    assert run(["true"], timeout=TIME_LIMIT, stdin=b"x" * 3_000_000).exit_code == 0


def test_output_beyond_the_cap_is_thrown_away_and_flagged():
    done = run(["sh", "-c", "head -c 5000000 /dev/zero; echo end >&2"], timeout=TIME_LIMIT, cap=1000)
    assert len(done.stdout) == 1000
    assert done.stdout_truncated
    assert not done.stderr_truncated
    assert done.exit_code == 0


def test_output_of_exactly_the_cap_is_whole():
    assert not run(["printf", "12345"], timeout=TIME_LIMIT, cap=5).stdout_truncated


def test_a_missing_program_is_named():
    with pytest.raises(ProgramMissing, match="no-such-program"):
        run(["no-such-program"], timeout=1)


def test_arguments_are_never_expanded():
    assert run(["printf", "%s", "$HOME; *"], timeout=TIME_LIMIT).stdout == b"$HOME; *"


def test_run_passes_env_and_cwd(tmp_path):
    done = run(["/bin/sh", "-c", 'printf %s "$A$(pwd)"'], timeout=TIME_LIMIT, env={"A": "1"}, cwd=str(tmp_path))
    assert done.stdout == f"1{tmp_path}".encode()


@pytest.fixture
def note(tmp_path, monkeypatch):
    """Return a file that a program writes when it is ready; its deadline is not enforced before."""
    file, wait = tmp_path / "note", _Child.wait

    def wait_when_ready(*arguments):
        until(lambda: file.exists() and file.read_text())
        return wait(*arguments)

    monkeypatch.setattr(_Child, "wait", wait_when_ready)
    return file


def test_the_deadline_ends_the_whole_session(note):
    done = run(["sh", "-c", f"sleep 900 & echo $! > {note}; wait"], timeout=0.05, grace=300)
    assert done.timed_out
    assert done.seconds < 100
    until(lambda: not alive(int(note.read_text())))


def test_process_that_ignores_sigterm_is_killed(note):
    done = run(["sh", "-c", f"trap '' TERM; echo > {note}; while :; do sleep 0.05; done"], timeout=0.05, grace=0.1)
    assert done.timed_out
    assert done.exit_code == -signal.SIGKILL


def test_a_child_in_its_own_group_is_ended_too(note):
    code = f"import os,time; os.setpgid(0,0); open({str(note)!r},'w').write(str(os.getpid())); time.sleep(900)"
    done = run(["sh", "-c", f'{sys.executable} -c "{code}" & wait'], timeout=0.05)
    assert done.timed_out
    until(lambda: not alive(int(note.read_text())))


def test_a_child_gets_its_grace_even_when_the_leader_dies_at_once(note):
    inner = f"trap 'sleep 0.6; echo yes > {note}; exit 0' TERM; echo > {note}; while :; do sleep 0.05; done"
    done = run(["sh", "-c", 'sh -c "$1" & wait', "sh", inner], timeout=0.05, grace=60)
    assert done.timed_out
    assert note.read_text() == "yes\n"


def test_a_grandchild_that_holds_the_pipe_does_not_hold_us(tmp_path):
    note = tmp_path / "pid"
    done = run(["sh", "-c", f"sleep 900 & echo $! > {note}; echo started"], timeout=TIME_LIMIT)
    assert done.stdout == b"started\n"
    assert done.exit_code == 0
    assert not done.timed_out
    pid = int(note.read_text())
    assert alive(pid), "a service that a package started is not ours to kill"
    os.kill(pid, signal.SIGKILL)


def test_a_program_that_closes_its_pipes_is_still_waited_for():
    done = run(["sh", "-c", "exec >&- 2>&-; sleep 0.4; exit 7"], timeout=60)
    assert done.exit_code == 7


def test_run_leaks_no_file_descriptors():
    before = len(list(Path("/proc/self/fd").iterdir()))
    for _ in range(5):
        run(["true"], timeout=TIME_LIMIT, stdin=b"x")
    assert len(list(Path("/proc/self/fd").iterdir())) == before


def to_files(tmp_path, argv, **more):
    options = {"timeout": 60, "cap": 1 << 20, "stopping": lambda: False, **more}
    return run_to_files(argv, stdout=tmp_path / "out", stderr=tmp_path / "err", **options)


def test_files_hold_both_streams(tmp_path):
    done = to_files(tmp_path, ["sh", "-c", "echo one; echo two >&2; exit 3"])
    assert (tmp_path / "out").read_text() == "one\n"
    assert (tmp_path / "err").read_text() == "two\n"
    assert (done.exit_code, done.stdout, done.stderr) == (3, b"one\n", b"two\n")


def test_files_grow_while_the_program_runs(tmp_path):
    seen = []

    def look() -> bool:
        seen.append((tmp_path / "out").read_text())
        return seen[-1] != ""

    done = to_files(tmp_path, ["sh", "-c", "echo early; sleep 30"], stopping=look)
    assert done.stopped
    assert seen[-1] == "early\n"


def test_a_cut_file_says_so_inside_the_cap_and_the_tail_is_kept(tmp_path):
    done = to_files(tmp_path, ["sh", "-c", "head -c 5000000 /dev/zero | tr '\\0' x; echo; echo last"], cap=1000)
    text = (tmp_path / "out").read_text()
    assert len(text) == 1000
    assert text.splitlines()[-1] == TRUNCATION_MARK
    assert done.stdout.endswith(b"\nlast\n")
    assert done.stdout_truncated


def test_a_full_disk_is_noted_and_the_program_goes_on(tmp_path):
    (tmp_path / "out").symlink_to("/dev/full")
    marker = tmp_path / "reached"
    done = to_files(tmp_path, ["sh", "-c", f"head -c 300000 /dev/zero; touch {marker}; echo '[]'"])
    assert done.disk_full
    assert done.exit_code == 0
    assert done.stdout.endswith(b"[]\n")
    assert marker.exists()


def test_a_waiting_that_is_broken_off_ends_the_program(tmp_path):
    born = []

    def stopping():
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        run_to_files(
            ["sleep", "60"],
            timeout=60,
            stdout=tmp_path / "out",
            stderr=tmp_path / "err",
            cap=100,
            stopping=stopping,
            on_spawn=born.append,
        )
    assert session_members(born[0]) == []


def test_session_members_sees_a_session():
    assert os.getpid() in session_members(os.getsid(0))
