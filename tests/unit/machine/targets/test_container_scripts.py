"""The sh that runs inside a container, under each shell and tool set that containers bring."""

import os
import shutil
import signal
import time
from pathlib import Path

import pytest

from nanny_ops.machine.run import run, session_members
from nanny_ops.machine.targets import container_scripts
from tests.support.waiting import until

pytestmark = pytest.mark.process
TOOLS = ("sh", "cat", "mkfifo", "setsid", "sha256sum", "sleep", "timeout", "rm", "mkdir", "env", "touch")


@pytest.fixture(params=["dash", "bash", "busybox"])
def path(request, tmp_path) -> str:
    """A PATH whose sh, and with busybox every other tool too, is the one under test."""
    program = shutil.which(request.param)
    assert program is not None, f"install {request.param}: containers have it"
    folder = tmp_path / "bin"
    folder.mkdir()
    for tool in TOOLS if request.param == "busybox" else ("sh",):
        (folder / tool).symlink_to(program)
    return str(folder) if request.param == "busybox" else f"{folder}:/usr/bin:/bin"


@pytest.fixture
def folder(tmp_path) -> Path:
    made = tmp_path / "job"
    made.mkdir()
    return made


def sh(path: str, *argv: str, timeout: float = 60):
    shell = shutil.which("sh", path=path)
    assert shell is not None
    return run([shell, "-c", *argv], timeout=timeout, env={"PATH": path})


def launch(path: str, folder: Path, seconds: int, *command: str):
    return sh(path, container_scripts.LAUNCH, "sh", container_scripts.SUPERVISE, str(folder), str(seconds), *command)


def test_prepare_makes_a_private_folder_and_empties_an_old_one(path, tmp_path):
    place = tmp_path / "place"
    place.mkdir()
    (place / "old").touch()
    assert sh(path, container_scripts.PREPARE, "sh", str(place)).exit_code == 0
    assert place.stat().st_mode & 0o777 == 0o700
    assert list(place.iterdir()) == []


def test_prepare_replaces_a_planted_link(path, tmp_path):
    elsewhere = tmp_path / "elsewhere"
    elsewhere.mkdir()
    (elsewhere / "precious").touch()
    place = tmp_path / "place"
    place.symlink_to(elsewhere)
    assert sh(path, container_scripts.PREPARE, "sh", str(place)).exit_code == 0
    assert not place.is_symlink()
    assert (elsewhere / "precious").exists()


def test_verify_prints_the_sum_and_the_interpreter(path, tmp_path):
    script = tmp_path / "script"
    script.write_bytes(b"hello")
    said = sh(path, container_scripts.VERIFY, "sh", str(script), "/bin/sh", "").stdout.decode().splitlines()
    expected = "sha256 2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824"
    assert said == [expected, "interpreter yes"]


@pytest.mark.parametrize(("interpreter", "word"), [("/bin/no-such", ""), ("/usr/bin/env", "no-such")])
def test_verify_misses_an_interpreter(path, tmp_path, interpreter, word):
    script = tmp_path / "script"
    script.touch()
    assert b"interpreter" not in sh(path, container_scripts.VERIFY, "sh", str(script), interpreter, word).stdout


def test_streams_and_code_pass_through(path, folder):
    done = launch(path, folder, 200, "sh", "-c", "echo out; echo err >&2; exit 42")
    assert (done.exit_code, done.stdout, done.stderr) == (42, b"out\n", b"err\n")
    # It does not wait for output that has ended; a busy machine may delay single tries as long.
    assert done.seconds < 2 or any(launch(path, folder, 200, "true").seconds < 2 for _ in range(20))


def test_arguments_are_kept_apart(path, folder):
    done = launch(path, folder, 10, "sh", "-c", 'for a; do echo "[$a]"; done', "sh", "a b", "*", "$HOME", "")
    assert done.stdout == b"[a b]\n[*]\n[$HOME]\n[]\n"


def test_a_service_that_keeps_the_output_open_does_not_hold_it(path, folder):
    note = folder / "service"
    done = launch(path, folder, 200, "sh", "-c", f"setsid sleep 300 & echo $! >{note}; echo started")
    assert done.stdout == b"started\n"
    assert done.exit_code == 0
    assert not done.timed_out
    os.kill(int(note.read_text()), signal.SIGKILL)


def test_the_container_itself_ends_a_script_that_takes_too_long(path, folder):
    done = launch(path, folder, 1, "sleep", "300")
    assert done.exit_code in (124, 143)
    assert not done.timed_out


def test_a_large_output_is_whole(path, folder):
    done = launch(path, folder, 20, "sh", "-c", "i=0; while [ $i -lt 20000 ]; do echo 0123456789; i=$((i+1)); done")
    assert len(done.stdout) == 220_000


def test_halt_ends_the_session_but_not_its_services(path, folder):
    service, child = folder / "service", folder / "child"
    body = f"setsid sleep 50 & echo $! >{service}; sleep 40 & echo $! >{child}; wait"
    launcher = [
        shutil.which("sh", path=path),
        "-c",
        container_scripts.LAUNCH,
        "sh",
        container_scripts.SUPERVISE,
        str(folder),
        "60",
    ]
    outer = 'PATH=$1; shift; "$@" >"$OUT" 2>&1 &'
    run(["/bin/sh", "-c", outer, "sh", path, *launcher, "sh", "-c", body], timeout=60, env={"OUT": str(folder / "log")})
    until(lambda: child.exists() and child.read_text().strip())
    leader = int((folder / "pid").read_text().split()[0])
    assert int(child.read_text()) in session_members(leader)
    assert sh(path, container_scripts.HALT, "sh", str(folder)).exit_code == 0
    end = time.monotonic() + 60
    while session_members(leader) and time.monotonic() < end:
        time.sleep(0.05)
    assert session_members(leader) == []
    os.kill(int(service.read_text()), signal.SIGKILL)


def test_halt_succeeds_when_nothing_was_started(path, folder):
    assert sh(path, container_scripts.HALT, "sh", str(folder)).exit_code == 0


@pytest.mark.parametrize(("reader", "is_relayed"), [("cat", True), ("head -c 1", False)])
def test_output_counts_as_relayed_only_if_its_caller_has_stayed(path, folder, reader, is_relayed):
    has_coreutils = "/usr/bin" in path
    supervise = [container_scripts.SUPERVISE, str(folder), "60", "head", "-c", "300000", "/dev/zero"]
    sh(path, f'sh -c "$@" | {reader} >/dev/null', "sh", *supervise)
    assert (folder / "stdout").stat().st_size == 300_000
    assert (folder / "relayed").exists() == (is_relayed and has_coreutils)
