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
from nanny_ops.machine import launcher as carriers
from nanny_ops.machine.launcher import LAUNCH, Carrier
from nanny_ops.machine.run import Done

#: Timeout in seconds for the reply, which is sent once the job's lock is held.
ANSWER = 20.0
#: The server's socket directory, next to the jobs directory.
FOLDER = "supervisors"
#: Seconds between checks whether another process has started a server.
PAUSE = 0.05


def carry(directory: Path, seal: str, carrier: Carrier | None = None) -> Done:
    """Start a job's supervisor by forking if possible, else with the machine's launcher. Raises ProgramMissing.

    Calling it twice is safe: a supervisor exits if the job's lock is already held.
    """
    chosen = carrier or carriers.choose()
    if chosen is carriers.transient and not _is_of_guest(directory):
        return chosen(directory, seal)
    in_unit, folder = chosen is carriers.transient, directory.parent.with_name(FOLDER)
    environ = carriers.unit_environment() if in_unit else carriers.own_environment()
    code = ask(folder, directory, seal, environ)
    if code is None and _begin(folder, in_unit=in_unit):
        code = ask(folder, directory, seal, environ)
    return chosen(directory, seal) if code is None else Done(argv=(), exit_code=code, stdout=b"", stderr=b"")


def ask(folder: Path, directory: Path, seal: str, environ: Mapping[str, str]) -> int | None:
    """Request a forked supervisor; return the exit code of its start, or None if no server responds."""
    request = json.dumps({"directory": str(directory), "seal": seal, "environ": dict(environ)}).encode()
    try:
        with inside(folder) as place, socket.socket(socket.AF_UNIX) as wire:
            wire.settimeout(ANSWER)
            wire.connect(f"{place}/{name()}")
            wire.sendall(request)
            wire.shutdown(socket.SHUT_WR)
            answer = wire.recv(16)
    except OSError:  # none listens, or it has just ended; the caller has another way
        return None
    return int(answer) if answer.isdigit() else None


@contextlib.contextmanager
def inside(folder: Path) -> Iterator[str]:
    """Yield a short path to a private directory: socket paths are limited to 107 bytes. Raises OSError."""
    descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC)
    try:
        found = os.fstat(descriptor)
        if found.st_uid != os.geteuid() or found.st_mode & 0o077:
            raise PermissionError(f"{folder} is open to others")
        yield f"/proc/self/fd/{descriptor}"
    finally:
        os.close(descriptor)


def name() -> str:
    """Return the server's socket name, which is unique to the version and location of the code."""
    code = "\0".join((nanny_ops.__version__, nanny_ops.__file__, sys.executable))
    return hashlib.sha256(code.encode()).hexdigest()[:16]


def _begin(folder: Path, *, in_unit: bool) -> bool:
    """Start a server, unless another process has; return whether one listens."""
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    try:
        with inside(folder) as place, (Path(place) / "begin.lock").open("w") as lock:
            if not _seize(lock.fileno()):
                return False
            return _listens(place) or carriers.fork_server(folder, in_unit=in_unit).exit_code == 0
    except OSError:
        return False


def _seize(descriptor: int) -> bool:
    until = time.monotonic() + LAUNCH
    while time.monotonic() < until:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            time.sleep(PAUSE)
        else:
            return True
    return False


def _listens(place: str) -> bool:
    with socket.socket(socket.AF_UNIX) as wire:
        return wire.connect_ex(f"{place}/{name()}") == 0


def _is_of_guest(directory: Path) -> bool:
    """Return whether a job is about a guest; False for a damaged order."""
    try:
        return json.loads((directory / "order.json").read_bytes())["vmid"] is not None
    except (OSError, ValueError, KeyError, TypeError):
        return False
