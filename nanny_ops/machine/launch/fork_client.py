"""Fork job supervisors from a preloaded process, to avoid starting Python for each job.

That process is :mod:`nanny_ops.machine.fork_server`, started by the first job that needs it. It listens in a directory
that only its user may enter, and its socket name identifies its version. Under systemd, jobs in guests share its unit,
since their resource use is charged to the guest; a job on the host gets its own unit.
"""

import contextlib
import fcntl
import hashlib
import json
import os
import socket
import sys
import time
from collections.abc import Iterator, Mapping
from pathlib import Path

import nanny_ops
from nanny_ops.machine.launch import launcher
from nanny_ops.machine.launch.launcher import LAUNCH, Launcher
from nanny_ops.machine.run import ProcessResult

#: Timeout in seconds for the reply, which is sent once the job's lock is held.
REPLY_TIMEOUT = 20.0
#: The server's socket directory, next to the jobs directory.
FOLDER = "supervisors"
#: Seconds between checks whether another process has started a server.
PAUSE = 0.05


def launch(directory: Path, seal: str, start: Launcher | None = None) -> ProcessResult:
    """Start a job's supervisor by forking if possible, else with the machine's launcher. Raises ProgramMissing.

    Calling it twice is safe: a supervisor exits if the job's lock is already held.
    """
    chosen = start or launcher.choose()
    if chosen is launcher.transient and not _is_guest_job(directory):
        return chosen(directory, seal)
    in_unit, folder = chosen is launcher.transient, directory.parent.with_name(FOLDER)
    environ = launcher.unit_environment() if in_unit else launcher.own_environment()
    code = request_fork(folder, directory, seal, environ)
    if code is None and _start_server(folder, in_unit=in_unit):
        code = request_fork(folder, directory, seal, environ)
    return chosen(directory, seal) if code is None else ProcessResult(argv=(), exit_code=code, stdout=b"", stderr=b"")


def request_fork(folder: Path, directory: Path, seal: str, environ: Mapping[str, str]) -> int | None:
    """Request a forked supervisor; return the exit code of its start, or None if no server responds."""
    request = json.dumps({"directory": str(directory), "seal": seal, "environ": dict(environ)}).encode()
    try:
        with short_path(folder) as place, socket.socket(socket.AF_UNIX) as wire:
            wire.settimeout(REPLY_TIMEOUT)
            wire.connect(f"{place}/{socket_name()}")
            wire.sendall(request)
            wire.shutdown(socket.SHUT_WR)
            answer = wire.recv(16)
    except OSError:  # no server listens, or it has just exited; the caller falls back
        return None
    return int(answer) if answer.isdigit() else None


@contextlib.contextmanager
def short_path(folder: Path) -> Iterator[str]:
    """Yield a short path to a private directory: socket paths are limited to 107 bytes. Raises OSError."""
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC)
    try:
        stat = os.fstat(descriptor)
        if stat.st_uid != os.geteuid() or stat.st_mode & 0o077:
            raise PermissionError(f"{folder} is open to others")
        yield f"/proc/self/fd/{descriptor}"
    finally:
        os.close(descriptor)


def socket_name() -> str:
    """Return the server's socket name, which is unique to the version and location of the code."""
    # Python keeps a '..' of the path that started it, but a child process may see the path without. Symbolic links
    # are not resolved, since the interpreters of all virtual environments link to the same file.
    paths = (os.path.normpath(path) for path in (nanny_ops.__file__, sys.executable))
    code = "\0".join((nanny_ops.__version__, *paths))
    return hashlib.sha256(code.encode()).hexdigest()[:16]


def _start_server(folder: Path, *, in_unit: bool) -> bool:
    """Start a server, unless another process has; return whether one listens."""
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    try:
        with short_path(folder) as place, (Path(place) / "begin.lock").open("w") as lock:
            if not _try_lock(lock.fileno()):
                return False
            return _is_listening(place) or launcher.fork_server(folder, in_unit=in_unit).exit_code == 0
    except OSError:
        return False


def _try_lock(descriptor: int) -> bool:
    until = time.monotonic() + LAUNCH
    while time.monotonic() < until:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            time.sleep(PAUSE)
        else:
            return True
    return False


def _is_listening(place: str) -> bool:
    with socket.socket(socket.AF_UNIX) as wire:
        return wire.connect_ex(f"{place}/{socket_name()}") == 0


def _is_guest_job(directory: Path) -> bool:
    """Return whether a job is about a guest; False for a damaged order."""
    try:
        return json.loads((directory / "order.json").read_bytes())["vmid"] is not None
    except (OSError, ValueError, KeyError, TypeError):
        return False
